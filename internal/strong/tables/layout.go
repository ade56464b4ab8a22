package tables

// Layouts.
//
// A table's layout says where its rows are, which indexes it has, and whether it is being
// transformed. It is part of the published record, which every write reads. A writer that has
// missed a change of the layout therefore conflicts, and runs again.
//
// Unlike the rest of the record, the layout changes in the data group alone, so that one
// transaction can change it together with rows. The meta group's records have none, except that
// the decision of a restore names its staging in movedTo (restore_swap.go).
//
// Index rows, and rows from transforms and restores, are in hidden tables, which have no name.
// A hidden table that a layout gives up is listed in droppedTables by the same transaction, and
// Tidy deletes its rows. Its number is never reused.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// layout is the part of a record that only the data group has. Copies of a record share its slice,
// which must therefore be replaced and never modified.
type layout struct {
	// movedTo is the hidden table with the table's rows, or 0 if they are under its own number.
	movedTo shard.Table
	indexes []index
	// transform is the hidden table that a running transform writes, or 0.
	transform shard.Table
	// shardsID is the ID by which the shards of a sharded table know it. It is stored with the policy.
	shardsID uint64
	// restoredAt is the version at which a restore has swapped the rows in, or 0. They were written
	// earlier, while clients still changed their predecessors, so they report this version instead.
	restoredAt shard.Version
}

func (l *layout) isZero() bool { return l.movedTo == 0 && len(l.indexes) == 0 && l.transform == 0 }

func (l *layout) code(c *codec.Coder) {
	codec.Number(c, &l.movedTo)
	codec.List(c, &l.indexes, (*index).code)
	codec.Number(c, &l.transform)
}

// index is the definition of an index.
type index struct {
	kv.Index
	path jsonindex.Path
	// table is the hidden table with its rows.
	table   shard.Table
	isReady bool
}

func (x *index) code(c *codec.Coder) {
	codec.Bytes(c, &x.Field)
	codec.Number(c, &x.table)
	c.Flags(&x.Unique, &x.isReady, &x.Each)
	if c.Reads() {
		x.path = jsonindex.PathOf(x.Field)
	}
}

// rows returns the number under which the table's keys are stored.
func (r *record) rows() shard.Table { return cmp.Or(r.movedTo, r.number) }

// findIndex returns the position of a field's index, or -1.
func (l *layout) findIndex(field string) int {
	return slices.IndexFunc(l.indexes, func(x index) bool { return x.Field == field })
}

// storage lists the tables that hold the keys and the indexes.
func (r *record) storage() []shard.Table {
	all := []shard.Table{r.rows()}
	for _, x := range r.indexes {
		all = append(all, x.table)
	}
	return all
}

// transformed returns the record as it will be after the running transform. The hidden tables of
// its indexes follow that of its keys.
func (r *record) transformed() record {
	next := *r
	next.layout = layout{movedTo: r.transform, indexes: slices.Clone(r.indexes)}
	for i := range next.indexes {
		next.indexes[i].table = r.transform + 1 + shard.Table(i)
	}
	return next
}

// newHiddenTables returns the first of n consecutive, unused numbers.
func newHiddenTables(tx *strong.Tx, n int) (shard.Table, error) {
	counter, err := loadHiddenCounter(tx)
	if err != nil {
		return 0, err
	}
	first := counter.last + 1
	counter.last += shard.Table(n)
	return first, tx.Put(counters.Key("hidden"), codec.Encode(counter.code))
}

// hiddenCounter has the number of the last hidden table.
type hiddenCounter struct{ last shard.Table }

func loadHiddenCounter(from getter) (hiddenCounter, error) {
	counter := hiddenCounter{shard.FirstHidden}
	_, err := load(from, counters.Key("hidden"), counter.code)
	return counter, err
}

func (h *hiddenCounter) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &h.last)
}

// abandon hands tables over to Tidy. The transaction must also make sure that nothing is written to
// them afterwards.
func abandon(tx *strong.Tx, tables ...shard.Table) (err error) {
	for _, number := range tables {
		err = cmp.Or(err, tx.Put(droppedKey(number), codec.Encode((&record{number: number}).code)))
	}
	return err
}

// abandonTable gives up everything that belongs to a table that is being dropped.
func abandonTable(tx *strong.Tx, t record) error {
	err := abandon(tx, t.storage()...)
	if t.transform != 0 {
		next := t.transformed()
		err = cmp.Or(err, abandon(tx, next.storage()...))
	}
	return cmp.Or(err, forgetJobs(tx, t))
}

func (r *record) save(tx *strong.Tx) error {
	return tx.Put(published.Key(r.name), codec.Encode(r.code))
}

// changeLayout runs a transaction that changes a table's layout, and returns the job that it has
// started or stopped. Repeated with its idempotency key, it returns the same job.
func (s *Store) changeLayout(ctx context.Context, table string, req request, change func(*strong.Tx, record) (job, error)) (kv.Job, error) {
	out, err := s.transact(ctx, strong.TxOptions{}, append(req, table), func(tx *Tx, out *outcome) error {
		t, err := tx.table(table)
		if err != nil {
			return err
		}
		if t.hasTypedValues() {
			return errRedisLayout
		}
		j, err := change(tx.raw, t)
		out.rows = []row{{Value: codec.Encode(j.code)}}
		return err
	})
	if _, isSharded := errors.AsType[*shardedError](err); isSharded {
		err = errShardedIndex
	}
	if err != nil {
		return kv.Job{}, err
	}
	var j job
	err = decode(out.rows[0].Entry, j.code)
	return j.Job, err
}
