package tables

// Indexes.
//
// An index is a hidden table (see layout.go). It has one row for each key whose value has the field,
// or in a bag one for each distinct value of the field. With kv.Index.Each, the elements of an array
// are values of the field. The row's value is the key, and its name is the field's term (see package
// jsonindex) followed by the key. The transaction that writes a key also writes its index rows
// (index_write.go), so certification, locks and reading one's own writes need to know nothing about
// indexes.
//
// In a unique index, the name of a row is the term alone, unless that is null. A writer reads the
// row before it claims it, so two writers of one value conflict, and the second then finds the
// first one's key.
//
// An index row expires one nanosecond after its key. Expiry knows nothing of indexes, and a row
// that went first would hide a live key. A row can thus briefly outlive its key, so readers and
// writers check each row that they find against its key (index_read.go).
//
// Writers maintain an index from the moment it is defined. A job then adds the rows of the existing
// keys (index_build.go), and marks the index as ready.
//
// Invariant: in every view, each live key has all its rows in every ready index.

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Indexer = (*Store)(nil)

// AddIndex implements kv.Indexer. Some node must call [Store.StepJobs] for the index to be built.
func (s *Store) AddIndex(ctx context.Context, table string, wanted kv.Index) (kv.Job, error) {
	if err := jsonindex.CheckField(wanted.Field); err != nil {
		return kv.Job{}, err
	}
	if err := s.checkIndexLevel(ctx, wanted); err != nil {
		return kv.Job{}, err
	}
	return s.changeLayout(ctx, table, request{"add index", wanted}, func(tx *strong.Tx, t record) (job, error) {
		switch i := t.findIndex(wanted.Field); {
		case i >= 0:
			return existingBuild(t, t.indexes[i], wanted)
		case t.transform != 0:
			return job{}, errBusy(t)
		case len(t.indexes) == kv.MaxIndexes:
			return job{}, jsonindex.ErrTooManyIndexes
		}
		number, err := newHiddenTables(tx, 1)
		t.indexes = append(slices.Clip(t.indexes), index{Index: wanted, table: number})
		j := newJob(t, number, kv.Job{Kind: kv.IndexJob, Field: wanted.Field})
		return j, cmp.Or(err, t.save(tx), j.save(tx))
	})
}

// checkIndexLevel returns kv.ErrOldMembers if a replica might not understand an index.
func (s *Store) checkIndexLevel(ctx context.Context, x kv.Index) error {
	if x.Each {
		return awaitRaise(ctx, "an index with --each", (*shard.View).AllowsEachIndexes, s.data)
	}
	return awaitRaise(ctx, "indexes", (*shard.View).AllowsHiddenTables, s.data)
}

// existingBuild is the answer to AddIndex for a field that has an index.
func existingBuild(t record, x index, wanted kv.Index) (job, error) {
	if x.Index != wanted {
		return job{}, jsonindex.OtherIndex(x.Index, wanted)
	}
	j := newJob(t, x.table, kv.Job{Kind: kv.IndexJob, Field: x.Field, Existed: true})
	if x.isReady {
		j.State = kv.JobDone
	}
	return j, nil
}

// DropIndex implements kv.Indexer.
func (s *Store) DropIndex(ctx context.Context, table, field string) error {
	_, err := s.changeLayout(ctx, table, request{"drop index", []byte(field)}, func(tx *strong.Tx, t record) (job, error) {
		switch i := t.findIndex(field); {
		case i < 0:
			return job{}, jsonindex.NoIndex(field)
		case t.transform != 0:
			return job{}, errBusy(t)
		case t.indexes[i].isReady:
			return job{}, removeIndex(tx, t, field)
		default:
			return failJob(tx, t, t.indexes[i].table, fmt.Errorf("%w: the index was dropped before it was built", kv.ErrCancelled))
		}
	})
	return err
}

func removeIndex(tx *strong.Tx, t record, field string) error {
	i := t.findIndex(field)
	err := abandon(tx, t.indexes[i].table)
	t.indexes = slices.Concat(t.indexes[:i], t.indexes[i+1:])
	return cmp.Or(err, t.save(tx))
}

// indexInfos describes the indexes of a table.
func (r *record) indexInfos(view *shard.View) (all []kv.IndexInfo, _ error) {
	for _, x := range r.indexes {
		size, err := view.Size(x.table)
		if err != nil {
			return nil, err
		}
		all = append(all, kv.IndexInfo{Index: x.Index, Ready: x.isReady, Rows: int(size.Keys), Bytes: size.Bytes})
	}
	return all, nil
}

// indexRow identifies a row that a key has, or should have, in an index.
type indexRow struct {
	key   shard.Key
	index *index
	// isShared says that any key with the same value of the field would have this same row.
	isShared bool
}

func compareRows(a, b indexRow) int { return cmp.Compare(a.key, b.key) }

// rowsOf returns the distinct rows for one value of a key, up to the first above kv.MaxIndexRows.
func (x *index) rowsOf(key string, value []byte) (rows []indexRow) {
	terms, _ := x.path.Terms(value, x.Each, kv.MaxIndexRows+1)
	for _, term := range terms {
		if x.Unique && term != jsonindex.Null {
			rows = append(rows, indexRow{key: x.table.Key(string(term)), index: x, isShared: true})
		} else {
			rows = append(rows, indexRow{key: x.table.Key(string(term) + key), index: x})
		}
	}
	return rows
}

// indexRows returns the rows of a stored entry in all indexes, sorted and distinct.
func (r *record) indexRows(e shard.Entry) (rows []indexRow) {
	for i := range r.indexes {
		rows = append(rows, r.rowsIn(&r.indexes[i], e)...)
	}
	slices.SortFunc(rows, compareRows)
	return rows
}

// rowsIn returns the distinct rows of a stored entry in one index. To bound its memory, it stops at
// the first row above kv.MaxIndexRows. No caller needs the rest, because neither a write nor a build
// stores any row of such an entry in that index.
func (r *record) rowsIn(x *index, e shard.Entry) (rows []indexRow) {
	for value := range r.values(e.Value) {
		for _, row := range x.rowsOf(e.Key.Name(), value) {
			if i, isKnown := slices.BinarySearchFunc(rows, row, compareRows); !isKnown {
				rows = slices.Insert(rows, i, row)
			}
			if len(rows) > kv.MaxIndexRows {
				return rows
			}
		}
	}
	return rows
}

// follow reads the key that an index row points to. It returns false if the row is stale. Of a bag
// it returns only the values that the row stands for.
func (r *record) follow(from getter, x *index, hit shard.Entry) (e shard.Entry, isCurrent bool, err error) {
	key := string(hit.Value)
	if e, err = getOrAbsent(from, r.rows().Key(key)); err != nil {
		return e, false, err
	}
	e.Value, isCurrent = r.narrow(e.Value, func(value []byte) bool {
		return slices.ContainsFunc(x.rowsOf(key, value), func(row indexRow) bool { return row.key == hit.Key })
	})
	return e, isCurrent, nil
}
