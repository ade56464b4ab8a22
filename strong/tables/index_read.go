package tables

import (
	"cmp"
	"fmt"

	"github.com/kvnode/kvnode/internal/bag"
	"github.com/kvnode/kvnode/internal/jsonindex"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong/shard"
)

// readableIndex returns the index of a field, if it has been built.
func (r *record) readableIndex(field string) (*index, error) {
	i := r.findIndex(field)
	switch {
	case r.isSharded():
		return nil, errShardedIndex
	case r.isRedis():
		return nil, errRedisLayout
	case i < 0:
		return nil, errNoIndex(field)
	case !r.indexes[i].isReady:
		return nil, fmt.Errorf("field %.64q: %w", field, kv.ErrIndexBuilding)
	}
	return &r.indexes[i], nil
}

// termRange returns the names of the index rows that a query selects.
func termRange(q kv.IndexQuery) (backend.Range, error) {
	from, badFrom := termIfSet(q.From)
	to, badTo := termIfSet(q.To)
	equal, badEqual := termIfSet(q.Equal)
	switch err := cmp.Or(badFrom, badTo, badEqual); {
	case err != nil:
		return backend.Range{}, err
	case q.Field == "":
		return backend.Range{}, fmt.Errorf("%w: name the field of the index to read", kv.ErrBadIndex)
	case equal != "" && from+to != "":
		return backend.Range{}, fmt.Errorf("%w: give either equal, or from and to", kv.ErrBadIndex)
	case equal != "":
		return backend.Range{From: string(equal), To: equal.Next()}, nil
	case to != "" && from > to:
		return backend.Range{}, fmt.Errorf("%w: from comes after to: from is the lesser value, also in reverse, and numbers come before strings", kv.ErrBadIndex)
	}
	return backend.Range{From: string(from), To: string(to)}, nil
}

func termIfSet(v any) (jsonindex.Term, error) {
	if v == nil {
		return "", nil
	}
	return jsonindex.TermOf(v)
}

// visitHit visits the key that an index row points to, unless the row is stale. It reports whether
// the scan continues.
func (sc *scan) visitHit(from getter, hit shard.Entry) (bool, error) {
	if key := string(hit.Value); !sc.Range.Has(key) || !sc.MatchKey(key) {
		return true, nil
	}
	e, isCurrent, err := sc.follow(from, hit)
	return err == nil && (!isCurrent || sc.offer(e, hit.Key.Name())), err
}

// maxGroupedBytes bounds the keys of a bag that one scan keeps grouped.
const maxGroupedBytes = 32 << 20

// groupedKey is one version of a key of a bag, with its values by index row.
type groupedKey struct {
	version shard.Version
	values  map[shard.Key][][]byte
}

// follow is record.follow for a scan. A key of a bag may be hit once for each of its values, so they
// are parsed at the first hit and kept. Parsing them at each hit would take quadratic time.
func (sc *scan) follow(from getter, hit shard.Entry) (shard.Entry, bool, error) {
	if !sc.table.isBag() {
		return sc.table.follow(from, sc.index, hit)
	}
	e, err := getOrAbsent(from, sc.table.rows().Key(string(hit.Value)))
	if err != nil {
		return e, false, err
	}
	values := sc.group(e)[hit.Key]
	e.Value = bag.Add(nil, values...)
	return e, len(values) > 0, nil
}

// group returns the values of a key of a bag by index row.
func (sc *scan) group(e shard.Entry) map[shard.Key][][]byte {
	// A transaction's own writes have no version, and may change between two hits.
	if g, ok := sc.grouped[e.Key]; ok && g.version == e.Version && e.Version != 0 {
		return g.values
	}
	values, bytes := map[shard.Key][][]byte{}, len(e.Key)+len(e.Value)
	for value := range bag.Values(e.Value) {
		if row, ok := sc.index.rowOf(e.Key.Name(), value); ok {
			values[row.key], bytes = append(values[row.key], value), bytes+len(row.key)+bagValueBytes
		}
	}
	if len(values) < 2 { // no other hit leads to this key
		return values
	}
	if sc.groupedBytes += bytes; sc.grouped == nil || sc.groupedBytes > maxGroupedBytes {
		sc.grouped, sc.groupedBytes = map[shard.Key]groupedKey{}, bytes
	}
	sc.grouped[e.Key] = groupedKey{e.Version, values}
	return values
}
