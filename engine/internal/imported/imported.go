// Package imported remembers when a key last got a value that may come from another cluster.
//
// Clusters that began separately merge their values of a key as two creations. That counts edits twice if one value
// descends from the other, as when a device has carried it over. A cluster therefore notes such keys in its catalogue,
// as hashes in a fixed number of buckets. A full bucket drops its oldest entry, and gives that time to all its keys.
package imported

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

const (
	// NumBuckets is the number of records.
	NumBuckets = 256
	// MaxEntries applies to each bucket, and bounds them all to about 300 KiB.
	MaxEntries = 64
	// WholeTable takes the place of a key, and stands for all keys of a table.
	WholeTable = ""
)

// WholeValue returns the name under which an import is noted again if its key was absent, and so got the whole value.
func WholeValue(key string) string { return "\x00whole\x00" + key }

// ID is the hash of a key and its table.
type ID uint64

// IDOf returns the ID of a key.
func IDOf(table, key string) ID { return ID(xxh3.HashStringSeed(key, xxh3.HashString(table))) }

// RecordKey returns the key of the ID's bucket in the catalogue.
func (id ID) RecordKey() string { return fmt.Sprintf("z/imported/%02x", uint64(id%NumBuckets)) }

// Bucket is a record of the catalogue. Its times are Unix milliseconds.
type Bucket struct {
	_ struct{} `cbor:",toarray"`
	// Dropped is the latest time of an entry that had no room.
	Dropped uint64
	Entries []Entry
}

// Entry is the last import of a key.
type Entry struct {
	_    struct{} `cbor:",toarray"`
	ID   ID
	Time uint64
}

// TimeOf returns a time that is not before the last import of a key, or 0 if there was none.
func (b *Bucket) TimeOf(id ID) uint64 {
	if at := b.indexOf(id); at >= 0 {
		return max(b.Entries[at].Time, b.Dropped)
	}
	return b.Dropped
}

// Add notes an import.
func (b *Bucket) Add(id ID, time uint64) {
	if time <= b.TimeOf(id) {
		return
	}
	b.Entries = append(slices.DeleteFunc(b.Entries, func(e Entry) bool { return e.ID == id }), Entry{ID: id, Time: time})
	if len(b.Entries) > MaxEntries {
		oldest := slices.MinFunc(b.Entries, func(x, y Entry) int { return cmp.Compare(x.Time, y.Time) })
		b.Dropped = max(b.Dropped, oldest.Time)
		b.Entries = slices.DeleteFunc(b.Entries, func(e Entry) bool { return e.Time <= b.Dropped })
	}
}

// Merge adds the imports of another version of the bucket.
func (b *Bucket) Merge(other Bucket) {
	b.Dropped = max(b.Dropped, other.Dropped)
	for _, e := range other.Entries {
		b.Add(e.ID, e.Time)
	}
}

func (b *Bucket) indexOf(id ID) int {
	return slices.IndexFunc(b.Entries, func(e Entry) bool { return e.ID == id })
}
