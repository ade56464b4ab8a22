package engine

import (
	"context"
	"math/bits"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/kv"
)

// How much disk space the members have, and how much a table takes, for the plan of a restore.

// roomReporter is a Disk that knows how many bytes are free above its reserve. That is negative once
// the reserve is in use. Room must not block.
type roomReporter interface {
	Room() (bytes int64, isKnown bool)
}

func (ps *persister) room() (bytes int64, isKnown bool) {
	if d, ok := ps.disk.(roomReporter); ok && ps.shared.store.hasDisk() {
		return d.Room()
	}
	return 0, false
}

// announcedRoom returns the free space for a hello. It is unknown until the node has its data.
func (ps *persister) announcedRoom() (bytes int64, isKnown bool) {
	bytes, isKnown = ps.room()
	return roughly(bytes), isKnown && ps.boot.ready
}

// roughly rounds down by at most 3 %, so that the hellos of an idle node do not change with every file that
// another program writes.
func roughly(bytes int64) int64 {
	const significantBits = 6
	shift := max(bits.Len64(uint64(max(bytes, -bytes)))-significantBits, 0)
	return bytes >> shift << shift
}

// diskRoom is the free space of one member.
type diskRoom struct {
	member string
	bytes  int64
}

// diskRoomQuery asks the step for the disk with the least room: this node's, or also those of its peers.
type diskRoomQuery struct {
	includesPeers bool
	answer        chan diskRoom
}

func (q diskRoomQuery) apply(c *Core) {
	least := diskRoom{bytes: unlimited}
	if bytes, isKnown := c.persister.room(); isKnown {
		least = diskRoom{c.shared.cfg.Name, min(bytes, unlimited)}
	}
	for _, p := range c.members.sorted {
		if q.includesPeers && p.hello.KnowsDiskRoom && p.hello.DiskRoom < least.bytes {
			least = diskRoom{p.hello.Name, max(p.hello.DiskRoom, -unlimited)}
		}
	}
	q.answer <- least
}

func (e *Engine) leastDiskRoom(ctx context.Context, includesPeers bool) (diskRoom, error) {
	q := diskRoomQuery{includesPeers: includesPeers, answer: make(chan diskRoom, 1)}
	e.post(q)
	select {
	case least := <-q.answer:
		return least, nil
	case <-ctx.Done():
		return diskRoom{}, e.interruption(ctx)
	case <-e.ctx.Done():
		return diskRoom{}, kv.ErrClosed
	}
}

// PeerRooms returns the room for strong tables at the connected members that have the least: the one with
// the fullest disk, unless this node's is fuller, and each that has a memory limit and no disk.
// It is for package kvnode.
func (e *Engine) PeerRooms(ctx context.Context) (rooms []restoring.Room, _ error) {
	least, err := e.leastDiskRoom(ctx, true)
	if least.member != "" && least.member != e.shared.cfg.Name {
		rooms = append(rooms, restoring.Room{Member: least.member, Bytes: least.bytes})
	}
	kept := e.shared.replicatedBytes(func(*table) bool { return true })
	for _, p := range e.shared.published.Load().peers {
		if !p.disk && p.writeCeiling > 0 {
			share := p.writeCeiling - p.writeCeiling/9 // strong tables get no part of the reserve
			rooms = append(rooms, restoring.Room{Member: p.name, Bytes: share - kept, MemoryLimit: 2 * share})
		}
	}
	return rooms, err
}

// diskEstimate adds up about what the versions of keys take on disk.
type diskEstimate struct {
	sum          restoring.DiskEstimate
	scratchBytes int64
}

func (e *diskEstimate) add(key string, versions []replica.Version) {
	for _, v := range versions {
		e.sum.Add(key, v.Value)
		key = ""
	}
}

func (e *diskEstimate) bytes() int64 { return e.sum.Bytes() + e.scratchBytes }
