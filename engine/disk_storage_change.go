package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// A table shifts to disc in two stages (catalogue.Shift). In the first its options still say memory,
// so nobody waits while each member writes it in pieces. A member that has all of it on disc says
// so in its hellos, and whoever hears that of all connected ones writes the second stage. From then
// on the levels count those who say so: one that was away may not even know of the shift yet.
//
// A table shifts to memory at once. It lingers until the disc knows of that: a start would still
// find it there, with the keys that were deleted since, so writers go on waiting for the disc.

// onDiskDigest is the name under which a hello tells of a table that has shifted to disc, and is
// whole there.
const onDiskDigest = "/shifted"

func digestOfStorageChange(id catalogue.PartitionID, stamp uint64) tableDigest {
	return tableDigest{Table: onDiskDigest, Epoch: id.Epoch, Clocks: stamp, Sum: xxh3.HashString(id.Table)}
}

// withStorageChanges adds these tables to the digests of a hello.
func (en *env) withStorageChanges(digests []tableDigest) []tableDigest {
	for _, t := range en.store.tablesWhere(func(t *table) bool { return t.storageChange.Stamp != 0 && en.hasWholeOnDisk(t) }) {
		digests = append(digests, digestOfStorageChange(t.parts[0].id, t.storageChange.Stamp))
	}
	return digests
}

// hasWholeOnDisk says whether all of a table is on this node's disc, with the next batch at the latest.
func (en *env) hasWholeOnDisk(t *table) bool {
	return t.isPersistent && en.persists() && !slices.ContainsFunc(t.parts[:], func(p *partition) bool { return p.isPartial.Load() })
}

// hasCompletedStorageChange says whether a member has followed the shift to disc of a partition's table, if there
// was one.
func (m *membership) hasCompletedStorageChange(member clock.Actor, p *partition) bool {
	if member == m.cfg.Actor {
		return !p.isPartial.Load()
	}
	stamp := p.storageStamp.Load()
	if stamp == 0 {
		return true
	}
	peer, connected := m.peers[member]
	return connected && slices.Contains(peer.hello.Tables, digestOfStorageChange(p.id, stamp))
}

// advanceStorageChanges ends the shifts that have come far enough.
func (ps *persister) advanceStorageChanges() {
	for _, t := range ps.store.tablesWhere(func(t *table) bool {
		return t.storageChange.Stage == catalogue.ToDisk || t.parts[0].leavingDisk.Load() != 0
	}) {
		switch {
		case !t.isPersistent:
			ps.whenDurable(func(error) {
				for _, p := range t.parts {
					p.leavingDisk.CompareAndSwap(t.storageChange.Stamp, 0)
				}
			})
		case ps.boot.ready && ps.leaving == nil && ps.isOnAllDisks(t):
			ps.whenDurable(func(failed error) {
				if failed == nil {
					ps.concludeStorageChange(t)
				}
			})
		}
	}
}

// peersWithDisks are the members with a disc for which a write at level all waits.
func (ps *persister) peersWithDisks() []*peer {
	return slices.DeleteFunc(slices.Clone(ps.members.sorted), func(p *peer) bool { return !p.hello.hasDisk() || !ps.boot.awaits(p) })
}

// isOnAllDisks says whether some connected member has a disc, and each of these the whole table.
func (ps *persister) isOnAllDisks(t *table) bool {
	peers := ps.peersWithDisks()
	if slices.ContainsFunc(peers, func(p *peer) bool { return !ps.members.hasCompletedStorageChange(p.actor, t.parts[0]) }) {
		return false
	}
	return ps.hasWholeOnDisk(t) || !ps.persists() && len(peers) > 0
}

// concludeStorageChange writes that a table is on disc, unless its record has changed meanwhile.
func (ps *persister) concludeStorageChange(t *table) {
	_, events, err := ps.decideCatalogue(catalogue.KeyOfStorageChange(t.name), ps.stamp(), func(held []replica.Version) ([]byte, error) {
		change := catalogue.StorageChangeOf(ps.codec.Codec, held)
		if change != t.storageChange {
			return nil, errUnchanged
		}
		change.Stage = catalogue.OnDisk
		return ps.codec.Encode(change), nil
	})
	if !errors.Is(err, errUnchanged) {
		ps.reportWritten(events, err)
	}
}

// storagePoll is the pause between looks at a table that shifts to disc.
const storagePoll = 100 * time.Millisecond

// Why a table does not get to disc.
var (
	errStorageChangeUndone = errors.New("it was dropped or altered to memory meanwhile")
	errNoDiskLeft          = errors.New("no connected member has a disc that works")
)

