package tables

// Whether the tables of a backup fit.
//
// The answer is an estimate from the free disk space or memory of this node and of the fullest others.
// The logs keep copies of rows, but may have taken that space already, so each table has a least and a
// greatest size. A table is staged if its least size fits everywhere, because a failure then changes
// nothing. Otherwise its predecessor is dropped first, provided that the greatest size then fits everywhere.

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// These are the usual bounds of the change log and of the Raft log. A store in memory scales them.
	changeLogBytes, raftLogBytes = 64 << 20, 96 << 20
	// The estimate of a size on disk may be wrong by one part in diskPrecision.
	diskPrecision = 16
)

// diskMeasurer is optionally implemented by the node passed to [New].
type diskMeasurer interface {
	// SpareDiskBytes returns the free space that new values may use. It may be negative.
	SpareDiskBytes() (_ int64, isKnown bool)
}

// roomNeed is what one table of a backup needs at one node.
type roomNeed struct {
	table     string
	isSharded bool
	size      footprint
	// existing is the table of that name, or zero, and old is its size once that is measured. Unless it is
	// replaced, it may have some of the rows already.
	existing record
	old      footprint
	replaces bool
}

// roomPlan says how the tables of a backup fit.
type roomPlan struct {
	dropFirst []string
	// doubt is the refusal of the first table that might not fit even after a drop, or nil.
	doubt error
}

// room is the free space of a node, while a restore is planned.
type room struct {
	// peer is empty for this node.
	peer     string
	isMemory bool
	// certain and hoped are what is left if the tables so far have their greatest or their least size.
	certain, hoped     int64
	changeLog, raftLog int64
}

func diskRoom(peer string, free int64) room {
	return room{peer: peer, certain: free, hoped: free, changeLog: changeLogBytes, raftLog: raftLogBytes}
}

func memoryRoom(peer string, free int64, limit *memlimit.Limit) room {
	return room{
		peer: peer, isMemory: true, certain: free, hoped: free,
		changeLog: limit.ScaleDownTo(changeLogBytes, changeLogBytes/4), raftLog: limit.ScaleDownTo(raftLogBytes, raftLogBytes/4),
	}
}

// ownRoom returns nothing if the node has no known limit.
func (s *Store) ownRoom() []room {
	if s.isVolatile && s.memory.Bytes() > 0 {
		return []room{memoryRoom("", s.memory.DataShare()-s.memory.Refresh(), s.memory)}
	}
	if s.disk != nil {
		if free, isKnown := s.disk.SpareDiskBytes(); isKnown {
			return []room{diskRoom("", free)}
		}
	}
	return nil
}

// peerRooms subtracts the strong tables from the memory of the peers, which do not announce what they use.
func (s *Store) peerRooms(view *shard.View, peers []restoring.Room, garbage []record) (rooms []room, _ error) {
	all, err := recordsIn(view, published)
	used, unreadable := s.rawBytes(view, append(all, garbage...))
	for _, p := range peers {
		r := diskRoom(p.Member, p.Bytes)
		if p.MemoryLimit > 0 {
			r = memoryRoom(p.Member, p.Bytes-used, memlimit.New(p.MemoryLimit))
			r.certain -= min(used, r.changeLog)
		}
		rooms = append(rooms, r)
	}
	return rooms, cmp.Or(err, unreadable)
}

func (s *Store) planRoom(ctx context.Context, view *shard.View, needs []roomNeed, peers []restoring.Room) (roomPlan, error) {
	dropped, staged, err := garbageIn(view)
	rooms, unreadable := s.peerRooms(view, peers, slices.Concat(dropped, staged))
	if err := cmp.Or(err, unreadable); err != nil {
		return roomPlan{}, err
	}
	rooms = append(s.ownRoom(), rooms...)
	// Measuring a table means reading it, so see first whether its space is needed at all.
	if plan, err := planIn(slices.Clone(rooms), needs); err == nil && plan.doubt == nil {
		return plan, nil
	}
	freed, err := s.measure(ctx, view, dropped...)
	hoped, unreadable := s.measure(ctx, view, staged...)
	for i := range rooms {
		r := &rooms[i]
		r.certain, r.hoped = r.certain+r.bytes(freed), r.hoped+r.bytes(freed.plus(hoped))
	}
	for i := 0; err == nil && i < len(needs); i++ {
		needs[i].old, err = s.measure(ctx, view, needs[i].existing)
	}
	if err := cmp.Or(err, unreadable); err != nil {
		return roomPlan{}, err
	}
	return planIn(rooms, needs)
}

// planIn takes the space of each table from all rooms, or refuses the table.
func planIn(rooms []room, needs []roomNeed) (plan roomPlan, _ error) {
	for _, need := range needs {
		var doubt error
		isShort, mustDrop := false, false
		for i := range rooms {
			mayFit, risk := rooms[i].take(need)
			doubt, isShort = cmp.Or(doubt, risk), isShort || !mayFit
			mustDrop = mustDrop || !mayFit && (rooms[i].peer == "" || !need.isSharded) // a peer might get none of the shards
		}
		switch {
		case isShort && doubt == nil:
			plan.dropFirst = append(plan.dropFirst, need.table)
		case mustDrop:
			return plan, doubt
		default:
			plan.doubt = cmp.Or(plan.doubt, doubt)
		}
	}
	return plan, nil
}

func (r *room) bytes(f footprint) int64 {
	if r.isMemory {
		return f.raw
	}
	return f.onDisk
}

// part returns what some raw bytes of a table take.
func (r *room) part(f footprint, raw int64) int64 {
	return int64(float64(r.bytes(f)) / float64(max(f.raw, 1)) * float64(raw))
}

// take subtracts a table from the room. It reports whether the table may fit beside its predecessor. The
// risk is nil if it certainly fits, at least once that is gone.
func (r *room) take(need roomNeed) (mayFit bool, risk error) {
	size, old := need.size, need.old
	if !need.replaces {
		size, old = footprint{max(size.raw-old.raw, 0), max(size.onDisk-old.onDisk, 0)}, footprint{}
	}
	// The change log has copies of the old rows, which it gives up only when the new ones fill it.
	logged := min(size.raw, r.changeLog)
	afterDrop := r.certain + r.bytes(old) + r.part(old, max(logged+min(old.raw, r.changeLog)-r.changeLog, 0))
	least, greatest, full := r.bytes(size), r.bytes(size)+r.part(size, logged), kv.ErrMemoryFull
	if !r.isMemory {
		least, greatest, full = least-least/diskPrecision, greatest+least/diskPrecision, kv.ErrDiskFull
	}
	if !r.isMemory || old.raw == 0 { // after a drop, a restore waits until the Raft log has given its memory back
		greatest += min(size.raw, r.raftLog)
	}
	if mayFit = size.raw == 0 || least <= r.hoped; size.raw > 0 && greatest > afterDrop {
		risk = fmt.Errorf("table %.128s: %w: it needs about %d MiB, and %s has %d MiB for it: make room, or restore fewer tables",
			need.table, full, greatest>>20+1, cmp.Or(r.peer, "this node"), max(afterDrop, 0)>>20)
	}
	r.certain, r.hoped = r.certain+r.bytes(old)-r.bytes(size), r.hoped+r.bytes(old)-least
	return mayFit, risk
}
