package tables

// Bags.
//
// A key of a bag is one row that holds all its values (see package bag). Versions, expiry, watches
// and backups therefore treat it like any other key. The price is that each write reads and writes
// the whole row.

import (
	"iter"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxBagValues bounds the values of one key. A reader needs memory for each, and a transform a
	// run of its command, however short the value is.
	maxBagValues = 100_000
	// bagValueBytes is what each value adds to the size of an answer, apart from its own bytes.
	bagValueBytes = 32
)

var errBagTooLarge = reword.As(
	"value too large: a key of a bag has at most 100,000 values, with 8 MiB together: spread them over several keys", kv.ErrValueTooLarge)

// add adds values to a key of a bag. With a nil ttl, an existing key keeps its expiry time.
func (tx *Tx) add(table, key string, values [][]byte, ttl *time.Duration) error {
	old, err := tx.get(table, key)
	if err != nil {
		return err
	}
	if len(values) > maxBagValues {
		return errBagTooLarge
	}
	sum := bag.Add(old.Value, values...)
	if len(sum) > kv.MaxValueBytes || bag.Count(sum) > maxBagValues {
		return errBagTooLarge
	}
	return tx.replace(table, old, sum, ttl)
}

// joinValues joins the items that add to the same key of a bag with the same expiry, so that a batch
// does not rewrite a row once for each of its values.
func joinValues(items []kv.KV) (joined []kv.KV) {
	last := map[string]int{}
	for _, item := range items {
		i, ok := last[item.Key]
		if !ok || !joined[i].Expires.Equal(item.Expires) || joined[i].Persistent != item.Persistent {
			i, last[item.Key] = len(joined), len(joined)
			joined = append(joined, kv.KV{Key: item.Key, Expires: item.Expires, Persistent: item.Persistent})
		}
		joined[i].Values = append(joined[i].Values, valuesOf(item)...)
	}
	return joined
}

func valuesOf(item kv.KV) [][]byte {
	if len(item.Values) > 0 {
		return item.Values
	}
	return [][]byte{item.Value}
}

// values yields the values in a stored row.
func (r *record) values(stored []byte) iter.Seq[[]byte] {
	if r.hasManyValues() {
		return bag.Values(stored)
	}
	return slices.Values([][]byte{stored})
}

// narrow returns a stored row with only the values that keep selects, or false if there are none.
func (r *record) narrow(stored []byte, keep func([]byte) bool) ([]byte, bool) {
	if r.hasTypedValues() {
		text, _ := displayRedis(stored)
		return stored, keep(text)
	}
	if !r.hasManyValues() {
		return stored, keep(stored)
	}
	kept := bag.Filter(stored, keep)
	return kept, len(kept) > 0
}

// refuseBag refuses an operation that needs a key to have one value.
func (r *record) refuseBag(verb kinds.Verb) error {
	if !r.hasManyValues() {
		return nil
	}
	return kinds.Bag.Refuse(verb, r.name)
}

// refuseBag is like record.refuseBag, for a table's name.
func (tx *Tx) refuseBag(table string, verb kinds.Verb) error {
	t, err := tx.table(table)
	if err != nil {
		return err
	}
	return t.refuseBag(verb)
}

// checkValues refuses several values for a key of a table that is not a bag.
func (r *record) checkValues(item kv.KV) error {
	if r.hasManyValues() {
		return nil
	}
	return tablerules.CheckOneValue(item)
}
