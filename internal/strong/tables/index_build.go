package tables

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// buildStep adds the index rows of the next keys, or marks the index as ready if there are none.
//
// The step depends on the range of keys that it has read. Otherwise it could add a row for a value
// that was overwritten meanwhile, which nobody would remove. It does not depend on their expiry,
// which in a table of short-lived keys would make every step conflict. The rows expire with their
// keys in any case.
func (tx *Tx) buildStep(t record, j *job) error {
	view, err := tx.raw.DependOn(shard.Span{})
	if err != nil {
		return err
	}
	rest, err := tx.unbuiltKeys(view, t, j)
	if err != nil {
		return err
	}
	entries, err := nextEntries(view, rest)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !tx.hasRoom(t) {
			break
		}
		if err := tx.buildRows(view, t, j.Field, e); err != nil {
			return err
		}
		j.advance(e.Key)
	}
	if len(entries) == 0 {
		t.indexes = slices.Clone(t.indexes)
		t.indexes[t.findIndex(j.Field)].isReady = true
		return cmp.Or(t.save(tx.raw), j.finish(tx.raw, t, nil))
	}
	_, err = tx.raw.DependOn(shard.Span{From: rest.From, To: j.rest(t).From})
	return cmp.Or(err, j.save(tx.raw))
}

// unbuiltKeys returns the keys that a build has yet to read. They end with the key that was the
// table's last at the first step, which that step stores. Any key beyond it gets its rows from its
// writer, and a build that followed those keys would not finish while clients keep appending.
func (tx *Tx) unbuiltKeys(view *shard.View, t record, j *job) (shard.Span, error) {
	rest := j.rest(t)
	stored, err := getOrAbsent(tx.raw, rowFor(jobArgs, j.fills()))
	last := string(stored.Value)
	if err == nil && last == "" {
		err = view.Scan(rest, store.Descending, func(e shard.Entry) bool {
			last = e.Key.Name()
			return false
		})
		err = cmp.Or(err, tx.raw.Put(stored.Key, []byte(last)))
	}
	rest.To = max(rest.From, t.rows().Key(last).Next())
	return rest, err
}

// buildRows writes the rows of one entry in the index of a field.
func (tx *Tx) buildRows(view *shard.View, t record, field string, e shard.Entry) error {
	key, rows := e.Key.Name(), t.indexRows(e)
	if err := checkIndexRows(key, rows); err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(row indexRow) bool { return row.index.Field != field || isClaimedBy(view, row, key) })
	writes, err := tx.claimRows(t, key, rows, expiry{ends: e.Ends})
	for i := 0; err == nil && i < len(writes); i++ {
		err = tx.raw.Write(writes[i])
	}
	return err
}

// isClaimedBy reports whether a writer has already given a row of a unique index to a key. Claiming
// it again would make the step depend on its expiry.
func isClaimedBy(view *shard.View, row indexRow, key string) bool {
	if !row.isShared {
		return false
	}
	hit, _ := view.Get(row.key) // after an error the caller claims the row, which reads it again
	return string(hit.Value) == key
}

// nextEntries returns the entries of a span that one step of a job processes. Only the first may
// take them over stepBytes.
func nextEntries(view *shard.View, rest shard.Span) (entries []shard.Entry, err error) {
	bytes := 0
	err = view.Scan(rest, store.Ascending, func(e shard.Entry) bool {
		if bytes += len(e.Value); len(entries) > 0 && bytes > stepBytes {
			return false
		}
		entries = append(entries, e)
		return len(entries) < stepKeys
	})
	return entries, err
}