// beginStorageChange writes the record that moves a table.
func (en *env) beginStorageChange(t *table, to Storage) (clock.Dot, []Event, error) {
	now, next := en.stamp(), catalogue.StorageChange{Epoch: t.epoch, Stage: catalogue.InMemory}
	if to == OnDisk {
		next.Stage = catalogue.ToDisk
	}
	return en.decideCatalogue(catalogue.KeyOfStorageChange(t.name), now, func(held []replica.Version) ([]byte, error) {
		before := catalogue.StorageChangeOf(en.codec.Codec, held)
		if before.Epoch > t.epoch {
			return nil, ErrNoTable
		}
		if to == OnDisk && before.Epoch == t.epoch && before.Stage != catalogue.InMemory {
			return en.codec.Encode(before), nil // somebody was faster
		}
		next.Stamp = max(uint64(now), before.Stamp+1)
		return en.codec.Encode(next), nil
	})
}

// awaitOnDisk waits until all connected members take a table for one on disc, and those with a
// disc have there what anybody was given before.
func (e *Engine) awaitOnDisk(ctx context.Context, t *table) error {
	err := e.awaitStorageCheck(ctx, t, func(k *persister, now *table) bool { return now.options.Storage == OnDisk && k.isOnAllDisks(now) })
	if err != nil {
		return err
	}
	if err := e.awaitRecord(ctx, e.core.store.storageChangeDots(t)...); err != nil {
		return err
	}
	if !t.options.Local {
		if err := e.awaitReplicatedToDisks(ctx, t); err != nil {
			return err
		}
	}
	return e.awaitRecord(ctx, e.core.store.storageChangeDots(t)...) // it ends after this node's next batch
}

// storageChangeDots are the mutations that say where a table is kept.
func (s *store) storageChangeDots(t *table) []waitDot {
	return s.recordDots(catalogue.KeyOfStorageChange(t.name))
}

// awaitReplicatedToDisks waits until the members with a disc have all that anybody has of a table: a write may
// be in the memory of one without a disc alone.
func (e *Engine) awaitReplicatedToDisks(ctx context.Context, t *table) error {
	if err := e.catchUp(ctx, 0); err != nil {
		return fmt.Errorf("%w: %s", ErrNotAcknowledged, err.Error()) // ErrNotReady would say that nothing has changed
	}
	clocks := make([]clock.Clock, Partitions)
	for i, p := range t.parts {
		clocks[i] = p.clock()
	}
	return e.awaitStorageCheck(ctx, t, func(k *persister, now *table) bool { return k.disksCover(now, clocks) && k.isOnAllDisks(now) })
}

// disksCover says whether the other members with a disc are known to have what the clocks of a
// table's partitions say, and asks those who are not.
func (ps *persister) disksCover(t *table, clocks []clock.Clock) bool {
	all := true
	for _, member := range ps.peersWithDisks() {
		covers := true
		for i, p := range t.parts {
			ps.retirement.dropRetired(&clocks[i])
			p.view(func(r *replica.Replica) { covers = covers && r.Covers(member.actor, clocks[i]) })
		}
		if !covers {
			all = false
			ps.send(member.actor, LaneFast, ps.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
		}
	}
	return all
}

// storageCheck asks the step whether a table on its way to disc has come so far.
type storageCheck struct {
	t       *table
	reached func(k *persister, now *table) bool
	// over gets the first outcome.
	over chan error
}

func (q storageCheck) apply(c *Core) {
	switch now, err := c.store.table(q.t.name); {
	case len(q.over) > 0:
	case err != nil || now.epoch != q.t.epoch || !now.isPersistent:
		q.over <- errStorageChangeUndone
	case !c.persists() && len(c.persister.peersWithDisks()) == 0:
		q.over <- errNoDiskLeft
	case q.reached(&c.persister, now):
		q.over <- nil
	}
}

// awaitStorageCheck asks until it has. That takes as long as the table is large, so ctx alone bounds it.
func (e *Engine) awaitStorageCheck(ctx context.Context, t *table, reached func(k *persister, now *table) bool) (err error) {
	check := storageCheck{t: t, reached: reached, over: make(chan error, 1)}
	for err == nil {
		e.post(check)
		select {
		case err = <-check.over:
			if err == nil {
				return nil
			}
		case <-time.After(storagePoll):
		case <-ctx.Done():
			err = ctx.Err()
		case <-e.ctx.Done():
			err = ErrClosed
		}
	}
	return fmt.Errorf("%w: table %q is not on all discs: %w", ErrNotAcknowledged, t.name, err)
}
