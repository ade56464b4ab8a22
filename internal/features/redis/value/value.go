// Package value implements the values of Redis tables: strings, counters, hashes and sets, how they
// are stored, and how concurrent versions merge. All functions are pure.
//
// One Redis key is one key of a table. A string is stored as it is, and everything else as a typed
// value (format.go). The data types are state-based CRDTs, so the versions that the sides of a network
// split have written can be merged without their common ancestor:
//
//   - A counter has one line for each node that has incremented it (counter.go, decimal.go).
//   - A hash or a set is an observed-remove map (collection.go).
//   - Each value has two timestamps, by which a SET or DEL overrides concurrent changes of what it has
//     replaced (merge.go). A generation is one life of a key, which begins with a SET, or with another
//     command that finds the key absent.
//   - A DEL of anything but a plain string says what it has seen, and spares the rest (deletion.go).
//
// Where both sides have set a string or a field, the table's handler can decide (handler.go). A handler
// or a person can also decide the whole value (whole.go).
//
// Invariants:
//
//   - Cleared <= Created, and no timestamp in a value is later than that of its version.
//   - Merge is commutative and idempotent. It is also associative, unless a version has expired, or two
//     nodes have begun a generation at the same timestamp and a DEL has seen only one.
//   - Metadata is discarded only if it is older than Author.Horizon, so the length of a network split
//     and the number of restarts in it change no result.
package value

import (
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/clock"
)

// Kind is the data type of a Value.
type Kind uint8

// The kinds. Their numbers are stored on disk.
const (
	Absent Kind = iota
	Tombstone
	String
	Counter
	Hash
	Set
)

// Value is the state of a key. The zero Value is an absent key. It may point into the bytes that it
// was decoded from, but never modifies them. After a copy, only one of the two may be changed.
type Value struct {
	Kind Kind
	// Created is when the latest generation began. Generations that began before Cleared have been
	// replaced. Both are 0 after a SET or DEL, which takes the timestamp of the version that stores it.
	Created, Cleared clock.Timestamp
	// Expires is the expiry time in Unix milliseconds, or 0 for none.
	Expires int64

	text    []byte      // of a String
	lines   []line      // of a Counter
	fields  *collection // of a Hash or Set
	history *history
}

// Author identifies a change. The zero Author is for strong tables, whose values never merge.
type Author struct {
	// Origin identifies the incarnation of a node.
	Origin uint64
	// Stamp is later than all of the key's versions, and earlier than the next one.
	Stamp clock.Timestamp
	// Horizon is a time such that all members have every earlier write, and the value includes whatever
	// they wrote before they had them all. It may be 0.
	Horizon clock.Timestamp
	// Deletion applies to Delete and SetZero.
	Deletion Deletion
}

// NewString returns the value after a SET. It keeps text.
func NewString(text []byte) Value { return Value{Kind: String, text: slices.Clip(text)} }

// Deleted returns a tombstone, which overrides everything earlier.
func Deleted() Value { return Value{Kind: Tombstone} }

// Exists reports whether clients see the key, unless it has expired.
func (v *Value) Exists() bool { return v.IsString() || v.Len() > 0 }

// IsString reports whether the value is a string to Redis clients, as a counter is.
func (v *Value) IsString() bool {
	return v.Kind == String || v.Kind == Counter && slices.ContainsFunc(v.lines, func(l line) bool { return !l.isRemoved() })
}

// Text returns the bytes of a string or the digits of a counter, and otherwise nil.
func (v *Value) Text() []byte {
	if v.hasDecimals() {
		return decimalSum(v.lines).text()
	}
	if v.Kind == Counter && v.IsString() {
		return strconv.AppendInt(nil, sumOf(v.lines), 10)
	}
	return v.text
}

// Append adds to a string, and counts as a SET that keeps the expiry time.
func (v *Value) Append(suffix []byte) {
	*v = Value{Kind: String, text: append(v.Text(), suffix...), Expires: v.RemainingExpiry()}
}

// RemainingExpiry returns Expires if the key exists, and otherwise 0.
func (v *Value) RemainingExpiry() int64 {
	if !v.Exists() {
		return 0
	}
	return v.Expires
}

// ExpireAt makes the key absent if it has expired by now, in Unix milliseconds.
func (v *Value) ExpireAt(now int64) {
	if v.Expires != 0 && v.Expires <= now {
		*v = Value{Cleared: v.Cleared, history: v.history}
	}
}

// Renamed returns the value as a SET would write it to another key.
func (v *Value) Renamed(by Author) Value {
	out := Deleted()
	if v.IsString() {
		out = NewString(v.Text())
	}
	for name, text := range v.Fields() {
		out.SetField(by, v.Kind, name, NewString(text))
	}
	out.Expires = v.Expires
	return out
}

// stampIfNew gives a SET or DEL its timestamp, before another command builds on it.
func (v *Value) stampIfNew(stamp clock.Timestamp) {
	if v.Created == 0 && (v.Kind == String || v.Kind == Tombstone) {
		v.Created, v.Cleared = stamp, stamp
	}
}

// beginGeneration turns a key that does not exist into an empty value of a kind. An empty value of
// that kind keeps its writers or lines, so that what was removed stays removed.
func (v *Value) beginGeneration(by Author, kind Kind) {
	v.stampIfNew(by.Stamp)
	next := Value{Kind: kind, Created: by.Stamp, history: v.history}
	next.Cleared = min(next.minClearedAfter(v), by.Stamp)
	if v.Kind == kind {
		next.fields, next.lines = v.fields, v.lines
	} else if kind != Counter {
		next.fields = &collection{}
	}
	*v = next
	v.dropUnusedOrigins()
}
