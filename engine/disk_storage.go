package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// The default storage.
//
// A node with a data directory stores a new table on disk, unless the table is a cache or somebody asks for memory.
// The options of a table in memory do not say why it is there: up to version 0.4.0 that was the default. So a request
// for memory is recorded in the catalogue, and the health check reports the tables in memory that have no such record.

// memoryChosen names that record, an Altered one that belongs to no option. Older members ignore it.
const memoryChosen = "memory-chosen"

// PreferDisk makes the disk the default storage of all tables but caches, if Config.Storage is empty.
func (c *Config) PreferDisk() { c.prefersDisk = true }

// storageOf returns the storage that a new table with these options gets. It is empty for a table that stays in memory
// although nobody has asked for that.
func (sh *sharedState) storageOf(o kv.TableOptions) kv.Storage {
	switch {
	case o.Storage != "":
		return o.Storage
	case sh.cfg.Storage != "":
		return sh.cfg.Storage
	case sh.cfg.prefersDisk && o.Evict == "":
		return kv.OnDisk
	}
	return ""
}

// recordMemoryChoices records which restored tables are meant to be in memory. One that 0.4.0 has backed up may have been in memory by default.
func (o *restoration) recordMemoryChoices(ctx context.Context) error {
	if o.release < level17 && o.asked.Storage != kv.InMemory {
		return nil
	}
	for _, name := range o.namesIn(whole) {
		if o.tables[name].Options.Storage != kv.InMemory {
			continue
		}
		if err := o.engine.markCreated(ctx, name, kv.TableOptions{Storage: kv.InMemory}, false); err != nil {
			return err
		}
	}
	return nil
}

// isVolatileByDefault reports whether a table loses its keys when all nodes stop, although nobody has chosen that.
func (sh *sharedState) isVolatileByDefault(t *table) bool {
	wasMoved := t.storageChange.Stamp != 0
	return kinds.IsVolatile(t.options) && !wasMoved && !sh.hasAltered(t, memoryChosen)
}

// Changing a table's storage.
//
// A table moves to disk in two stages (catalogue.StorageChange). In the first, its options still
// say memory, so no writer waits while each member backfills it. A member that has the whole table
// on disk announces that in its hellos. Any node that has heard this from all connected members
// with a disk records the second stage, in which the options say disk. Even then a member counts
// towards acknowledgement levels only if it has made that announcement, since one that was down may
// not know of the change yet.
//
// A table moves to memory at once, but its writers keep waiting for the disk until the change
// itself has been saved. Before that, a restart would still load the table from disk, and bring
// back keys that were deleted since.

// moveToDisk identifies one move of a table to disk, in a hello.
type moveToDisk struct{ nameHash, epoch, stamp uint64 }

func moveToDiskOf(id catalogue.PartitionID, stamp uint64) moveToDisk {
	return moveToDisk{nameHash: xxh3.HashString(id.Table), epoch: id.Epoch, stamp: stamp}
}

// completedMovesToDisk returns the moves whose tables are complete on this node's disk.
func (sh *sharedState) completedMovesToDisk() (moves []moveToDisk) {
	for _, t := range sh.store.tablesWhere(func(t *table) bool { return t.storageChange.Stamp != 0 && sh.hasWholeOnDisk(t) }) {
		moves = append(moves, moveToDiskOf(t.parts[0].id, t.storageChange.Stamp))
	}
	return moves
}

// hasWholeOnDisk reports whether all of a table is on this node's disk, or will be with the next
// batch.
func (sh *sharedState) hasWholeOnDisk(t *table) bool {
	return t.isPersistent && sh.store.hasDisk() && !slices.ContainsFunc(t.parts[:], func(p *partition) bool { return p.isPartial.Load() })
}

// hasCompletedStorageChange reports whether a member has finished moving a partition's table to
// disk, if it was moved.
func (m *membership) hasCompletedStorageChange(member clock.Actor, p *partition) bool {
	if member == m.shared.cfg.Actor {
		return !p.isPartial.Load()
	}
	stamp := p.storageStamp.Load()
	if stamp == 0 {
		return true
	}
	peer, connected := m.peers[member]
	return connected && slices.Contains(peer.hello.MovedToDisk, moveToDiskOf(p.id, stamp))
}

