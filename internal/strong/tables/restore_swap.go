package tables

// Swapping a staging in.
//
// A table that is new or replaces another needs a number, so its swap is a decision like a creation
// (catalogue.go). The decision names the staging, and its publication takes the layout from there and
// gives up the predecessor. If the staging was lost before the decision, that can never be published,
// and is withdrawn.
//
// An empty table stays what it is, and only gets the staging's layout, as at the end of a transform. The
// same transaction checks that it is still empty. No transaction spans the shards of a sharded table, so
// these are frozen for the check, and then replaced by a decision.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// restoredRevision is the first revision of a restored table. It is above that of its staging, so the
	// shards get the published definition.
	restoredRevision = 1
	// swapAttempts bounds how often a swap starts again because its table has just been changed.
	swapAttempts = 5
	// withdrawnName is not a table name. Its record keeps the numbers of withdrawn decisions from being reused.
	withdrawnName = " withdrawn"
)

var (
	errSwapOvertaken = reword.As("the table keeps being created, altered or dropped: repeat the restore", kv.ErrLocked)
	errWithdrawn     = reword.As("a restore of the table was overtaken by another, or has stalled for too long: try again", kv.ErrLocked)
)

// settle returns the latest decision about a name, after publishing it.
func (s *Store) settle(ctx context.Context, name string) (record, error) {
	for {
		if r, _, err := s.decide(ctx, name, func(*strong.Tx, *record) error { return nil }); !errors.Is(err, errWithdrawn) {
			return r, err
		}
	}
}

// swap makes a complete staging the table of its name.
func (s *Store) swap(ctx context.Context, st staging, mode kv.RestoreMode) error {
	if err := s.prepareShardsForSwap(ctx, st, mode); err != nil {
		return err
	}
	if err := s.renew(ctx, st, func(stored *staging) { stored.isComplete = true }); err != nil {
		return err
	}
	for range swapAttempts {
		old, err := s.settle(ctx, st.name)
		switch {
		case err != nil:
		case !old.isLive || mode == kv.RestoreReplace:
			err = s.decideSwap(ctx, st, old)
		case old.hasShards():
			err = s.swapEmptySharded(ctx, st, old)
		default:
			err = s.swapEmpty(ctx, st, old)
		}
		if !errors.Is(err, errSwapOvertaken) {
			return err
		}
	}
	return errSwapOvertaken
}

// prepareShardsForSwap deletes the orphaned shards of a table that is replaced, as a drop does. It also
// renews the lead of a sharded staging, since other tables may have made the data shard's version jump.
func (s *Store) prepareShardsForSwap(ctx context.Context, st staging, mode kv.RestoreMode) (err error) {
	attached := s.shards.Load()
	if attached != nil && mode == kv.RestoreReplace {
		err = attached.cluster.RetireOrphans(ctx, st.name)
	}
	if err != nil || attached == nil || !st.hasShards() {
		return err
	}
	version, err := sharding.RaiseMain(ctx, s.data, 0)
	if err == nil {
		err = attached.cluster.Raise(ctx, st.asSharded().Definition, version+sharding.VersionLead/2)
	}
	if errors.Is(err, sharding.ErrDropped) {
		return errStagingLost
	}
	return err
}

// decideSwap lets a staging succeed a decision that has been published, unless there is a later one.
func (s *Store) decideSwap(ctx context.Context, st staging, old record) error {
	next, _, err := s.decide(ctx, st.name, func(tx *strong.Tx, r *record) (err error) {
		if r.number != old.number || r.revision != old.revision {
			return errSwapOvertaken
		}
		*r = record{name: st.name, isLive: true, options: st.options, revision: restoredRevision, movedTo: st.number}
		r.number, err = s.nextNumber(tx)
		return err
	})
	if err != nil {
		return err
	}
	// A publication also succeeds if there is a later one. That might have followed a withdrawal.
	var t record
	err = s.readFound(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), st.name, s.liveRecord, func(_ *shard.View, r record) error {
		t = r
		return nil
	})
	if err != nil || t.number != next.number {
		return reword.As("the restored table could not be confirmed, and may have been dropped or replaced: see 'kvnode table info'", kv.ErrOutcomeUnknown)
	}
	if attached := s.shards.Load(); attached != nil && t.hasShards() {
		_ = attached.cluster.Alter(ctx, t.asSharded().Definition) // otherwise the planner does it
	}
	return nil
}

// isRestore reports whether publishing the decision swaps a staging in.
func (p *publication) isRestore() bool { return p.movedTo != 0 && p.number > p.old.number }

// swapIn publishes the decision of a restore.
func (p *publication) swapIn(tx *strong.Tx) error {
	st, err := (&staging{name: p.name, number: p.movedTo}).reload(tx)
	switch {
	case err != nil || !st.isComplete:
		return cmp.Or(err, errStagingLost)
	case p.mustUpdateShards():
		return errShardsFirst
	case p.old.isLive && !p.old.hasShards():
		err = cmp.Or(tx.Lock(p.old.rows().Span()), abandonTable(tx, p.old))
	}
	next := record{name: p.name, number: p.number, isLive: true, options: st.options, revision: restoredRevision}
	return cmp.Or(err, st.become(tx, next))
}

// become publishes a record with the staging's layout. The transaction must have locked the rows that it
// replaces, so that none gets a version above that of its view.
func (st *staging) become(tx *strong.Tx, t record) error {
	view, err := tx.View()
	if err != nil {
		return err
	}
	if t.layout = st.layout; !t.hasShards() {
		t.movedTo, t.restoredAt = st.number, view.Version()+1
	}
	return cmp.Or(t.save(tx), tx.Delete(stagings.Key(st.name)))
}

