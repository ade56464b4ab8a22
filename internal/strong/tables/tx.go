package tables

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Tx is one run of a transaction's function. It reads all strong tables at one version, overlaid
// with its own writes, whose entries have neither a context nor an expiry time. It is not safe for
// concurrent use.
type Tx struct {
	store  *Store
	raw    *strong.Tx
	tables []record // the records read so far, sorted by name
	// missing is the latest table that was found not to exist.
	missing string
	// abort is set by a write to a table that is being transformed, or for which there is no memory.
	// It aborts the run, even if the function ignores it.
	abort  error
	memory reservation
	// hasOmittedResult says that there was no room to store the result with the receipt.
	hasOmittedResult bool
	// refusesRedis is set if the steps are the user's own, and would not convert values.
	refusesRedis bool
}

// Get returns the entry of a key, or kv.ErrNotFound.
func (tx *Tx) Get(table, key string) (kv.Entry, error) {
	r, err := tx.get(table, key)
	if err != nil {
		return kv.Entry{}, err
	}
	return found(tx.store.entry(r))
}

// Put sets a key to a copy of value, with the table's default time to live. In a bag it adds the
// value, and an existing key keeps its expiry time. A unique index is checked at once, so to move a
// value from one key to another, change the first key first.
func (tx *Tx) Put(table, key string, value []byte) error { return tx.put(table, key, value, nil) }

// PutFor is like Put, with a time to live, which may be kv.Forever.
func (tx *Tx) PutFor(table, key string, value []byte, ttl time.Duration) error {
	return tx.put(table, key, value, &ttl)
}

// Delete removes a key, if it exists.
func (tx *Tx) Delete(table, key string) error {
	t, k, err := tx.locate(table, key)
	if err != nil {
		return err
	}
	return tx.apply(t, shard.Write{Key: k, Delete: true, RecordsPrevious: t.options.WatchPrevious})
}

// Incr adds to the integer stored at a key, and returns the sum. An absent key counts as 0.
func (tx *Tx) Incr(table, key string, by int64) (int64, error) { return tx.incr(table, key, by, nil) }

// Scan yields the entries that match a query as of the start of the loop, in key order. The part of
// the query's range that the loop covers, including absent keys, is validated at commit.
//
// With Query.Index the order is that of the index. An entry that the loop changes before it is
// reached is then yielded with its new value, or skipped if its field has changed.
func (tx *Tx) Scan(table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return tx.store.scanEntries(q, func(sc *scan) error { return tx.scan(sc, table, q) })
}

// Match is like Scan, for a pattern.
func (tx *Tx) Match(table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return tx.Scan(table, kv.Query{Pattern: p})
}

// First returns the first entry of a table. Like Last, Next and Prev, it returns kv.ErrNotFound if
// there is none.
func (tx *Tx) First(table string) (kv.Entry, error) { return tx.nearest(table, kv.Query{}) }

// Last returns the last entry of a table.
func (tx *Tx) Last(table string) (kv.Entry, error) { return tx.nearest(table, kv.Query{Reverse: true}) }

// Next returns the first entry after key, which need not exist.
func (tx *Tx) Next(table, key string) (kv.Entry, error) {
	return tx.nearest(table, kv.Query{From: key + "\x00"})
}

// Prev returns the last entry before key, which need not exist.
func (tx *Tx) Prev(table, key string) (kv.Entry, error) {
	return tx.nearest(table, kv.Query{To: cmp.Or(key, "\x00"), Reverse: true})
}

// Nest runs do as a nested transaction. If do returns an error or panics, its writes are rolled
// back. Its reads and locks are kept.
func (tx *Tx) Nest(do func(*Tx) error) error {
	return tx.raw.Nest(func(*strong.Tx) error { return do(tx) })
}

// Lock keeps other transactions from writing or locking a key until this one finishes. An older
// transaction may preempt the lock, in which case this one runs again. Locks only avoid retries;
// they are never needed for correctness.
func (tx *Tx) Lock(table, key string) error { return tx.lockKey(tx.raw.Lock, table, key) }

// RLock is like Lock, but takes a shared lock.
func (tx *Tx) RLock(table, key string) error { return tx.lockKey(tx.raw.RLock, table, key) }

// LockTable is like Lock, for all keys of a table, or in a sharded table of the key group.
func (tx *Tx) LockTable(table string) error { return tx.lockTable(tx.raw.Lock, table) }

// RLockTable is like RLock, for all keys of a table.
func (tx *Tx) RLockTable(table string) error { return tx.lockTable(tx.raw.RLock, table) }

func (tx *Tx) lockKey(lock func(...shard.Span) error, table, key string) error {
	_, k, err := tx.locate(table, key)
	if err != nil {
		return err
	}
	return lock(k.Span())
}

