package tables

// Restores.
//
// A restore of a table succeeds whole or leaves the table as it was:
//
//  1. The caller checks the backup against the existing tables (restore_check.go), and against the
//     free space (restore_room.go).
//  2. The restore fills a staging: hidden tables or shards, which clients cannot reach
//     (restore_staging.go).
//  3. One transaction swaps the staging in (restore_swap.go).
//
// There are three exceptions. A merge into an existing table writes into that, and only adds. A table
// that fits only in the space of its predecessor drops that before step 2. And while a member does not
// understand stagings, every restore writes into the table itself.
//
// The rows were admitted once, so the limits on the requests of clients do not apply to them.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// overloadTimeout is how long a restore waits for a node that other clients keep busy, or for the
	// space of dropped tables.
	overloadTimeout = time.Minute
	// droppedTimeout replaces it once the table has been dropped. It outlasts the entries of the Raft log.
	droppedTimeout = 3 * time.Minute
)

// Restore writes the selected strong tables of a backup, one after another. The caller must have
// verified the backup. New tables get the storage from the options. kv.RestoreReplace drops a table first
// for lack of room only if the reader can seek.
//
// The result has the tables that were changed. After an error the others are as they were, except that
// with kv.ErrOutcomeUnknown the table that it names may have been restored.
func (s *Store) Restore(ctx context.Context, from io.Reader, o kv.RestoreOptions) ([]kv.RestoredTable, error) {
	return s.RestoreWithin(ctx, from, o, nil)
}

// RestoreWithin is like Restore, but also considers the room of other members. It is for internal use.
func (s *Store) RestoreWithin(ctx context.Context, from io.Reader, o kv.RestoreOptions, peers []restoring.Room) ([]kv.RestoredTable, error) {
	r := restorer{store: s, options: o}
	if err := r.prepare(ctx, from, peers); err != nil {
		return nil, err
	}
	for record, err := range archive.Read(from) {
		if err == nil {
			err = r.take(ctx, record)
		}
		if err != nil {
			return r.fail(ctx, err)
		}
	}
	if err := r.finishTable(ctx); err != nil {
		return r.fail(ctx, err)
	}
	return r.done, nil
}

// restorer is the state of one restore.
type restorer struct {
	store    *Store
	options  kv.RestoreOptions
	head     archive.Head
	plan     roomPlan
	canStage bool
	// expectsRoom says that the space of some dropped table is about to come back.
	expectsRoom bool
	done        []kv.RestoredTable
	// current is the selected table whose rows are being read, or nil.
	current *tableRestore
}

// tableRestore is the restore of one table.
type tableRestore struct {
	archive.Table

	count kv.RestoredTable
	// Unless isStaged is set, the rows go into the table itself. renewed is when the lease began.
	isStaged bool
	staging  staging
	renewed  time.Duration
	// isTouched says that the table may have changed before the swap, and isSwapping that the swap has begun.
	isTouched, isSwapping bool
	batch                 []kv.KV
	bytes                 int
}

