package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/store/ondisk"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

const (
	// prefix starts all keys on disk, so that the store could be shared.
	prefix = "S"
	// cacheBytes is the size of the block cache, which serves scans and keys that miss a replica's
	// row cache.
	cacheBytes = 32 << 20
	// bufferBytes holds a few of the batches in which the state is written. Pebble keeps four
	// write-ahead logs of this size, and frees the Raft log in files of this size, so it largely
	// determines how much disk a busy store takes beyond its data.
	bufferBytes = 20 << 20
)

// openDisk opens the member's store. The returned function closes it, and may be called more than
// once.
func openDisk(cfg Config) (strong.Disk, func() error, error) {
	from, to := strong.Data.Log() // only this log: one entry of a quiet log would pin a whole file of the busy one
	return openStore(cfg, cfg.Dir, from, to)
}

// openStore is like openDisk, for any directory. The keys in [from, to) are those of Raft logs.
func openStore(cfg Config, dir, from, to string) (strong.Disk, func() error, error) {
	if dir == "" {
		v := &volatile{rows: store.NewMemory(), limit: cfg.Memory}
		untrack := cfg.Memory.Track(memlimit.Tables, v.bytes.Load)
		return v, func() error { untrack(); return nil }, nil
	}
	d, err := disk.Open(dir, disk.Options{
		Report:     func(n disk.Notice) { cfg.Alarm(fmt.Errorf("%s: %w", n.Text, n.Err)) },
		CacheBytes: cfg.Memory.ScaleDownTo(cacheBytes, leastStoreBytes), BufferBytes: cfg.Memory.ScaleDownTo(bufferBytes, leastStoreBytes),
		ReserveBytes: minFreeBytes, GraceBytes: graceBytes, Memory: cfg.Memory,
		Queue: disk.Span{From: []byte(prefix + from), To: []byte(prefix + to)},
	})
	if err != nil {
		return nil, nil, err
	}
	dirlayout.MarkUsed(dir)
	return measuredDisk{ondisk.Store{Disk: d, Prefix: prefix, Throttle: newThrottle(cfg.Memory)}}, d.Close, nil
}

// measuredDisk is a store that can report the free space on its disk.
type measuredDisk struct{ ondisk.Store }

func (d measuredDisk) FreeBytes() uint64 { return d.Disk.FreeBytes() }

// volatile is an in-memory strong.Disk.
type volatile struct {
	limit *memlimit.Limit
	bytes atomic.Int64

	mu   sync.Mutex // guards rows
	rows *store.Memory
}

func (v *volatile) Get(key string) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rows.Get(key)
}

func (v *volatile) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	return v.Freeze().Scan(from, to, order, visit)
}

func (v *volatile) Freeze() store.Frozen {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rows.Freeze()
}

func (v *volatile) Write(b store.Batch) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.rows.Write(b)
	v.bytes.Store(v.rows.Bytes())
	v.limit.Refresh() // for Member.checkOwnMemory
	return nil
}

// Running out of disk space. A replica cannot reject a log entry, so new values are rejected before
// they are proposed: when only the reserve is left on this node, or on so many voters that the rest
// are not a majority. Everything else may use the reserve: deletes, drops, elections, and entries
// from other nodes. A node that has used up the reserve too waits for free space, and withdraws
// from its groups as if its disk were hung.

const (
	// minFreeBytes is the space that the store needs to flush and to reopen. Below that it accepts
	// no writes.
	minFreeBytes = 2 * bufferBytes
	// exhaustedBytes is the free space below which this node proposes no writes at all.
	exhaustedBytes = minFreeBytes + 4<<20
	// graceBytes lets sessions expire and elections complete on a disk that other programs have
	// filled.
	graceBytes = 256 << 10
	// urgentBytes is what the transactions with Tx.AllowReserve may take on such a disk. Each is written several
	// times: to the Raft log, the table and the change log.
	urgentBytes = graceBytes / 8
)

// diskSpace is what a node knows about free space. It outlives individual members, and is safe for
// concurrent use.
type diskSpace struct {
	// free measures this node's disk. It is nil if there is none.
	free atomic.Pointer[func() uint64]
	// full names the nodes that have only their reserve left.
	full atomic.Pointer[[]string]
	// fullMemory names the nodes whose data have reached their share of the memory.
	fullMemory atomic.Pointer[[]string]
	// isWaiting says that a write is waiting for free space.
	isWaiting atomic.Bool
	// urgentUsed is how much of urgentBytes is used.
	urgentUsed atomic.Int64
}

