package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Opening a staged table, and making it the current one; see the overview in restore_staging.go.
//
// With kv.RestoreReplace, the new epoch comes with the tombstones of a drop. Otherwise the table was empty
// or absent when the restore began, but clients may have written to it since, or on the other side of a
// network split. So it survives, as it would a drop that did not know of it, and every member merges it
// into the staged table (catalogue_drop.go).

var (
	errStagingDiscarded = reword.As("the other members lost contact with this node, or another restore of the table has overtaken this one: "+
		"check the table, and repeat the restore", kv.ErrNotReady)
	errChangedMeanwhile = fmt.Errorf("%w: it was created or altered during the restore: drop it, or restore with --replace", kv.ErrTableExists)
)

// stage opens a staged table on all connected members.
func (o *restoration) stage(ctx context.Context, t *restored) error {
	options, err := o.stagedOptions(t)
	if err != nil {
		return err
	}
	return o.engine.writeRecord(ctx, func() (dot clock.Dot, events []Event, err error) {
		t.staging = o.shared.newStaging(t.Name, options)
		dot, events, err = o.shared.putCatalogue(t.staging.Key(), o.shared.codec.Encode(t.staging), o.shared.stamp())
		if t.staged = o.shared.store.openAt(t.Name, t.staging.Epoch); err == nil && t.staged == nil {
			err = errStagingDiscarded
		}
		return dot, events, err
	})
}

// stagedOptions returns the options that a table will have: its own, if it exists and is not replaced.
func (o *restoration) stagedOptions(t *restored) (kv.TableOptions, error) {
	if kept, absent := o.shared.store.table(t.Name); absent == nil && o.asked.Mode != kv.RestoreReplace {
		if !kept.understandsValuesOf(t.Options) || kept.hasReferences() != kinds.Has(t.Options, kinds.References) {
			return kv.TableOptions{}, errChangedMeanwhile
		}
		return kept.options, nil
	}
	options, err := kinds.NormalizeEventual(t.Options, t.Name)
	if err != nil {
		return options, err
	}
	return o.shared.creatable(options, "restore into memory with --storage memory")
}

// newStaging returns the record of a staged table, with an epoch that no other attempt will pick.
func (sh *sharedState) newStaging(name string, options kv.TableOptions) catalogue.Staging {
	fact, _ := sh.store.tableFact(name)
	id, numChanges := sh.cfg.Actor.Bytes(), sh.store.catalogue.entry(sh.cfg.Actor).Max()
	random := xxh3.Hash(binary.BigEndian.AppendUint64(append(id[:], name...), numChanges))
	epoch := firstEpochFrom(fact.Epoch+minEpochStep+random%minEpochStep, options)
	return catalogue.Staging{Table: name, Epoch: epoch, Options: options, Node: sh.cfg.Name, Actor: sh.cfg.Actor}
}

// discardStaged discards the staged tables that have not become current. A node that is closing leaves
// that to Core.deleteStagings.
func (o *restoration) discardStaged() {
	for _, t := range o.order {
		if t.staged != nil && o.engine.ctx.Err() == nil {
			o.shared.deleteRecords([]string{t.staging.Key()})
		}
	}
	o.engine.wakeLoop()
}

// swapFilled makes the filled tables current, and waits until the connected members have done the same.
func (o *restoration) swapFilled(ctx context.Context) error {
	filled := o.filled
	if o.filled = nil; len(filled) == 0 {
		return nil
	}
	swaps, dots := make([]swap, len(filled)), make([]waitDot, len(filled))
	for i, t := range filled {
		var err error
		if swaps[i], err = o.prepareSwap(ctx, t); err != nil {
			return fmt.Errorf("restore table %s: %w", t.Name, err)
		}
	}
	if err := cmp.Or(ctx.Err(), o.shared.checkCatalogueDisks()); err != nil {
		return err
	}
	for i, t := range filled {
		if err := o.noteImport(t); err != nil {
			return err
		}
		dot, err := o.shared.swapIn(swaps[i])
		if err != nil {
			return fmt.Errorf("restore table %s: %w", t.Name, err)
		}
		dots[i] = waitDot{p: o.shared.store.catalogue, dot: dot}
		t.state, t.staged, o.hasReplaced = whole, nil, o.hasReplaced || swaps[i].replaces
	}
	o.engine.wakeLoop()
	if _, err := o.engine.awaitWaiter(ctx, &waiter{dots: dots, level: kv.AckAll, timeout: restoreTimeout}); err != nil {
		return err
	}
	for i, t := range filled {
		if err := o.loadHandler(ctx, t.Name, swaps[i].handlers); err != nil {
			return fmt.Errorf("restore the handler of table %s: %w", t.Name, err)
		}
	}
	return nil
}

// swap is what makes a staged table current.
type swap struct {
	staging  catalogue.Staging
	staged   *table
	replaces bool
	// handlers and indexes are those of the backup that the table is to get.
	handlers *catalogue.Handlers
	indexes  []kv.Index
}