// advanceStorageChanges completes the storage changes that are ready for it.
func (ps *persister) advanceStorageChanges() {
	for _, t := range ps.shared.store.tablesWhere(func(t *table) bool {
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

// peersWithDisks returns the peers with a disk for which a write at level AckAll waits.
func (ps *persister) peersWithDisks() []*peer {
	return slices.DeleteFunc(slices.Clone(ps.members.sorted), func(p *peer) bool { return !p.hello.HasDisk || !ps.boot.awaits(p) })
}

// isOnAllDisks reports whether some connected member has a disk, and each that does has the whole
// table on it.
func (ps *persister) isOnAllDisks(t *table) bool {
	peers := ps.peersWithDisks()
	if slices.ContainsFunc(peers, func(p *peer) bool { return !ps.members.hasCompletedStorageChange(p.actor, t.parts[0]) }) {
		return false
	}
	return ps.shared.hasWholeOnDisk(t) || !ps.shared.store.hasDisk() && len(peers) > 0
}

// concludeStorageChange records that a table is on disk, unless its record has changed meanwhile.
func (ps *persister) concludeStorageChange(t *table) {
	_, events, err := ps.shared.decideCatalogue(catalogue.KeyOfStorageChange(t.name), ps.shared.stamp(), func(held []replica.Version) ([]byte, error) {
		change := catalogue.StorageChangeOf(ps.shared.codec.Codec, held)
		if change != t.storageChange {
			return nil, errUnchanged
		}
		change.Stage = catalogue.OnDisk
		return ps.shared.codec.Encode(change), nil
	})
	if !errors.Is(err, errUnchanged) {
		ps.shared.reportWritten(events, err)
	}
}

// storagePoll is the time between checks on a table that is moving to disk.
const storagePoll = 100 * time.Millisecond

// Reasons why a table does not reach the disk.
var (
	errStorageChangeUndone = errors.New("it was dropped or moved back to memory in the meantime")
	errNoDiskLeft          = errors.New("no connected member has a working disk")
)

// beginStorageChange writes the record that starts to move a table.
func (sh *sharedState) beginStorageChange(t *table, to kv.Storage) (clock.Dot, []Event, error) {
	now, next := sh.stamp(), catalogue.StorageChange{Epoch: t.epoch, Stage: catalogue.InMemory}
	if to == kv.OnDisk {
		next.Stage = catalogue.ToDisk
	}
	return sh.decideCatalogue(catalogue.KeyOfStorageChange(t.name), now, func(held []replica.Version) ([]byte, error) {
		before := catalogue.StorageChangeOf(sh.codec.Codec, held)
		if before.Epoch > t.epoch {
			return nil, kv.ErrNoTable
		}
		if to == kv.OnDisk && before.Epoch == t.epoch && before.Stage != catalogue.InMemory {
			return sh.codec.Encode(before), nil // another member has started it already
		}
		next.Stamp = max(uint64(now), before.Stamp+1)
		return sh.codec.Encode(next), nil
	})
}

// awaitOnDisk waits until all connected members treat a table as being on disk, and those with a
// disk have written everything that any member had accepted before.
func (e *Engine) awaitOnDisk(ctx context.Context, t *table) error {
	err := e.awaitStorageCheck(ctx, t, func(k *persister, now *table) bool { return now.options.Storage == kv.OnDisk && k.isOnAllDisks(now) })
	if err != nil {
		return err
	}
	if err := e.awaitRecord(ctx, e.shared.store.storageChangeDots(t)...); err != nil {
		return err
	}
	if t.isReplicated() {
		if err := e.awaitReplicatedToDisks(ctx, t); err != nil {
			return err
		}
	}
	return e.awaitRecord(ctx, e.shared.store.storageChangeDots(t)...) // returns after this node's next batch
}

// storageChangeDots returns the mutations of a table's storage record.
func (s *store) storageChangeDots(t *table) []waitDot {
	return s.recordDots(catalogue.KeyOfStorageChange(t.name))
}

// awaitReplicatedToDisks waits until the members with a disk have everything that any member has of
// a table. A write may exist only in the memory of a member without a disk.
func (e *Engine) awaitReplicatedToDisks(ctx context.Context, t *table) error {
	if err := e.catchUp(ctx, 0); err != nil {
		// Not ErrNotReady, which would imply that nothing changed.
		return fmt.Errorf("%w: %s", kv.ErrNotAcknowledged, err.Error())
	}
	clocks := make([]clock.Clock, Partitions)
	for i, p := range t.parts {
		clocks[i] = p.clock()
	}
	return e.awaitStorageCheck(ctx, t, func(k *persister, now *table) bool { return k.disksCover(now, clocks) && k.isOnAllDisks(now) })
}

// disksCover reports whether all peers with a disk are known to cover the given clocks of a table's
// partitions. It probes those that are not.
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
			ps.send(member.actor, LaneFast, ps.shared.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
		}
	}
	return all
}

// storageCheck asks the step whether a table that is moving to disk has reached some stage.
type storageCheck struct {
	t       *table
	reached func(k *persister, now *table) bool
	// over receives the first outcome.
	over chan error
}

func (q storageCheck) apply(c *Core) {
	switch now, err := c.shared.store.table(q.t.name); {
	case len(q.over) > 0:
	case err != nil || now.epoch != q.t.epoch || !now.isPersistent:
		q.over <- errStorageChangeUndone
	case !c.shared.store.hasDisk() && len(c.persister.peersWithDisks()) == 0:
		q.over <- errNoDiskLeft
	case q.reached(&c.persister, now):
		q.over <- nil
	}
}

// awaitStorageCheck polls until the stage is reached. The time depends on the size of the table, so
// only ctx bounds it.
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
			err = kv.ErrClosed
		}
	}
	return fmt.Errorf("%w: table %q is not on all disks: %w", kv.ErrNotAcknowledged, t.name, err)
}
