package history

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/record"
)

// batch reads rows, and collects changes to them. After an error its reads find nothing and it must not be written, so a
// caller checks err only once. It belongs to one goroutine.
type batch struct {
	disk    Disk
	codec   record.Codec
	changed map[string][]byte // nil for a deleted row
	totals  map[TableID]*totals
	err     error

	// cache is nil in a batch that will not be written.
	cache *rowCache
	// read collects the rows that get finds, unless it is nil.
	read map[string][]byte
}

func (b *batch) fail(err error) { b.err = cmp.Or(b.err, err) }

// scan reads the disk, without the batch's changes. yield must not use the disk, or retain the slices.
func (b *batch) scan(from, until []byte, yield func(row, value []byte) bool) {
	if b.disk != nil && b.err == nil && bytes.Compare(from, until) < 0 {
		b.fail(b.disk.Scan(from, until, yield))
	}
}

// each yields the rows with a prefix in any order, with the batch's changes. It reads at most limit from the disk.
func (b *batch) each(prefix []byte, limit int, yield func(row, value []byte)) {
	b.scan(prefix, prefixEnd(prefix), func(row, value []byte) bool {
		if _, isChanged := b.changed[string(row)]; !isChanged {
			yield(row, value)
		}
		limit--
		return limit > 0
	})
	text := string(prefix)
	for row, value := range b.changed {
		if value != nil && strings.HasPrefix(row, text) {
			yield([]byte(row), value)
		}
	}
}

func decode[T any](b *batch, value []byte) T {
	v, err := record.Decode[T](b.codec, value)
	b.fail(err)
	return v
}

func get[T any](b *batch, row []byte) (v T, found bool) {
	switch value, isChanged := b.changed[string(row)]; {
	case value != nil:
		return decode[T](b, value), true
	case isChanged:
		return v, false
	}
	if value := b.cache.get(row); value != nil && b.err == nil {
		if b.read != nil {
			b.read[string(row)] = value
		}
		return decode[T](b, value), true
	}
	b.scan(row, successor(row), func(_, value []byte) bool {
		v, found = decode[T](b, value), true
		if b.read != nil {
			b.read[string(row)] = slices.Clone(value)
		}
		return false
	})
	return v, found
}

// put returns the size of the row.
func (b *batch) put(row []byte, v any) int64 {
	value := b.codec.Encode(v)
	b.changed[string(row)] = value
	return int64(len(row) + len(value))
}

func (b *batch) remove(row []byte) { b.changed[string(row)] = nil }

// changes returns what is to be written, in a fixed order.
func (b *batch) changes() (out []Change) {
	if len(b.changed) == 0 || b.err != nil {
		return nil
	}
	for id, t := range b.totals {
		b.put(id.row(totalsTag, ""), t)
	}
	for _, row := range slices.Sorted(maps.Keys(b.changed)) {
		out = append(out, Change{Key: []byte(row), Value: b.changed[row]})
	}
	return out
}
