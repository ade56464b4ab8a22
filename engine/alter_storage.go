package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// storagePoll is the pause between looks at a table that shifts to disc.
const storagePoll = 100 * time.Millisecond

// Why a table does not get to disc.
var (
	errStorageChangeUndone = errors.New("it was dropped or altered to memory meanwhile")
	errNoDiskLeft          = errors.New("no connected member has a disc that works")
)

// needsStorageChange says whether the table is not where somebody wants it. One on its way to disc is in
// neither place.
func (t *table) needsStorageChange(to Storage) bool {
	return to == OnDisk && t.options.Storage != OnDisk || to == InMemory && t.isPersistent
}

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