// prepare decides how the tables are restored. It leaves the reader where it was.
func (r *restorer) prepare(ctx context.Context, from io.Reader, peers []restoring.Room) (err error) {
	s := r.store
	unraised := awaitRaise(ctx, "staged restores", (*shard.View).AllowsStagedRestores, s.meta, s.data)
	if r.canStage = unraised == nil; !r.canStage && !errors.Is(unraised, kv.ErrOldMembers) && !errors.Is(unraised, kv.ErrNotReady) {
		return unraised
	}
	view, _, err := s.data.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	dropped, staged, err := garbageIn(view)
	garbage, unreadable := s.rawBytes(view, append(dropped, staged...))
	if err = cmp.Or(err, unreadable); view.AllowsStagedRestores() { // a passing fault is no reason to write in place
		err = cmp.Or(err, unraised)
	}
	view.Close()
	r.expectsRoom = garbage > 0
	file, canSeek := from.(io.ReadSeeker)
	if err != nil || !canSeek || r.options.Mode != kv.RestoreReplace {
		return err
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	if r.plan, err = s.planRestore(ctx, file, backupCheck{options: r.options}, peers); err != nil {
		return err
	}
	if r.plan.doubt != nil && !r.canStage {
		return r.plan.doubt
	}
	_, err = file.Seek(start, io.SeekStart)
	return err
}

func (r *restorer) take(ctx context.Context, record archive.Record) error {
	switch {
	case record.Head != nil:
		r.head = *record.Head
	case record.Consistent != nil:
		if err := r.finishTable(ctx); err != nil || !r.options.Wants(record.Consistent.Name) {
			return err
		}
		r.current = &tableRestore{Table: *record.Consistent, count: kv.RestoredTable{Name: record.Consistent.Name}}
		return r.begin(ctx)
	case record.Row != nil && r.current != nil:
		return r.add(ctx, itemOf(record.Row))
	}
	return nil
}

func itemOf(row *archive.Entry) kv.KV {
	v := row.Versions[0]
	return kv.KV{Key: string(row.Key), Value: v.Value, Expires: v.End(), Persistent: v.Expires == 0}
}

func hasExpired(item kv.KV) bool { return !item.Persistent && time.Until(item.Expires) < kv.MinTTL }

// begin creates the staging of the current table, or else the table itself unless it exists.
func (r *restorer) begin(ctx context.Context) (err error) {
	s, t := r.store, r.current
	t.Options.Storage = r.options.Storage
	if err := r.keepPresentIndexes(ctx); err != nil {
		return err
	}
	if err := s.checkLevelOf(ctx, t.Table); err != nil {
		return err
	}
	if err := s.continueVersions(ctx, r.head, t.Name); err != nil {
		return err
	}
	if r.options.Mode == kv.RestoreReplace && (!r.canStage || slices.Contains(r.plan.dropFirst, t.Name)) {
		err := s.DropTable(ctx, t.Name)
		if t.count.DroppedFirst = err == nil || errors.Is(err, kv.ErrOutcomeUnknown); err != nil && !errors.Is(err, kv.ErrNoTable) {
			return fmt.Errorf("drop it: %w", err)
		}
	}
	if t.isStaged, err = r.stages(ctx, t.Name); err != nil {
		return err
	}
	if t.isStaged {
		t.renewed = s.clock.Now()
		return s.stage(ctx, &t.staging, t.Table, r.options.Mode)
	}
	t.isTouched = true
	if err := s.CreateTable(ctx, t.Name, t.Options); !errors.Is(err, kv.ErrTableExists) {
		return err
	}
	return nil
}

// keepPresentIndexes applies keepIndexes to the current table, if that replaces another.
func (r *restorer) keepPresentIndexes(ctx context.Context) error {
	if r.options.Mode != kv.RestoreReplace {
		return nil
	}
	view, _, err := r.store.data.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	replaced, err := r.store.findExisting(view, r.current.Name)
	if err == nil {
		r.current.Table, err = keepIndexes(r.current.Table, replaced)
	}
	return err
}

// stages reports whether a table is restored through a staging.
func (r *restorer) stages(ctx context.Context, table string) (bool, error) {
	if !r.canStage || r.options.Mode != kv.RestoreMerge {
		return r.canStage, nil
	}
	existing, err := r.store.settle(ctx, table)
	return !existing.isLive, err
}

// checkLevelOf returns an error unless the cluster can have a table of a backup.
func (s *Store) checkLevelOf(ctx context.Context, t archive.Table) error {
	if err := CheckArchived(t.Name, t.Options); err != nil {
		return err
	}
	for _, x := range t.AllIndexes() {
		if err := s.checkIndexLevel(ctx, x); err != nil {
			return err
		}
	}
	return s.checkLevel(ctx, t.Options)
}

// add appends an item to the batch, after flushing that if it would be too large. An oversized
// value thus gets a transaction of its own.
func (r *restorer) add(ctx context.Context, item kv.KV) (err error) {
	t, size := r.current, len(item.Key)+len(item.Value)
	if len(t.batch) == backend.RestoreKeys || t.bytes+size > backend.RestoreBytes {
		err = r.flush(ctx)
	}
	t.batch, t.bytes = append(t.batch, item), t.bytes+size
	return err
}

// finishTable writes the last batch of the current table, if there is one, and completes the table.
func (r *restorer) finishTable(ctx context.Context) error {
	t := r.current
	if t == nil {
		return nil
	}
	err := r.flush(ctx)
	if t.isSwapping = err == nil && t.isStaged; t.isSwapping {
		err = r.store.swap(ctx, t.staging, r.options.Mode)
	} else if err == nil {
		err = r.buildIndexes(ctx)
	}
	if err == nil {
		r.done, r.current = append(r.done, t.count), nil
		r.expectsRoom = r.expectsRoom || r.options.Mode == kv.RestoreReplace
	}
	return err
}

// buildIndexes adds the backup's indexes to a table that was written in place, and waits for them.
func (r *restorer) buildIndexes(ctx context.Context) error {
	for _, x := range r.current.AllIndexes() {
		j, err := r.store.AddIndex(ctx, r.current.Name, x)
		if (errors.Is(err, kv.ErrIndexExists) || errors.Is(err, errShardedIndex)) && r.options.Mode == kv.RestoreMerge {
			continue // the table keeps its own definition, as it keeps its options
		}
		if err == nil {
			err = r.store.awaitJob(ctx, j)
		}
		if err != nil {
			return fmt.Errorf("build the index on %q: %w", x.Field, err)
		}
	}
	return nil
}

// fail gives up the current table, and returns the results of Restore.
func (r *restorer) fail(ctx context.Context, err error) ([]kv.RestoredTable, error) {
	t := r.current
	if t == nil {
		return r.done, err
	}
	if t.staging.number != 0 {
		_ = r.store.discard(context.WithoutCancel(ctx), t.staging) // otherwise Tidy does it
	}
	switch {
	case t.isTouched:
		r.done = append(r.done, t.count)
	case t.count.DroppedFirst:
		r.done = append(r.done, kv.RestoredTable{Name: t.Name, DroppedFirst: true})
	case errors.Is(err, kv.ErrOutcomeUnknown) && !t.isSwapping: // only the staging is in doubt
		err = reword.As("a write to the hidden table was not confirmed: see 'kvnode cluster health'", kv.ErrNoQuorum)
	}
	if err = fmt.Errorf("table %s: %w", t.Name, err); t.isTouched || t.count.DroppedFirst {
		err = &restoring.IncompleteError{Table: t.Name, Err: err}
	}
	return r.done, err
}

// flush writes the batch. That takes several transactions if the table has shards or indexes.
func (r *restorer) flush(ctx context.Context) error {
	t := r.current
	r.store.memory.Force(int64(writeCopies * t.bytes))
	defer r.store.memory.Release(int64(writeCopies * t.bytes))
	err := r.inSteps(ctx, r.writeRows)
	if err == nil && len(t.staging.indexes) > 0 {
		err = r.inSteps(ctx, t.staging.indexer(r.store))
	}
	t.batch, t.bytes = nil, 0
	return err
}

// batchStep processes as many items as one transaction can, and returns their number.
type batchStep func(context.Context, []kv.KV) (int, error)

// inSteps takes the whole batch through a step, and keeps the lease of the staging meanwhile.
func (r *restorer) inSteps(ctx context.Context, step batchStep) error {
	s, t := r.store, r.current
	for rest, progressed := t.batch, s.clock.Now(); len(rest) > 0; {
		if t.isStaged && s.clock.Now()-t.renewed >= renewInterval {
			if err := s.renew(ctx, t.staging, nil); err != nil {
				return err
			}
			t.renewed = s.clock.Now()
		}
		switch n, err := step(ctx, rest); {
		case err == nil:
			rest, progressed = rest[n:], s.clock.Now()
		case s.clock.Now()-progressed >= r.timeoutAfter(err) || !pause(ctx, s.data):
			return err
		}
	}
	return nil
}

// timeoutAfter returns for how long a step that fails with err is repeated.
func (r *restorer) timeoutAfter(err error) time.Duration {
	isFull := errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrMemoryFull)
	switch {
	case isFull && r.current.count.DroppedFirst:
		return droppedTimeout
	case isFull && r.expectsRoom, !isFull && errors.Is(err, kv.ErrOverloaded):
		return overloadTimeout
	}
	return 0
}

