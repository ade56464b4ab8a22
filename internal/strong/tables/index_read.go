package tables

import (
	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// readableIndex returns the index of a field, if it has been built.
func (r *record) readableIndex(field string) (*index, error) {
	i := r.findIndex(field)
	switch {
	case r.hasShards():
		return nil, errShardedIndex
	case r.hasTypedValues():
		return nil, errRedisLayout
	case i < 0:
		return nil, jsonindex.NoIndex(field)
	case !r.indexes[i].isReady:
		return nil, jsonindex.Building(field)
	}
	return &r.indexes[i], nil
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

// maxGroupedBytes bounds the keys that one scan keeps grouped.
const maxGroupedBytes = 32 << 20

// groupedKey is one version of a key with several index rows, with its values by index row.
type groupedKey struct {
	version shard.Version
	values  map[shard.Key][][]byte
}

// follow is record.follow for a scan. A key may be hit once for each value of a bag or element of an
// array, so it is parsed at the first hit and kept. Parsing it at each hit would take quadratic time.
func (sc *scan) follow(from getter, hit shard.Entry) (shard.Entry, bool, error) {
	if !sc.table.hasManyValues() && !sc.index.Each {
		return sc.table.follow(from, sc.index, hit)
	}
	e, err := getOrAbsent(from, sc.table.rows().Key(string(hit.Value)))
	if err != nil {
		return e, false, err
	}
	values := sc.group(e)[hit.Key]
	if sc.table.hasManyValues() {
		e.Value = bag.Add(nil, values...)
	}
	return e, len(values) > 0, nil
}

// group returns the values of a key by index row.
func (sc *scan) group(e shard.Entry) map[shard.Key][][]byte {
	// A transaction's own writes have no version, and may change between two hits.
	if g, ok := sc.grouped[e.Key]; ok && g.version == e.Version && e.Version != 0 {
		return g.values
	}
	values, bytes := map[shard.Key][][]byte{}, len(e.Key)+len(e.Value)
	for value := range sc.table.values(e.Value) {
		for _, row := range sc.index.rowsOf(e.Key.Name(), value) {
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
