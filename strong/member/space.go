package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/disk"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
	"github.com/kvnode/kvnode/strong/tables"
)

// A replica cannot refuse an entry of the log, so new values are refused before they are proposed:
// once only the reserve is left at this node, or at so many voters that the others are no majority.
// Everything else uses the reserve: deletes, drops, elections, and entries from other nodes. A node
// that has used that up too waits for room, and keeps out of its groups as if its disk hung.

const (
	// minFreeBytes is what the store needs to flush and to open again. It takes nothing below that.
	minFreeBytes = 2 * bufferBytes
	// exhaustedBytes is the free space below which this node proposes no write at all.
	exhaustedBytes = minFreeBytes + 4<<20
	// graceBytes lets sessions end and elections pass on a disk that others have filled.
	graceBytes = 256 << 10
)

// diskSpace is what a node knows about free space, over all its members. It is safe for concurrent use.
type diskSpace struct {
	// free measures this node's disk; nil without one.
	free atomic.Pointer[func() uint64]
	// full names the nodes that have only their reserve left.
	full atomic.Pointer[[]string]
	// isWaiting says that a write waits for room.
	isWaiting atomic.Bool
}

// NoteFullDisks tells the slot which nodes have only their reserve left on disk.
func (s *Slot) NoteFullDisks(nodes []string) { s.network.space.full.Store(&nodes) }

// checkSpace refuses a request for which there is no room.
func (m *Member) checkSpace(ctx context.Context, r *shard.Request) error {
	if r == nil || len(r.Writes) == 0 {
		return nil
	}
	free := uint64(disk.DefaultReserve)
	if measure := m.network.space.free.Load(); measure != nil {
		free = (*measure)()
	}
	switch {
	case free < exhaustedBytes:
		return fmt.Errorf("%w (at %s, including the reserve): remove other files there, or enlarge the disk", kv.ErrDiskFull, m.cfg.Name)
	case !tables.AddsValues(r):
		return nil
	case free < disk.DefaultReserve:
		return errNoRoom(m.cfg.Name)
	}
	return m.checkVotersSpace(ctx)
}

func (m *Member) checkVotersSpace(ctx context.Context) error {
	full := m.network.space.full.Load()
	if full == nil || len(*full) == 0 {
		return nil
	}
	status, _ := m.status(ctx) // without one the call fails anyway
	roster := status.Shards[strong.Data].Roster
	var voters []string
	for _, member := range roster.Members {
		if slices.Contains(roster.Voters, member.ID) && member.Node != m.cfg.Name && slices.Contains(*full, member.Node) {
			voters = append(voters, member.Node)
		}
	}
	if len(voters) == 0 || len(roster.Voters)-len(voters) > len(roster.Voters)/2 {
		return nil
	}
	return errNoRoom(voters...)
}

func errNoRoom(nodes ...string) error {
	return fmt.Errorf("%w (at %s): delete keys, drop a table, or free space there", kv.ErrDiskFull, strings.Join(nodes, ", "))
}

// waitsForRoom is what operators are told while a write waits.
const waitsForRoom = "the disk is full, including the reserve, so this node's replica waits: remove other files there, or enlarge the disk"

// waitingDisk repeats a write that was refused for lack of room, until there is some or the store is closed.
type waitingDisk struct {
	strong.Disk

	space *diskSpace
	alarm func(error)
}

// Write implements strong.Disc.
func (d waitingDisk) Write(b store.Batch) error {
	err := d.Disk.Write(b)
	if !errors.Is(err, disk.ErrFull) {
		return err
	}
	d.alarm(fmt.Errorf("%s: %w", waitsForRoom, err))
	d.space.isWaiting.Store(true)
	defer d.space.isWaiting.Store(false)
	tick := time.NewTicker(choreInterval)
	defer tick.Stop()
	for errors.Is(err, disk.ErrFull) {
		<-tick.C
		err = d.Disk.Write(b)
	}
	return err
}

// watchSpace lets the node measure the free space through its store, and makes writes wait for it.
func watchSpace(d strong.Disk, space *diskSpace, alarm func(error)) strong.Disk {
	if measured, ok := d.(interface{ FreeBytes() uint64 }); ok {
		space.free.Store(new(measured.FreeBytes))
	}
	return waitingDisk{Disk: d, space: space, alarm: alarm}
}