// admitsUrgent reports whether there is room for a request that may use the reserve.
func (s *diskSpace) admitsUrgent(r *shard.Request, free uint64) bool {
	if free >= exhaustedBytes {
		return true
	}
	const overheadBytes = 64
	var size int64
	for _, w := range r.Writes {
		size += int64(overheadBytes + len(w.Key) + len(w.Value))
	}
	if s.urgentUsed.Add(size) > urgentBytes || s.isWaiting.Load() {
		s.urgentUsed.Add(-size)
		return false
	}
	return true
}

// NoteFullDisks tells the slot which nodes have only their reserve left on disk.
func (s *Slot) NoteFullDisks(nodes []string) { s.network.space.full.Store(&nodes) }

// SpareDiskBytes returns the free space above the reserve, which is negative if that is in use.
func (g gate) SpareDiskBytes() (_ int64, isKnown bool) {
	measure := g.m.network.space.free.Load()
	if measure == nil {
		return 0, false
	}
	return int64(min((*measure)(), 1<<60)) - disk.DefaultReserve, true
}

// checkSpace returns an error if there is not enough disk space for a request.
func (m *Member) checkSpace(ctx context.Context, r *shard.Request, mayUseReserve bool) error {
	if r == nil || len(r.Writes) == 0 {
		return nil
	}
	free := uint64(disk.DefaultReserve)
	if measure := m.network.space.free.Load(); measure != nil {
		free = (*measure)()
	}
	if used := &m.network.space.urgentUsed; free >= exhaustedBytes && used.Load() > 0 {
		used.Store(0)
	}
	switch {
	case mayUseReserve && m.network.space.admitsUrgent(r, free):
		return nil
	case free < exhaustedBytes:
		return fmt.Errorf("%w (at %s, including the reserve): remove other files there, or enlarge the disk", kv.ErrDiskFull, m.cfg.Name)
	case !tables.AddsValues(r):
		return nil
	case free < disk.DefaultReserve:
		return errNoSpace(m.cfg.Name)
	}
	return m.checkVotersSpace(ctx)
}

func (m *Member) checkVotersSpace(ctx context.Context) error {
	full := m.network.space.full.Load()
	if full == nil || len(*full) == 0 {
		return nil
	}
	status, _ := m.status(ctx) // on error the call fails anyway
	config := status.Shards[strong.Data].Roster
	var voters []string
	for _, member := range config.Members {
		if slices.Contains(config.Voters, member.ID) && member.Node != m.cfg.Name && slices.Contains(*full, member.Node) {
			voters = append(voters, member.Node)
		}
	}
	if len(voters) == 0 || len(config.Voters)-len(voters) > len(config.Voters)/2 {
		return nil
	}
	return errNoSpace(voters...)
}

func errNoSpace(nodes ...string) error {
	return fmt.Errorf("%w (at %s): delete keys, drop a table, or free space there", kv.ErrDiskFull, strings.Join(nodes, ", "))
}

// diskFullMessage is shown to operators while a write is waiting for free space.
const diskFullMessage = "the disk is full, including the reserve, so this node's replica waits: remove other files there, or enlarge the disk"

// waitingDisk retries a write that failed for lack of space, until it succeeds or the store is
// closed.
type waitingDisk struct {
	strong.Disk

	space *diskSpace
	alarm func(error)
}

// Write implements strong.Disk.
func (d waitingDisk) Write(b store.Batch) error {
	err := d.Disk.Write(b)
	if !errors.Is(err, disk.ErrFull) {
		return err
	}
	d.alarm(fmt.Errorf("%s: %w", diskFullMessage, err))
	d.space.isWaiting.Store(true)
	defer d.space.isWaiting.Store(false)
	tick := time.NewTicker(taskInterval)
	defer tick.Stop()
	for errors.Is(err, disk.ErrFull) {
		<-tick.C
		err = d.Disk.Write(b)
	}
	return err
}

// watchSpace registers the store's free-space measurement, and wraps the store so that writes wait
// for space.
func watchSpace(d strong.Disk, space *diskSpace, alarm func(error)) strong.Disk {
	if measured, ok := d.(interface{ FreeBytes() uint64 }); ok {
		space.free.Store(new(measured.FreeBytes))
	}
	return waitingDisk{Disk: d, space: space, alarm: alarm}
}