// withdraw takes back the decision of a restore whose staging is lost. Its predecessor is the published
// record, because decideSwap follows only that.
func (s *Store) withdraw(ctx context.Context, p *publication) error {
	_, err := s.meta.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		var r record
		if _, err := load(tx, decided.Key(p.name), r.code); err != nil || r.number != p.number {
			return err
		}
		old, marker := p.old, record{name: withdrawnName}
		old.name, old.layout = p.name, layout{}
		var err error
		marker.number, err = s.nextNumber(tx)
		return cmp.Or(err, tx.Put(decided.Key(old.name), codec.Encode(old.code)), tx.Put(decided.Key(marker.name), codec.Encode(marker.code)))
	})
	return err
}

// swapEmpty gives the staging's layout to an unsharded table, if that is empty.
func (s *Store) swapEmpty(ctx context.Context, st staging, old record) error {
	_, err := s.unqueued(strong.TxOptions{})(ctx, func(tx *strong.Tx) error {
		if _, err := st.reload(tx); err != nil {
			return err
		}
		t, err := s.findExisting(tx, st.name)
		if err != nil || t.number != old.number {
			return cmp.Or(err, errSwapOvertaken)
		}
		if err := tx.Lock(t.rows().Span()); err != nil {
			return err
		}
		if _, err := tx.First(t.rows()); !errors.Is(err, kv.ErrNotFound) {
			return cmp.Or(err, kv.ErrNotEmpty)
		}
		if err := st.checkSuits(t); err != nil {
			return err
		}
		return cmp.Or(finishBuilds(tx, t), abandon(tx, t.storage()...), st.become(tx, t))
	})
	return err
}

// checkSuits returns an error if an empty table would lose an option or an index by the swap.
func (st *staging) checkSuits(t record) error {
	isMissing := func(x index) bool {
		return !slices.ContainsFunc(st.indexes, func(staged index) bool { return staged.Index == x.Index })
	}
	switch {
	case t.transform != 0:
		return errBusy(t)
	case t.options != st.options || slices.ContainsFunc(t.indexes, isMissing):
		return fmt.Errorf("%w: it got other options or indexes during the restore: repeat that", kv.ErrTableExists)
	}
	return nil
}

// finishBuilds completes the jobs of a table whose indexes the staging has built.
func finishBuilds(tx *strong.Tx, t record) error {
	for _, fills := range t.running() {
		var j job
		if _, err := load(tx, rowFor(runningJobs, fills), j.code); err != nil {
			return err
		}
		if err := j.finish(tx, t, nil); err != nil {
			return err
		}
	}
	return nil
}

// swapEmptySharded replaces a sharded table, if that is empty.
//
// It freezes the shards by a definition that is read-only, and has the next revision. Only a later
// decision can end that, so the swap's own decision proves that the shards were frozen all along.
func (s *Store) swapEmptySharded(ctx context.Context, st staging, old record) error {
	t, err := s.findSharded(ctx, st.name)
	if err != nil || t.Number != old.number || t.Revision != old.revision {
		return errSwapOvertaken // the next attempt meets any error again
	}
	frozen := old
	frozen.layout = layout{transform: st.number}
	t.Record, t.Revision = string(codec.Encode(frozen.code)), t.Revision+1
	if err := s.renew(ctx, st, func(stored *staging) { stored.isFreezing = true }); err != nil {
		return err
	}
	if err = t.freezeEmpty(ctx); err == nil {
		err = st.checkSuits(old)
	}
	if err == nil {
		err = s.decideSwap(ctx, st, old)
	}
	if err != nil {
		_, _, _ = s.decide(context.WithoutCancel(ctx), st.name, s.supersede(t.Definition)) // otherwise Tidy ends the freeze
	}
	return err
}

// freezeEmpty writes the table's definition into its shards, and checks that they have no keys.
func (t shardedTable) freezeEmpty(ctx context.Context) error {
	if err := t.shards.cluster.Alter(ctx, t.Definition); err != nil {
		return err
	}
	chain, err := t.shards.cluster.Chain(ctx, &t.Definition, strong.Read{})
	defer sharding.CloseChain(chain)
	for i := 0; err == nil && i < len(chain); i++ {
		var refusal error
		if chain[i].Table.Revision != t.Revision {
			refusal = errSwapOvertaken
		}
		unreadable := chain[i].View.Scan(spanOf(sharding.Rows, chain[i].Range), store.Ascending, func(shard.Entry) bool {
			refusal = kv.ErrNotEmpty
			return false
		})
		err = cmp.Or(unreadable, refusal)
	}
	return err
}

// awaitSuccessor is for a request that has found a table's shards dropped before its record. It returns
// nil once another table has the name, and kv.ErrNoTable unless one is about to. A caller that has
// waited before is stuck with a shared view.
func (s *Store) awaitSuccessor(ctx context.Context, dropped sharding.Definition, hasWaited bool) error {
	for end := s.clock.Now() + strong.DefaultTimeout; !hasWaited && s.clock.Now() < end; {
		view, _, err := s.data.View(ctx, strong.Read{})
		if err != nil {
			return err
		}
		t, err := s.liveRecord(view, dropped.Name)
		st, unreadable := loadStaging(view, dropped.Name)
		switch view.Close(); {
		case err != nil || t.shardsID != dropped.ID:
			return err
		case st.number == 0:
			return cmp.Or(unreadable, kv.ErrNoTable)
		}
		pause(ctx, s.data)
	}
	return reword.As("not ready, nothing was written: the table is being replaced: try again", kv.ErrNotReady)
}