func (tx *Tx) lockTable(lock func(...shard.Span) error, table string) error {
	t, err := tx.table(table)
	if err != nil {
		return err
	}
	return lock(spanOf(t.rows(), t.keys))
}

func (tx *Tx) table(name string) (record, error) {
	i, ok := slices.BinarySearchFunc(tx.tables, name, func(t record, name string) int { return cmp.Compare(t.name, name) })
	if ok {
		return tx.tables[i], nil
	}
	t, err := tx.store.usable(tx.raw, name)
	if err == nil && tx.refusesRedis && t.hasTypedValues() {
		return t, kinds.StrongRedis.Refuse(kinds.Transactions, t.name)
	}
	if err == nil {
		tx.tables = slices.Insert(tx.tables, i, t)
	} else if errors.Is(err, kv.ErrNoTable) {
		tx.missing = name
	}
	return t, err
}

func (tx *Tx) locate(table, key string) (t record, k shard.Key, err error) {
	if t, err = tx.table(table); err == nil {
		k, err = t.key(key)
	}
	return t, k, err
}

func (tx *Tx) get(table, key string) (row, error) {
	t, k, err := tx.locate(table, key)
	if err != nil {
		return row{}, err
	}
	e, err := tx.raw.Get(k)
	if errors.Is(err, kv.ErrNotFound) {
		return t.row(shard.Entry{Key: k}, false), nil
	}
	return t.row(e, true), err
}

// put writes a value, or adds it to a bag. A nil ttl means the table's default.
func (tx *Tx) put(table, key string, value []byte, ttl *time.Duration) error {
	if t, err := tx.table(table); err == nil && t.hasManyValues() {
		return tx.add(table, key, [][]byte{value}, ttl)
	}
	return tx.set(table, key, value, ttl)
}

// set writes a key's whole row. A nil ttl means the table's default.
func (tx *Tx) set(table, key string, value []byte, ttl *time.Duration) error {
	t, err := tx.table(table)
	if err != nil {
		return err
	}
	w, err := t.write(key, value, ttl)
	if err != nil {
		return err
	}
	return tx.apply(t, w)
}

// replace is like set, but with a nil ttl an existing key keeps its expiry time.
func (tx *Tx) replace(table string, old row, value []byte, ttl *time.Duration) error {
	if !old.exists || ttl != nil {
		return tx.set(table, old.Key.Name(), value, ttl)
	}
	t, err := tx.table(table)
	if err != nil {
		return err
	}
	return tx.apply(t, shard.Write{Key: old.Key, Value: value, RecordsPrevious: t.options.WatchPrevious, TTL: shard.KeepTTL})
}

// apply is the only function of a Tx that writes a key of a table.
func (tx *Tx) apply(t record, w shard.Write) error {
	_, written := tx.raw.Written()
	switch err := tx.memory.write(written + min(len(w.Value), kv.MaxValueBytes)); {
	case err != nil:
		tx.abort = err
		return err
	case t.transform != 0:
		tx.abort = &readOnlyError{t.name}
		return tx.abort
	case len(t.indexes) > 0:
		return tx.writeIndexed(t, w)
	}
	return tx.raw.Write(w)
}

func (tx *Tx) incr(table, key string, by int64, ttl *time.Duration) (int64, error) {
	old, err := tx.get(table, key)
	if err := cmp.Or(err, tx.refuseBag(table, kinds.Incr)); err != nil {
		return 0, err
	}
	n, err := old.number()
	if err != nil || by == 0 {
		return n, err
	}
	if n, err = tablerules.Add(n, by); err != nil {
		return 0, fmt.Errorf("key %.64q: %w: %w", key, kv.ErrNotNumber, err)
	}
	if old.Ends != 0 {
		ttl = nil
	}
	return n, tx.replace(table, old, strconv.AppendInt(nil, n, 10), ttl)
}

func (tx *Tx) scan(sc *scan, table string, q kv.Query) error {
	t, err := tx.table(table)
	if err != nil {
		return err
	}
	span, order, err := sc.begin(t, q)
	if err != nil {
		return err
	}
	for e, err := range tx.raw.Scan(span, order) {
		if err != nil {
			return err
		}
		if continues, err := sc.visit(tx.raw, e); !continues {
			return err
		}
	}
	return nil
}

func (tx *Tx) nearest(table string, q kv.Query) (kv.Entry, error) {
	for e, err := range tx.Scan(table, q) {
		return e, err
	}
	return kv.Entry{}, kv.ErrNotFound
}

// AllowReserve is [strong.Tx.AllowReserve].
func (tx *Tx) AllowReserve() { tx.raw.AllowReserve() }
