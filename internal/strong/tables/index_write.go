package tables

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// maxIndexedBatchBytes is the size of the writes at which a bulk operation on a table with indexes
// commits. The next key's index rows are then certain to fit into the transaction.
const maxIndexedBatchBytes = 1 << 20

// expiry is when a key expires: a time after the commit, at a point in time, or never if both are 0.
type expiry struct {
	ttl  time.Duration
	ends shard.Time
}

// indexWrite returns the write of an index row for a key with this expiry.
func (e expiry) indexWrite(row indexRow, key string) shard.Write {
	w := shard.Write{Key: row.key, Value: []byte(key)}
	switch {
	case e.ttl != 0:
		w.TTL = e.ttl + 1
	case e.ends != 0:
		w.Ends = e.ends + 1
	}
	return w
}

// writeIndexed writes or deletes a key together with its index rows. If it is refused, it writes
// nothing.
func (tx *Tx) writeIndexed(t record, w shard.Write) error {
	if err := w.Validate(); err != nil {
		return err
	}
	writes, err := tx.indexWrites(t, w)
	if err != nil {
		return err
	}
	for _, w := range append(writes, w) {
		if err := tx.raw.Write(w); err != nil {
			return err
		}
	}
	return nil
}

// indexWrites returns the changes to index rows that a write needs.
func (tx *Tx) indexWrites(t record, w shard.Write) ([]shard.Write, error) {
	old, err := getOrAbsent(tx.raw, w.Key)
	if err != nil {
		return nil, err
	}
	var was expiry
	if was.ttl, was.ends, err = tx.raw.Expiry(w.Key); err != nil {
		return nil, err
	}
	next := expiry{w.TTL, w.Ends}
	if w.TTL == shard.KeepTTL {
		next = was
	}
	key, before, after := w.Key.Name(), t.indexRows(old), t.indexRows(shard.Entry{Key: w.Key, Value: w.Value})
	if err := checkIndexRows(key, after); err != nil {
		return nil, err
	}
	deletes, err := tx.releaseRows(key, without(before, after))
	if err != nil {
		return nil, err
	}
	if next == was {
		after = without(after, before)
	}
	puts, err := tx.claimRows(t, key, after, next)
	return append(deletes, puts...), err
}

func checkIndexRows(key string, rows []indexRow) error {
	if len(rows) <= kv.MaxIndexRows {
		return nil
	}
	return reword.As(
		fmt.Sprintf("key %.64q would have more than %d index rows: spread its values over several keys", key, kv.MaxIndexRows),
		kv.ErrTxnTooLarge,
	)
}

// without returns the rows that are not among the others, which must be sorted.
func without(rows, others []indexRow) []indexRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row indexRow) bool {
		_, isAmong := slices.BinarySearchFunc(others, row, compareRows)
		return isAmong
	})
}

// releaseRows returns the deletes of a key's rows. Until a unique index is built, a row may belong
// to another key with the same value, and is then left alone.
func (tx *Tx) releaseRows(key string, rows []indexRow) (writes []shard.Write, _ error) {
	for _, row := range rows {
		if row.isShared && !row.index.isReady {
			hit, err := getOrAbsent(tx.raw, row.key)
			if err != nil {
				return nil, err
			}
			if string(hit.Value) != key {
				continue
			}
		}
		writes = append(writes, shard.Write{Key: row.key, Delete: true})
	}
	return writes, nil
}

// claimRows returns the writes of a key's rows, or kv.ErrDuplicate.
func (tx *Tx) claimRows(t record, key string, rows []indexRow, e expiry) (writes []shard.Write, _ error) {
	for _, row := range rows {
		if err := tx.checkUnique(t, key, row); err != nil {
			return nil, err
		}
		writes = append(writes, e.indexWrite(row, key))
	}
	return writes, nil
}

// checkUnique returns kv.ErrDuplicate if a row belongs to another live key.
func (tx *Tx) checkUnique(t record, key string, row indexRow) error {
	if !row.isShared {
		return nil
	}
	hit, err := getOrAbsent(tx.raw, row.key)
	if err != nil || len(hit.Value) == 0 || string(hit.Value) == key {
		return err
	}
	if _, isCurrent, err := t.follow(tx.raw, row.index, hit); !isCurrent {
		return err
	}
	return errDuplicate(string(hit.Value), key, row.index)
}

func errDuplicate(owner, key string, x *index) error {
	return fmt.Errorf("%w: keys %.64q and %.64q have the same %s, which must be unique: change or delete one of them",
		kv.ErrDuplicate, owner, key, x.Field)
}

// hasRoom reports whether a bulk operation may write another key of a table in this transaction,
// as far as index rows are concerned.
func (tx *Tx) hasRoom(t record) bool {
	keys, bytes := tx.raw.Written()
	return len(t.indexes) == 0 || keys < batchKeys && bytes < maxIndexedBatchBytes
}
