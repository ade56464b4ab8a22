package replica

import (
	"bytes"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Version is one value of a key, or a tombstone. Value is immutable once stored: callers may retain
// it but must not modify it.
type Version struct {
	Dot   clock.Dot
	Stamp clock.Timestamp
	Value []byte
	// Deleted marks a tombstone, which is left by a visible delete. Value is nil.
	Deleted bool
	// Ends is the value's expiry time. It is cleared when the version becomes an ancestor.
	Ends Instant
	// EditTime is set if the write was made before it reached a node; see [Version.Time]. It is cleared
	// when the version becomes an ancestor.
	EditTime Instant
	// Past is the version's ancestry: the versions that it overwrote. It is nil if there were none
	// or the writer did not know them, unless it holds the version's metadata. See [Base].
	Past *Ancestry
}

// IsAbsent reports whether readers see no value: vs is empty or contains only tombstones.
func IsAbsent(vs []Version) bool {
	for i := range vs {
		if !vs[i].Deleted {
			return false
		}
	}
	return true
}

// Equals reports whether readers cannot tell the versions apart: both are tombstones, or have the
// same value and expiry time. Increments differ if their counts do, as when both sides have added 5 to 100.
func (v Version) Equals(w Version) bool {
	if v.Deleted != w.Deleted || v.Ends != w.Ends || !bytes.Equal(v.Value, w.Value) {
		return false
	}
	ours, theirs := v.counts(), w.counts()
	return ours == "" || theirs == "" || ours == theirs
}

func (v Version) counts() string { return merge.CountsIn(v.Notes()) }

func (v Version) isPut() bool {
	return !v.Deleted
}

// Object is the state of one key: its siblings, sorted by dot, and its causal context. A stored
// context is stripped of whatever the replica's clock implies, so in the steady state there is one
// version and a nil context. The slice and the map are immutable once the object has been stored or
// sent.
type Object struct {
	Versions []Version
	Context  clock.Context
}

// Sync merges two objects with filled contexts. It keeps the versions that both have, and those
// that one has and the other has not seen. It is commutative, associative and idempotent as long as
// each context covers its object's versions. This is "sync" in DottedDB (Gonçalves et al., SRDS
// 2017).
//
// Sync, [Fill] and [Strip] are the reference definition of a merge, and only tests merge with them. The
// real path is [Replica.Receive], which computes Strip(Sync(Fill(local), Fill(remote))) without
// building the filled contexts; a property test checks that the two agree.
func Sync(a, b Object) Object {
	ctx := make(clock.Context, len(a.Context)+len(b.Context))
	ctx.Join(a.Context)
	ctx.Join(b.Context)
	return Object{Versions: mergeVersions(nil, a.Versions, b.Versions, a.Context.Covers, b.Context.Covers), Context: ctx}
}

// Fill returns the object with its full context: the stored one joined with bases, the bases of the
// clock of the replica that the object came from. It is part of the reference definition (see
// [Sync]); [Replica.Context] is how a stored key's context is really filled.
func Fill(o Object, bases clock.Context) Object {
	ctx := make(clock.Context, len(bases)+len(o.Context))
	ctx.Join(bases)
	ctx.Join(o.Context)
	return Object{Versions: o.Versions, Context: ctx}
}

// Strip returns the object without the context entries that the clock implies. An empty context
// becomes nil. It is part of the reference definition (see [Sync]); the replica really strips
// contexts as it stores them, and later in [Replica.Tidy].
func Strip(o Object, c clock.Clock) Object {
	ctx := o.Context.Clone()
	maps.DeleteFunc(ctx, func(a clock.Actor, n uint64) bool { return n <= c.Base(a) })
	if len(ctx) == 0 {
		ctx = nil
	}
	return Object{Versions: o.Versions, Context: ctx}
}

// Canonical returns a copy of the versions in the order in which handlers and readers see them: by
// [Version.Time], then actor, then counter.
func Canonical(vs []Version) []Version {
	out := slices.Clone(vs)
	slices.SortFunc(out, Version.compareTime)
	return out
}

// mergeVersions appends to out, sorted by dot, the versions that are in both lists and those that are in
// one list and unseen by the other side.
func mergeVersions(out, a, b []Version, seenA, seenB func(clock.Dot) bool) []Version {
	for len(a) > 0 || len(b) > 0 {
		order := compareHeads(a, b)
		switch {
		case order == 0:
			out, a, b = append(out, a[0]), a[1:], b[1:]
		case order < 0:
			if !seenB(a[0].Dot) {
				out = append(out, a[0])
			}
			a = a[1:]
		default:
			if !seenA(b[0].Dot) {
				out = append(out, b[0])
			}
			b = b[1:]
		}
	}
	return out
}

// compareHeads orders two lists by their first dots. An empty list sorts last.
func compareHeads(a, b []Version) int {
	switch {
	case len(a) == 0:
		return 1
	case len(b) == 0:
		return -1
	default:
		return a[0].Dot.Compare(b[0].Dot)
	}
}
