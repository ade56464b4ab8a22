package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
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