// writeRows is the step that writes keys and values.
func (r *restorer) writeRows(ctx context.Context, items []kv.KV) (n int, err error) {
	t := r.current
	switch {
	case !t.isStaged:
		return atKey(ctx, r.store, t.Name, items[0].Key, func(s *Store) (int, error) { return t.write(ctx, s, items) })
	case !t.staging.hasShards():
		return t.write(ctx, r.store, items)
	}
	staged, err := r.store.shardedTable(ctx, t.staging.record)
	if err != nil {
		return 0, err
	}
	err = staged.at(ctx, sharding.Position{Key: items[0].Key}, func(sc *scope) (err error) {
		n, err = t.write(ctx, &sc.store, items)
		return err
	})
	if errors.Is(err, sharding.ErrDropped) {
		err = errStagingLost
	}
	return n, err
}

// write is writeRows at the shard that serves the first item.
func (t *tableRestore) write(ctx context.Context, s *Store, items []kv.KV) (n int, err error) {
	var count kv.RestoredTable
	_, err = s.transact(ctx, strong.TxOptions{}, request{"transact"}, func(tx *Tx, _ *outcome) error {
		tx.memory.limit = nil // flush has counted the memory
		if t.isStaged && s.scope == nil {
			if err := t.staging.redirect(tx); err != nil {
				return err
			}
		}
		into, err := tx.table(t.Name)
		err = cmp.Or(err, into.checkSameRows(t.Options))
		for count, n = t.count, 0; err == nil && n < len(items) && tx.hasRoom(into) && into.keys.Has(items[n].Key); n++ {
			err = tx.restore(into, items[n], &count)
		}
		return err
	})
	if err == nil {
		t.count = count
	}
	return n, err
}

// restore writes an item whose value is a whole row, unless its key exists.
func (tx *Tx) restore(t record, item kv.KV, count *kv.RestoredTable) error {
	switch existing, err := tx.get(t.name, item.Key); {
	case err != nil:
		return err
	case hasExpired(item):
		count.Expired++
	case !existing.exists:
		count.Written++
		ttl := kv.Forever
		if !item.Persistent {
			ttl = min(max(time.Until(item.Expires), kv.MinTTL), kv.MaxTTL)
		}
		if t.hasManyValues() { // the file's row might not be well-formed
			item.Values = slices.Collect(t.values(item.Value))
			item.Value = bag.Add(nil, valuesOf(item)...)
		}
		return tx.set(t.name, item.Key, item.Value, &ttl)
	case bytes.Equal(existing.Value, item.Value):
		count.Equal++
	default:
		count.Kept++
	}
	return nil
}
