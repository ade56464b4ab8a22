package tables

// Stagings.
//
// A staging is a table that a restore is filling. It has a row in stagings instead of a published
// record, so no request can reach it. Its number is that of a hidden table, and identifies it. Its keys
// are in that hidden table, or in shards of their own.
//
// A name has at most one staging. A later restore discards that of an earlier one, so a repeat never
// waits, and the earlier restore fails at its next step. A restore keeps renewing a lease, and Tidy
// discards a staging whose lease has expired. Safety does not depend on that time: every write to a
// hidden table, and the swap, is conditional on the staging's row.

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	stagingLease, renewInterval = 30 * time.Second, 3 * time.Second
	// freezeLease is shorter, because writers wait for it if the restore dies.
	freezeLease = 10 * time.Second
)

var (
	errStagingLost = reword.As("another restore of the table has begun, or this one has stalled for too long: repeat it if it is still needed", kv.ErrLocked)
	errSwapPending = reword.As("another restore of the table is just finishing: try again", kv.ErrLocked)
)

// staging is the row of a staging. The zero value stands for none.
type staging struct {
	record

	// ends is when the lease expires.
	ends shard.Time
	// isComplete says that all rows are written. After a recovery, the meta group may have the decision to
	// swap while the data group lacks some of them.
	isComplete bool
	// isFreezing says that the restore has frozen the shards of the empty table that it fills.
	isFreezing bool
}

func (st *staging) code(c *codec.Coder) {
	st.record.code(c)
	codec.Number(c, &st.ends)
	c.Flags(&st.isComplete, &st.isFreezing)
}

func loadStaging(from getter, name string) (st staging, err error) {
	_, err = load(from, stagings.Key(name), st.code)
	return st, err
}

// reload returns the current row of a staging, or errStagingLost.
func (st *staging) reload(from getter) (staging, error) {
	current, err := loadStaging(from, st.name)
	if err == nil && current.number != st.number {
		err = errStagingLost
	}
	return current, err
}

func stagingsIn(view *shard.View) (all []staging, unreadable error) {
	err := scanTable(view, stagings, func(e shard.Entry) bool {
		var st staging
		unreadable = decode(e, st.code)
		all = append(all, st)
		return unreadable == nil
	})
	return all, cmp.Or(err, unreadable)
}

// stage creates the staging for a table of a backup. After an error, st has a number if the staging
// may exist.
func (s *Store) stage(ctx context.Context, st *staging, t archive.Table, mode kv.RestoreMode) error {
	if _, err := s.settle(ctx, t.Name); err != nil {
		return err
	}
	_, err := s.unqueued(strong.TxOptions{})(ctx, func(tx *strong.Tx) error {
		existing, err := s.findExisting(tx, t.Name)
		if err := cmp.Or(err, refuseCeded(tx), s.discardStaging(ctx, tx, t.Name)); err != nil {
			return err
		}
		if st.record, err = restoredRecord(existing, t, mode); err != nil {
			return err
		}
		st.number, err = newHiddenTables(tx, 1+len(st.indexes))
		for i := range st.indexes {
			st.indexes[i].table, st.indexes[i].isReady = st.number+1+shard.Table(i), true
		}
		return cmp.Or(err, s.saveStaging(tx, *st))
	})
	if err != nil && !errors.Is(err, kv.ErrOutcomeUnknown) {
		st.number = 0 // another restore may get it
	}
	if err != nil || !st.hasShards() {
		return err
	}
	attached, err := s.awaitShards(ctx)
	if err != nil {
		return err
	}
	if st.shardsID, err = attached.cluster.CreateSuccessor(ctx, st.asSharded().Definition); err != nil {
		return err
	}
	return s.renew(ctx, *st, func(stored *staging) { stored.shardsID = st.shardsID })
}

// saveStaging writes a staging's row with a new lease.
func (s *Store) saveStaging(tx *strong.Tx, st staging) error {
	if st.ends = s.clock.shardTime() + shard.Time(stagingLease); st.isFreezing {
		st.ends = s.clock.shardTime() + shard.Time(freezeLease)
	}
	return tx.Put(stagings.Key(st.name), codec.Encode(st.code))
}

