package engine

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/kv"
)

// A disk keeps some space in reserve. Each node announces in its hellos how much room it has, and
// refuses a write before applying it if too few disks have room for it:
//
//   - New values need disks that have not reached their reserve.
//   - Deletes and changes of the catalogue may use the reserve, so that users can free space.
//   - Mutations from other members use the reserve too. A disk that runs out of it fails, and the
//     node continues without it (see disk_members.go).

// diskState is a set of flags. Hellos carry their values, and have no room for another.
type diskState uint64

const (
	diskLow       diskState = 1 << iota // only the reserve is left
	diskExhausted                       // the reserve is used up too
	diskFailed                          // the node has a disk, but no longer writes to it
)

// spaceReporter is a Disk that knows how much room it has. Space must not block.
type spaceReporter interface {
	Space() (isLow, isExhausted bool)
}

// diskState returns the state of this node's disk.
func (ps *persister) diskState() (s diskState) {
	if ps.disk == nil {
		return 0
	}
	if !ps.shared.store.hasDisk() {
		s |= diskFailed
	}
	if d, ok := ps.disk.(spaceReporter); ok {
		switch isLow, isExhausted := d.Space(); {
		case isExhausted:
			s |= diskLow | diskExhausted
		case isLow:
			s |= diskLow
		}
	}
	return s
}

// announceDiskState notifies writers and other members if the state has changed.
func (ps *persister) announceDiskState() {
	if ps.diskState() != ps.shared.published.Load().diskState {
		ps.members.publish()
		ps.nextHello = ps.now
	}
}

// checkSpace refuses writes for which fewer disks have room than their level needs.
func (sh *sharedState) checkSpace(t *table, ws []replica.Write, level kv.AckLevel) error {
	if !t.isPersistent {
		return nil
	}
	v, bad := sh.published.Load().within(t.isPerSite()), diskExhausted
	if slices.ContainsFunc(ws, func(w replica.Write) bool { return !w.Delete }) {
		bad = diskLow
	}
	usable, full := v.countDisks(bad, !t.isReplicated())
	if len(full) == 0 || usable >= v.disksNeeded(t, level) {
		return nil
	}
	if bad == diskExhausted {
		return errNoReserve(full)
	}
	return errNoRoom(full)
}

// checkDisksForAlter is checkCatalogueDisks, and also refuses to move a table to disk while no disk
// has room for new values.
func (sh *sharedState) checkDisksForAlter(t *table, to kv.Storage) error {
	usable, full := sh.published.Load().countDisks(diskLow, !t.isReplicated())
	if to == kv.OnDisk && !t.isPersistent && usable == 0 && len(full) > 0 {
		return errNoRoom(full)
	}
	return sh.checkCatalogueDisks()
}

// checkCatalogueDisks refuses a change of the catalogue that a restart would undo, because there
// are members with disks but none of them can write.
func (sh *sharedState) checkCatalogueDisks() error {
	v := sh.published.Load()
	usable, failed := v.countDisks(diskExhausted|diskFailed, false)
	if usable > 0 || len(failed) == 0 {
		return nil
	}
	if _, full := v.countDisks(diskExhausted, false); len(full) > 0 {
		return errNoReserve(full)
	}
	return fmt.Errorf("%w (a restart would undo this change, since the disk does not work at %s: see 'kvnode cluster health')",
		kv.ErrNoQuorum, joinNames(failed))
}

func errNoRoom(members []string) error {
	return fmt.Errorf("%w (at %s): delete keys, drop a table, or free space there", kv.ErrDiskFull, joinNames(members))
}

func errNoReserve(members []string) error {
	return fmt.Errorf("%w (at %s, including the reserve): remove other files there, or enlarge the disk", kv.ErrDiskFull, joinNames(members))
}

// IsOnOtherDisks reports whether a majority of the members with disks is connected, and has written
// everything that this node would persist. A node whose disk has failed may then remove what is
// left on it. The call waits for a positive or definite answer until ctx ends.
func (e *Engine) IsOnOtherDisks(ctx context.Context) bool {
	check := &coverCheck{clocks: map[*table][]clock.Clock{}, answer: make(chan bool, 1)}
	for {
		e.post(check)
		select {
		case isCovered := <-check.answer:
			return isCovered
		case <-time.After(storagePoll):
		case <-ctx.Done():
			return false
		case <-e.ctx.Done():
			return false
		}
	}
}

// coverCheck asks the step whether the other disks have everything that this node had at the first
// check.
type coverCheck struct {
	clocks map[*table][]clock.Clock
	answer chan bool
}

func (q *coverCheck) apply(c *Core) {
	if len(q.answer) > 0 {
		return
	}
	k, peers := &c.persister, c.persister.peersWithDisks()
	isOnlyHere := func(t *table) bool {
		return t.isPersistent && !t.isReplicated() && slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
	}
	if !c.boot.ready || len(c.boot.toReplay) > 0 || len(c.shared.store.tablesWhere(isOnlyHere)) > 0 ||
		len(peers) < quorum(len(c.shared.published.Load().membersWithDisks())) {
		q.answer <- false
		return
	}
	isCovered := !slices.ContainsFunc(peers, func(p *peer) bool { return !c.shared.store.catalogue.isCoveredBy(p.actor) })
	for _, t := range c.shared.store.tablesWhere(func(t *table) bool { return t.isPersistent && t.isReplicated() }) {
		if q.clocks[t] == nil {
			for _, p := range t.parts {
				q.clocks[t] = append(q.clocks[t], p.clock())
			}
		}
		isCovered = k.disksCover(t, q.clocks[t]) && k.isOnAllDisks(t) && isCovered
	}
	if isCovered {
		q.answer <- true
	}
}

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
