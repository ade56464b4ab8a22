// Package lostread lists the keys whose values may contain writes that the cluster has lost.
//
// A device creates a stock of 100, Anna reads that, and the only node that has it loses its disk. Anna sells one. The key is
// absent, so it gets her whole value, 99. Once a further write has built on that, the device's repetition would add the 100 again.
//
// So the node that accepts such an edit adds a [Note] to the catalogue, and all nodes then refuse the repetitions that her
// value may contain. They cannot acknowledge one instead, even if it equals her base: another creation may have arrived
// in time for merges to take only her change, and the acknowledged 100 would then be missing.
//
// A restore loses writes too. If the backup lacks the key, an edit of the replaced table brings its whole value back.
package lostread

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// All lists together take at most 600 KiB.
const (
	numLists = 256
	maxNotes = 64
)

// Key is the hash of a table's name and a key.
type Key uint64

// KeyOf returns the Key of a key in a table.
func KeyOf(table, key string) Key { return Key(xxh3.HashStringSeed(key, xxh3.HashString(table))) }

// RecordKey returns the key of the catalogue's List for k. Levels before 16 ignore it.
func (k Key) RecordKey() string { return fmt.Sprintf("z/lostread/%02x", uint64(k%numLists)) }

// Note says that an absent key has got an edit of a lost version.
type Note struct {
	_   struct{} `cbor:",toarray"`
	Key Key
	// Origin and Counter name that version. Both are 0 if it was in an earlier table of that name.
	Origin, Counter uint64
	// At is a time after every edit that the version contains, in Unix milliseconds.
	At int64
}

// List has the newest notes first.
type List []Note

// Has reports whether the list has a note of the same key and version.
func (l List) Has(n Note) bool {
	return slices.ContainsFunc(l, func(o Note) bool { return o.Key == n.Key && o.Origin == n.Origin && o.Counter == n.Counter })
}

// With returns the list with another note, and without the oldest if there are too many.
func (l List) With(n Note) (out List) {
	all := append(slices.Clone(l), n)
	slices.SortStableFunc(all, func(a, b Note) int { return cmp.Compare(b.At, a.At) })
	for _, o := range all {
		if len(out) < maxNotes && !out.Has(o) {
			out = append(out, o)
		}
	}
	return out
}

// Repetition describes a write that is sent again. Its times are in Unix milliseconds.
type Repetition struct {
	// MadeAt is the time of the edit, as its client says.
	MadeAt int64
	// ReadAt is the time of the newest version that it has read, or 0 if that is unknown.
	ReadAt int64
	// Read names those versions, as far as they are of the present table.
	Read []clock.Dot
}

// MayContain reports whether a noted version may contain the first attempt at a write.
func (l List) MayContain(key Key, r Repetition) bool {
	return slices.ContainsFunc(l, func(n Note) bool { return n.Key == key && n.mayContain(r) })
}

func (n Note) mayContain(r Repetition) bool {
	if isOfEarlierTable := n.Counter == 0; isOfEarlierTable {
		// At may be the very time of the first attempt. Its node has limited that to its own clock, which may be behind the client's.
		earliest := max(r.MadeAt-clock.MaxDrift.Milliseconds(), r.ReadAt)
		return earliest < n.At && len(r.Read) == 0
	}
	// Bob has read the same 100 as Anna, so it cannot contain his sale.
	isSameOrLater := func(d clock.Dot) bool { return d.Actor.Origin() == n.Origin && d.Counter >= n.Counter }
	return r.MadeAt < n.At && !slices.ContainsFunc(r.Read, isSameOrLater)
}