// renew extends the lease of a staging, and applies a change to it unless that is nil.
func (s *Store) renew(ctx context.Context, st staging, change func(*staging)) error {
	_, err := s.unqueued(strong.TxOptions{})(ctx, func(tx *strong.Tx) error {
		current, err := st.reload(tx)
		if err != nil {
			return err
		}
		if change != nil {
			change(&current)
		}
		return s.saveStaging(tx, current)
	})
	return err
}

// redirect makes a transaction write to an unsharded staging instead of its table, without index rows.
func (st *staging) redirect(tx *Tx) error {
	_, err := st.reload(tx.raw)
	into := st.record
	into.indexes = nil
	tx.tables = []record{into}
	return err
}

// indexer returns the step that writes the index rows of items that have been written. They need
// transactions of their own, because the largest value leaves no room for its rows.
func (st *staging) indexer(s *Store) batchStep {
	return func(ctx context.Context, items []kv.KV) (n int, err error) {
		_, err = s.transact(ctx, strong.TxOptions{}, request{"transact"}, func(tx *Tx, _ *outcome) error {
			_, err := st.reload(tx.raw)
			for n = 0; err == nil && n < len(items) && tx.hasRoom(st.record); n++ {
				err = tx.indexStaged(st.record, items[n].Key)
			}
			return err
		})
		return n, err
	}
}

// indexStaged writes all index rows of a key. Like a build, it does not depend on the key's expiry.
func (tx *Tx) indexStaged(t record, key string) error {
	view, err := tx.raw.View()
	if err != nil {
		return err
	}
	e, err := view.Get(t.rows().Key(key))
	if err != nil || e.Version == 0 {
		return err
	}
	rows := t.indexRows(e)
	if err := checkIndexRows(key, rows); err != nil {
		return err
	}
	writes, err := tx.claimRows(t, key, rows, expiry{ends: e.Ends})
	for i := 0; err == nil && i < len(writes); i++ {
		err = tx.raw.Write(writes[i])
	}
	return err
}

// discard gives up a staging, unless it is gone. If its row is given with a lease, that must not have
// been renewed either.
func (s *Store) discard(ctx context.Context, st staging) error {
	_, err := s.data.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		current, err := st.reload(tx)
		if err != nil || st.ends != 0 && current.ends != st.ends {
			return err
		}
		return s.discardStaging(ctx, tx, st.name)
	})
	if errors.Is(err, errStagingLost) || errors.Is(err, errSwapPending) {
		return nil
	}
	return err
}

// discardStaging gives up a name's staging, if it has one. Tidy then deletes its rows, and its shards
// retire by themselves.
//
// It refuses once the swap is decided, because the old shards may have been dropped. A publisher renews
// the staging before it drops them. So either this transaction conflicts with that renewal, or the
// renewal fails, or the decision is older than the view of the meta group below.
func (s *Store) discardStaging(ctx context.Context, tx *strong.Tx, name string) error {
	st, err := loadStaging(tx, name)
	if err != nil || st.number == 0 {
		return err
	}
	meta, _, err := s.meta.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer meta.Close()
	var r record
	switch _, err := load(meta, decided.Key(name), r.code); {
	case err != nil:
		return err
	case r.movedTo == st.number:
		return errSwapPending
	}
	return cmp.Or(abandon(tx, st.storage()...), tx.Delete(stagings.Key(name)))
}

// discardExpired discards the stagings whose restores have died.
func (s *Store) discardExpired(ctx context.Context, data *shard.View) error {
	all, err := stagingsIn(data)
	for i := 0; err == nil && i < len(all); i++ {
		if all[i].ends < s.clock.shardTime() {
			err = s.discard(ctx, all[i])
		}
	}
	return err
}

// hasLeftStaging reports whether the staging of some shards was swapped in or discarded. A view from
// before its creation does not have it either, but has not assigned its number yet.
func hasLeftStaging(main *shard.View, d sharding.Definition) bool {
	counter, err := loadHiddenCounter(main)
	st, unreadable := loadStaging(main, d.Name)
	return err == nil && unreadable == nil && counter.last >= d.Number && st.number != d.Number
}
