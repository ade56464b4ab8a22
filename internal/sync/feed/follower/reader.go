package follower

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Reader reads the copy of one table at one point in time. Its methods behave like those of a core,
// except that an absent key has no context.
type Reader struct {
	// Version is zero for an eventual table.
	Version kv.VersionInfo
	// Staleness is how long ago the copy was last known to be up to date, or kv.Forever.
	Staleness time.Duration

	table *table
	scope scope
	time  int64 // keys that expire up to this time are hidden
	// contextSuffix is DeviceConfig.ContextSuffix, if that applies to the table.
	contextSuffix func(tableID uint64) string
}

// HasCopy is false for the zero Reader, which cannot read.
func (r Reader) HasCopy() bool { return r.table != nil }

// Value returns the value of a key without allocating.
func (r Reader) Value(key string) ([]byte, error) {
	if r.table.traits.Has(kinds.ManyValues) {
		return nil, kinds.Bag.Refuse(kinds.Value, r.table.name)
	}
	found, err := r.find(key)
	if err != nil {
		return nil, err
	}
	return found.value, nil
}

// Get returns the entry of a key.
func (r Reader) Get(key string) (kv.Entry, error) {
	found, err := r.find(key)
	if err != nil {
		return r.table.absent(key), err
	}
	return r.entry(key, found), nil
}

// GetMany returns an entry for each key, including absent ones.
func (r Reader) GetMany(keys []string) ([]kv.Entry, error) {
	if len(keys) > kv.MaxBatch {
		return nil, &backend.BatchTooLargeError{Size: len(keys), Limit: kv.MaxBatch, Unit: "keys"}
	}
	entries := make([]kv.Entry, len(keys))
	for i, key := range keys {
		if err := cmp.Or(tablerules.CheckKey(key), r.scope.checkKey(key)); err != nil {
			return nil, err
		}
		entries[i], _ = r.Get(key) // an absent key is not an error
	}
	return entries, nil
}

func (r Reader) find(key string) (*row, error) {
	if err := tablerules.CheckKey(key); err != nil {
		return nil, err
	}
	if err := r.scope.checkKey(key); err != nil {
		return nil, err
	}
	if found, ok := r.table.rows.tree.Get(key); ok && found.expires > r.time {
		return found, nil
	}
	return nil, kv.ErrNotFound
}

func (r Reader) entry(key string, found *row) kv.Entry {
	e := found.entry(key)
	if r.contextSuffix != nil && e.Context != "" && !found.isPending {
		e.Context += r.contextSuffix(r.table.id)
	}
	if found.expires == neverExpires {
		if e.TTL > 0 { // of a pending write
			e.Expires = time.UnixMicro(r.time).Add(e.TTL).UTC()
			e.Siblings[0].Expires = e.Expires
		}
		return e
	}
	e.TTL = max(e.Expires.Sub(time.UnixMicro(r.time)), kv.MinTTL).Round(time.Millisecond)
	if r.table.isStrong() { // its clock is not a wall clock
		e.Expires = time.Now().Add(e.TTL).UTC().Round(time.Millisecond)
		e.Siblings[0].Expires = e.Expires
	}
	return e
}

// CanScan reports whether the copy can answer a query. It has no indexes of a strong table, no
// conflicts that were resolved to a delete, and not the hash order in which the cores page through a
// kv.Set. A device may be offline, so it leaves out those conflicts and pages in key order instead.
func (r Reader) CanScan(q kv.Query) bool {
	if !r.HasCopy() {
		return false
	}
	if !q.Index.IsZero() {
		return r.table.rows.findIndex(q.Index.Field) != nil
	}
	pagesByHash := r.table.options.Type != kv.OrderedSet && q.AnyOrder && !q.Reverse && (q.Limit > 0 || q.After != "")
	isOnDevice := r.table.segment != nil
	return r.table.isStrong() || isOnDevice || !q.Deleted && !pagesByHash
}

// Scan passes the entries that a query selects to yield, until that returns false. CanScan must be
// true for the query.
func (r Reader) Scan(ctx context.Context, q kv.Query, yield func(kv.Entry) bool) error {
	s, err := backend.Select(r.table.name, q)
	if err != nil {
		return err
	}
	// An export without the pending writes rescues whatever the copy has.
	if err := r.scope.checkRange(s.Range); err != nil && !q.WithoutPending {
		return err
	}
	if q.WithoutPending && r.table.exported != nil {
		r.table = r.table.exported
	}
	if !q.Index.IsZero() {
		return r.scanIndex(ctx, q, s, yield)
	}
	r.walk(s.Range.After(s.Last, s.Order), q.Reverse, func(key string, found *row) bool {
		if err = ctx.Err(); err != nil {
			return false
		}
		e, isSelected := r.pick(&s, key, found, q.KeysOnly)
		if !isSelected {
			return true
		}
		s.Limit--
		return yield(e) && s.Limit > 0
	})
	return err
}

func (r Reader) walk(keys backend.Range, isReverse bool, visit func(string, *row) bool) {
	ordered.WalkMap(r.table.rows.tree, ordered.Range[string]{From: keys.From, To: keys.To, Descending: isReverse}, visit)
}

// pick returns a row's entry if it is selected. Of a key of a bag it keeps the values that match.
func (r Reader) pick(s *backend.Selection, key string, found *row, keyOnly bool) (e kv.Entry, isSelected bool) {
	if found.expires <= r.time || !s.MatchKey(key) {
		return e, false
	}
	var values [][]byte
	if found.whole != nil && len(found.whole.Values) > 0 {
		values = slices.DeleteFunc(slices.Clone(found.whole.Values), func(v []byte) bool { return !s.MatchValue(v) })
		isSelected = len(values) > 0
	} else {
		isSelected = s.MatchValue(found.value)
	}
	if !isSelected || keyOnly {
		return kv.Entry{Key: key, Pending: found.isPending}, isSelected
	}
	e = r.entry(key, found)
	e.Values = values
	return e, true
}