// prepareSwap does everything that can fail or wait before a table becomes current.
func (o *restoration) prepareSwap(ctx context.Context, t *restored) (swap, error) {
	s := swap{staging: t.staging, staged: t.staged, replaces: o.asked.Mode == kv.RestoreReplace, indexes: t.OptionalIndexes}
	kept, absent := o.shared.store.table(t.Name)
	switch {
	case absent != nil || s.replaces:
		if err := o.engine.installBuiltin(ctx, t.askedHandler()); err != nil {
			return s, err
		}
	case kept.options != t.staging.Options:
		return s, errChangedMeanwhile
	default:
		s.indexes = slices.DeleteFunc(slices.Clone(s.indexes), func(x kv.Index) bool {
			_, exists := kept.findIndex(x.Field)
			return exists
		})
	}
	if t.Handler == nil || t.hasHandler {
		return s, nil
	}
	next := &table{name: t.Name, epoch: t.staging.Epoch, options: t.staging.Options, traits: kinds.TraitsOf(&t.staging.Options)}
	handlers, found, err := o.restoredHandlers(ctx, next, t)
	if implicit, _ := o.shared.store.handler(next); found && !isRestoredAs(implicit, handlers) {
		handlers.Active.Epoch = 1
		s.handlers = &handlers
	}
	return s, err
}

// swapWrites returns the records of a swap that replace others, including the one for the table's own key.
func (sh *sharedState) swapWrites(s swap, now clock.Timestamp) (ws []replica.Write) {
	name := s.staging.Table
	add := func(key string, rec any) {
		ws = append(ws, replica.Write{Key: key, Value: sh.codec.Encode(rec), Now: now})
	}
	if s.handlers != nil {
		add(catalogue.KeyHandler+name, *s.handlers)
	}
	for i, x := range s.indexes {
		add(catalogue.KeyOfIndex(name, x.Field), catalogue.IndexFact{Index: x, Stamp: sh.nextIndexStamp(name) + uint64(i)}.Record(s.staging.Epoch))
	}
	restore := catalogue.Restore{Epoch: s.staging.Epoch, Actor: sh.cfg.Actor, Replaces: s.replaces}
	for _, p := range s.staged.parts {
		restore.Counters = append(restore.Counters, p.entry(sh.cfg.Actor).Max())
	}
	add(catalogue.KeyTable+name, restore)
	return ws
}

// swapIn writes all records of a swap under one lock, so that nobody finds the table without its handler.
func (sh *sharedState) swapIn(s swap) (dot clock.Dot, err error) {
	name, now := s.staging.Table, sh.stamp()
	key, ws, described := catalogue.KeyTable+name, sh.swapWrites(s, now), sh.describeDrop(name)
	keys := make([]string, len(ws))
	for i, w := range ws {
		keys[i] = w.Key
	}
	events, err := sh.changeCatalogue(keys, func(r *replica.Replica) error {
		held := replica.Canonical(r.Get(key))
		if fact, _ := catalogue.TableOf(sh.codec.Codec, held); fact.Epoch >= s.staging.Epoch || len(r.Get(s.staging.Key())) == 0 || s.staged.parts[0].isClosed.Load() {
			return errStagingDiscarded
		}
		for _, w := range ws {
			if _, err := r.Write(w); err != nil {
				return err
			}
		}
		for _, v := range append(sh.recordsAfter(s, held, creationStamp(r, now)), sh.dropRecords(held, described, now)...) {
			dot = r.AddSibling(key, v)
		}
		return nil
	})
	if sh.report(events...); err == nil && s.replaces {
		sh.dropAltered(name)
		sh.dropHandlers(name)
		sh.dropIndexes(name)
	}
	return dot, err
}

// recordsAfter returns the records that a table has after a swap, in place of held. A creation is known by its
// timestamp, so those that are to survive keep theirs. If there is none, the table gets the timestamp created.
func (sh *sharedState) recordsAfter(s swap, held []replica.Version, created clock.Timestamp) (out []replica.Version) {
	live := catalogue.Table{Epoch: s.staging.Epoch, Live: true, Options: s.staging.Options}
	removed := removedIn(sh.codec.Codec, held, 0)
	var surviving []clock.Timestamp
	for _, c := range creationsIn(sh.codec.Codec, held) {
		switch {
		case slices.Contains(removed, c.stamp), slices.Contains(surviving, c.stamp):
		case s.replaces || sh.store.isRetired(c.actor):
			removed = append(removed, c.stamp)
		default:
			surviving = append(surviving, c.stamp)
		}
	}
	if len(surviving) == 0 {
		surviving = append(surviving, created)
	}
	for _, stamp := range removed[max(0, len(removed)-maxRemoved):] {
		out = append(out, replica.Version{Stamp: stamp, Value: sh.codec.Encode(catalogue.Table{Epoch: live.Epoch, Options: live.Options})})
	}
	for _, stamp := range surviving {
		out = append(out, replica.Version{Stamp: stamp, Value: sh.codec.Encode(live)})
	}
	return out
}

// loadHandler loads the handler of a table that has become current. written is its record, or nil if the
// table has its handler by name.
func (o *restoration) loadHandler(ctx context.Context, name string, written *catalogue.Handlers) error {
	t, err := o.shared.store.table(name)
	switch {
	case err != nil, written != nil && written.Active.Disabled:
		return nil //nolint:nilerr // a table that has been dropped since was still restored
	case written == nil:
		return o.engine.upgradeBuiltin(ctx, t)
	}
	_, err = o.engine.activated(ctx, t, written.Active)
	return err
}
