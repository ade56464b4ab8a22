package member

// Running out of memory. The tables of a node with a data directory are not limited by its memory.
// Without one they are data like those of eventual tables, and new values are rejected before they are
// proposed, as on a full disk. A replica in memory cannot reject entries either, so it makes the other
// nodes reject new values too.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

const (
	// leastStoreBytes is the smallest block cache and write buffer. With less, Pebble would write very
	// many small files.
	leastStoreBytes = 2 << 20
	// concurrentReads is the unscaled number of concurrent reads of large rows.
	concurrentReads = 32
	// These are the usual sizes of the change log and of the Raft log, which a store in memory scales.
	changeLogBytes, logBytes = 64 << 20, 96 << 20
)

// NoteFullMemory tells the slot which nodes have no memory for more data. It is for internal use.
func (s *Slot) NoteFullMemory(nodes []string) { s.network.space.fullMemory.Store(&nodes) }

func (g gate) MemoryLimit() (_ *memlimit.Limit, isVolatile bool) {
	return g.m.cfg.Memory, g.m.cfg.Dir == ""
}

// newThrottle returns nil if the limit is large enough to need none.
func newThrottle(limit *memlimit.Limit) *store.Throttle {
	if reads := limit.Scale(concurrentReads); reads < concurrentReads {
		return store.NewThrottle(int(reads))
	}
	return nil
}

func throttleOf(d strong.Disk) *store.Throttle {
	measured, _ := d.(measuredDisk)
	return measured.Throttle
}

// tuning shortens a Raft log that is in memory.
func (cfg Config) tuning() shard.Tuning {
	if cfg.Dir != "" {
		return shard.Tuning{}
	}
	return shard.Tuning{LogBytes: int(cfg.Memory.ScaleDownTo(logBytes, logBytes/4))}
}

// rules shortens the change log of a single node in memory. Such a group is never stored, and never
// gets a second replica.
func (cfg Config) rules(nodes []string) shard.Rules {
	if cfg.Dir != "" || slices.ContainsFunc(nodes, func(node string) bool { return node != cfg.Name }) {
		return shard.Rules{}
	}
	return shard.Rules{ChangeLogBytes: int(cfg.Memory.ScaleDownTo(changeLogBytes, changeLogBytes/4))}
}

// checkMemory returns an error if a request adds values, and a replica in memory has no room for them.
func (m *Member) checkMemory(r *shard.Request) error {
	if err := m.checkOwnMemory(r); err != nil {
		return err
	}
	full := m.network.space.fullMemory.Load()
	if r == nil || full == nil || len(*full) == 0 || !tables.AddsValues(r) {
		return nil
	}
	for _, h := range m.network.present() {
		if h.isVolatile && h.origin != 0 && slices.Contains(*full, h.Node) {
			return errNoMemory(h.Node)
		}
	}
	return nil
}

// checkOwnMemory is like checkMemory, for the local replica alone. NoteFullMemory is called only once a
// second, so it also checks the data's size. It allows for part of the reserve there, because caches
// that evict may fill the whole share.
func (m *Member) checkOwnMemory(r *shard.Request) error {
	limit := m.cfg.Memory
	if r == nil || m.cfg.Dir != "" || limit.Bytes() == 0 {
		return nil
	}
	full, most := m.network.space.fullMemory.Load(), (limit.DataShare()+limit.DataShareWithReserve())/2
	isFull := full != nil && slices.Contains(*full, m.cfg.Name) || limit.DataBytes() >= most && limit.Refresh() >= most
	if isFull && tables.AddsValues(r) {
		return errNoMemory(m.cfg.Name)
	}
	return nil
}

func errNoMemory(node string) error {
	return fmt.Errorf("%w (at %s, which keeps strong tables in memory): delete keys, drop a table, or give it --data or a higher --max-memory",
		kv.ErrMemoryFull, node)
}

// shardGate is the strong.Caller through which sharded tables reach their host.
type shardGate struct {
	*strong.Node

	member *Member
}

func (g shardGate) Call(ctx context.Context, call strong.Call) strong.Reply {
	if err := g.member.checkOwnMemory(call.Request); err != nil {
		return strong.Reply{Err: err}
	}
	return g.member.window.call(ctx, g.Node, call)
}
