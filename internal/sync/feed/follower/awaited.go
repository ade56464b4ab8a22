package follower

// The keys of a device whose entries are large, and have yet to be fetched (download.go).
//
// Such a key keeps the row that readers saw, with a note of what it awaits. The note is stored and cloned with
// the row, so the feed and its tokens move on, and small entries are published without the large ones. The
// table does not count as up to date until they have arrived.

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// Entries of up to maxMediumBytes are fetched in a lane of their own, so that they do not wait for huge ones.
const (
	numLanes       = 2
	maxMediumBytes = 128 << 10
)

// heldLane has the deletes that wait for those entries (held_deletes.go).
const heldLane = numLanes

// noValue is the expiry time of a row that only awaits an entry. Readers skip it like an expired one.
const noValue = math.MinInt64

// coverage says how current something is: it has all that the core had at a sync, and at a time.
type coverage struct {
	sync    uint64
	freshAt time.Duration
}

// awaited is an immutable note that a key has a newer entry than its row.
type awaited struct {
	feed.Reference

	key string
	// shown describes the row.
	shown coverage
	// isRequired says that the draft cannot be published without the entry. A first copy would show the key as
	// absent although it may have existed for years, and a strong table would show half of a transaction.
	isRequired bool
}

func (a *awaited) lane() int {
	switch {
	case !a.needsFetch():
		return heldLane
	case a.Bytes > maxMediumBytes:
		return 1
	}
	return 0
}

// awaitedKeys indexes the notes of some rows. The zero value is empty.
type awaitedKeys struct {
	// lanes are sorted by compareAwaited. They are nil until they are used.
	lanes       [heldLane + 1]ordered.Tree[*awaited]
	numRequired int
}

// compareAwaited puts the most outdated key first.
func compareAwaited(a, b *awaited) int {
	return cmp.Or(cmp.Compare(a.shown.sync, b.shown.sync), strings.Compare(a.key, b.key))
}

func (x *awaitedKeys) clone() awaitedKeys {
	out := awaitedKeys{numRequired: x.numRequired}
	for i, lane := range x.lanes {
		if lane != nil && lane.Len() > 0 {
			out.lanes[i] = ordered.Copy(lane)
		}
	}
	return out
}

// update follows the change of a row. Either note may be nil.
func (x *awaitedKeys) update(old, next *awaited) {
	if old != nil {
		x.lanes[old.lane()].Delete(old)
		if old.isRequired {
			x.numRequired--
		}
	}
	if next == nil {
		return
	}
	if x.lanes[next.lane()] == nil {
		isLess := func(a, b *awaited) bool { return compareAwaited(a, b) < 0 }
		x.lanes[next.lane()] = ordered.NewTree(isLess)
	}
	x.lanes[next.lane()].Set(next)
	if next.isRequired {
		x.numRequired++
	}
}

// first returns the most outdated key of a lane, or nil.
func (x *awaitedKeys) first(lane int) (a *awaited) {
	if x.lanes[lane] != nil {
		a, _ = x.lanes[lane].Min()
	}
	return a
}

func (x *awaitedKeys) isEmpty() bool { return x.first(0) == nil && x.first(1) == nil }

// limit lowers the coverage of a table to that of its most outdated key.
func (x *awaitedKeys) limit(c coverage) coverage {
	for lane := range x.lanes {
		if a := x.first(lane); a != nil {
			c = coverage{min(c.sync, a.shown.sync), min(c.freshAt, a.shown.freshAt)}
		}
	}
	return c
}

// note returns what a row awaits, or nil.
func (r *row) note() *awaited {
	if r == nil {
		return nil
	}
	return r.awaited
}

// awaiting returns a row, which may be nil, with another note.
func (r *row) awaiting(a *awaited) *row {
	next := row{expires: noValue}
	if r != nil {
		next = *r
	}
	next.awaited = a
	return &next
}

func (r *row) hasValue() bool { return r != nil && r.expires != noValue }

// has reports whether a row shows the entry that a reference names.
func (r *row) has(key string, ref feed.Reference) bool {
	return r.hasValue() && feed.HashOf(new(r.entry(key))) == ref.Sum
}

// rowOf returns the row for the entry or the reference at an index of a section. old is the table that
// readers see.
func (d *draft) rowOf(s *feed.Section, i int, old *table) *row {
	ref, isReference := s.References[i]
	if !isReference {
		return newRow(&s.Entries[i])
	}
	key := s.Entries[i].Key
	isSameTable := old.hasCopy() && old.id == d.id && old.isStrong() == d.isStrong()
	// After a right has been granted, the published copy says nothing about the keys that it adds.
	hasCopy := isSameTable && old.access.Read.Has(key)
	var shown *row
	if hasCopy {
		shown = old.rows.get(key)
	}
	for _, known := range []*row{shown, d.earlier.get(key)} {
		if known.has(key, ref) {
			return known.awaiting(nil)
		}
	}
	a := &awaited{Reference: ref, key: key, shown: coverage{freshAt: never}}
	switch {
	case d.isStrong():
		shown, a.isRequired = nil, true
	case hasCopy:
		a.shown = old.fed
	case d.phase == live: // a first copy that waits for other keys
		shown = d.rows.get(key)
	default:
		a.isRequired = true
	}
	if before := shown.note(); before != nil {
		a.shown, a.isRequired = before.shown, before.isRequired
	}
	return shown.awaiting(a)
}
