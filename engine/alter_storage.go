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

// shiftPoll is the pause between looks at a table that shifts to disc.
const shiftPoll = 100 * time.Millisecond

// Why a table does not get to disc.
var (
	errShiftedBack = errors.New("it was dropped or altered to memory meanwhile")
	errNoDiscLeft  = errors.New("no connected member has a disc that works")
)

// needsShift says whether the table is not where somebody wants it. One on its way to disc is in
// neither place.
func (t *table) needsShift(to Storage) bool {
	return to == OnDisk && t.options.Storage != OnDisk || to == InMemory && t.isKept
}

// beginShift writes the record that moves a table.
func (g *ground) beginShift(t *table, to Storage) (clock.Dot, []Event, error) {
	now, next := g.stamp(), catalogue.StorageChange{Epoch: t.epoch, Stage: catalogue.InMemory}
	if to == OnDisk {
		next.Stage = catalogue.ToDisk
	}
	return g.decideCatalogue(catalogue.KeyOfStorageChange(t.name), now, func(held []replica.Version) ([]byte, error) {
		before := catalogue.StorageChangeOf(g.codec.Codec, held)
		if before.Epoch > t.epoch {
			return nil, ErrNoTable
		}
		if to == OnDisk && before.Epoch == t.epoch && before.Stage != catalogue.InMemory {
			return g.codec.Encode(before), nil // somebody was faster
		}
		next.Stamp = max(uint64(now), before.Stamp+1)
		return g.codec.Encode(next), nil
	})
}

// awaitOnDisc waits until all connected members take a table for one on disc, and those with a
// disc have there what anybody was given before.
func (e *Engine) awaitOnDisc(ctx context.Context, t *table) error {
	err := e.awaitShift(ctx, t, func(k *keeper, now *table) bool { return now.options.Storage == OnDisk && k.isOnAllDiscs(now) })
	if err != nil {
		return err
	}
	if err := e.awaitRecord(ctx, e.core.space.shiftDots(t)...); err != nil {
		return err
	}
	if !t.options.Local {
		if err := e.awaitSpread(ctx, t); err != nil {
			return err
		}
	}
	return e.awaitRecord(ctx, e.core.space.shiftDots(t)...) // it ends after this node's next batch
}

// shiftDots are the mutations that say where a table is kept.
func (s *space) shiftDots(t *table) []waitDot {
	return s.recordDots(catalogue.KeyOfStorageChange(t.name))
}

// awaitSpread waits until the members with a disc have all that anybody has of a table: a write may
// be in the memory of one without a disc alone.
func (e *Engine) awaitSpread(ctx context.Context, t *table) error {
	if err := e.catchUp(ctx, 0); err != nil {
		return fmt.Errorf("%w: %s", ErrNotAcknowledged, err.Error()) // ErrNotReady would say that nothing has changed
	}
	clocks := make([]clock.Clock, Partitions)
	for i, p := range t.parts {
		clocks[i] = p.clock()
	}
	return e.awaitShift(ctx, t, func(k *keeper, now *table) bool { return k.discsCover(now, clocks) && k.isOnAllDiscs(now) })
}

// discsCover says whether the other members with a disc are known to have what the clocks of a
// table's partitions say, and asks those who are not.
func (k *keeper) discsCover(t *table, clocks []clock.Clock) bool {
	all := true
	for _, member := range k.peersWithDiscs() {
		covers := true
		for i, p := range t.parts {
			k.closing.dropRetired(&clocks[i])
			p.look(func(r *replica.Replica) { covers = covers && r.Covers(member.actor, clocks[i]) })
		}
		if !covers {
			all = false
			k.send(member.actor, LaneFast, k.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
		}
	}
	return all
}

// shiftCheck asks the step whether a table on its way to disc has come so far.
type shiftCheck struct {
	t       *table
	reached func(k *keeper, now *table) bool
	// over gets the first outcome.
	over chan error
}

func (q shiftCheck) apply(c *Core) {
	switch now, err := c.space.table(q.t.name); {
	case len(q.over) > 0:
	case err != nil || now.epoch != q.t.epoch || !now.isKept:
		q.over <- errShiftedBack
	case !c.keeps() && len(c.keeper.peersWithDiscs()) == 0:
		q.over <- errNoDiscLeft
	case q.reached(&c.keeper, now):
		q.over <- nil
	}
}

// awaitShift asks until it has. That takes as long as the table is large, so ctx alone bounds it.
func (e *Engine) awaitShift(ctx context.Context, t *table, reached func(k *keeper, now *table) bool) (err error) {
	check := shiftCheck{t: t, reached: reached, over: make(chan error, 1)}
	for err == nil {
		e.post(check)
		select {
		case err = <-check.over:
			if err == nil {
				return nil
			}
		case <-time.After(shiftPoll):
		case <-ctx.Done():
			err = ctx.Err()
		case <-e.ctx.Done():
			err = ErrClosed
		}
	}
	return fmt.Errorf("%w: table %q is not on all discs: %w", ErrNotAcknowledged, t.name, err)
}
