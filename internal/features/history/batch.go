package history

import (
	"bytes"
	"cmp"
	"slices"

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

	// lookup is set during withLookups.
	lookup Lookup
	// cache is nil in a batch that will not be written.
	cache *rowCache
	// read collects the rows that get finds, unless it is nil.
	read map[string][]byte
	// entriesOf has the rows of the entries that the batch has put, by their key.
	entriesOf map[keyPrefix][]string
	// lastSnapshot is the one that was last read for an entry.
	lastSnapshot readSnapshot

	// attempts is nil without a disk. It gets changedAttempts when the batch has been written.
	attempts        *attemptCache
	changedAttempts []changedAttempt
}

type readSnapshot struct {
	key    keyPrefix
	number uint64
	value  []byte
}

// prepareFor makes room for the rows of some edits, and has the batch collect what it reads.
func (b *batch) prepareFor(all []Edits) {
	const rowsPerEdit = 5
	numEdits := 0
	for _, some := range all {
		numEdits += len(some.Edits)
	}
	b.changed, b.read = make(map[string][]byte, rowsPerEdit*numEdits+len(all)), map[string][]byte{}
	b.entriesOf, b.changedAttempts = make(map[keyPrefix][]string, numEdits), make([]changedAttempt, 0, numEdits)
}

func (b *batch) fail(err error) { b.err = cmp.Or(b.err, err) }

// scan reads the disk, without the batch's changes. yield must not use the disk, or retain the slices.
func (b *batch) scan(from, until []byte, yield func(row, value []byte) bool) {
	if b.disk != nil && b.err == nil && bytes.Compare(from, until) < 0 {
		b.fail(b.disk.Scan(from, until, yield))
	}
}

// first calls yield with the value of the first row on disk that has a prefix, if there is one.
func (b *batch) first(prefix []byte, yield func(value []byte)) {
	b.scan(prefix, prefixEnd(prefix), func(_, value []byte) bool {
		yield(value)
		return false
	})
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
	value := b.lookUp(row)
	if value == nil {
		return v, false
	}
	if b.read != nil {
		b.read[string(row)] = value
	}
	return decode[T](b, value), true
}

// withLookups makes the lookups of do cheaper. They miss what is written meanwhile, so do must not wait for anything.
func (b *batch) withLookups(do func()) {
	if b.disk == nil || b.lookup != nil {
		do()
		return
	}
	b.disk.Lookups(func(lookup Lookup) {
		b.lookup = lookup
		do()
		b.lookup = nil
	})
}

// lookUp reads a row without the batch's changes, or returns nil. The caller must not modify the value.
func (b *batch) lookUp(row []byte) []byte {
	if b.disk == nil || b.err != nil {
		return nil
	}
	if value := b.cache.get(row); value != nil {
		return value
	}
	var value []byte
	var err error
	b.withLookups(func() { value, err = b.lookup(row) })
	if err != nil { // a scan may still succeed, as when only a Bloom filter is damaged
		b.scan(row, successor(row), func(_, stored []byte) bool {
			value = slices.Clone(stored)
			return false
		})
	}
	return value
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
	out = make([]Change, 0, len(b.changed))
	for row, value := range b.changed {
		out = append(out, Change{Key: []byte(row), Value: value})
	}
	slices.SortFunc(out, func(a, b Change) int { return bytes.Compare(a.Key, b.Key) })
	return out
}
