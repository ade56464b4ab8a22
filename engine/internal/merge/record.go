package merge

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Kind says what a Value stands for. The numbers are part of the wire format.
type Kind uint8

// The kinds of value.
const (
	// Present is an ordinary value.
	Present Kind = iota
	// Absent is a delete or, as a base, a key that the client found absent.
	Absent
	// Missing is a value that this node does not have, although another member may.
	Missing
	// Unknown is a base that nobody has. A merge that needs it fails.
	Unknown
	// Expired is the removal of an expired key, or the tombstone of a lost one (lost_value.go). Handlers never see it.
	Expired
)

// Value is a value, or the reason why there is none. Bytes is immutable, and nil unless Kind is
// Present.
type Value struct {
	Bytes []byte
	Kind  Kind

	// patched takes the place of Bytes in a stored record; see patches.go. It is nil in every value
	// that this package returns.
	patched *patched
}

// Version is one version of a key, or an intermediate result of a merge.
type Version struct {
	Dot   clock.Dot
	Stamp clock.Timestamp
	// EditStamp is 0, or says when a device made the write, which was before Stamp.
	EditStamp clock.Timestamp
	Value     Value
	// Author is all of the version's metadata, or nil. A merge passes it on with the dot.
	Author *Metadata
}

func (v Version) compareAge(w Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, w.Stamp), v.Dot.Compare(w.Dot))
}

// Vector is a version vector: the last dot of each actor, in any order.
type Vector []clock.Dot

// Get returns the actor's counter, or 0.
func (v Vector) Get(a clock.Actor) uint64 {
	for _, d := range v {
		if d.Actor == a {
			return d.Counter
		}
	}
	return 0
}

// Covers reports whether the vector includes d.
func (v Vector) Covers(d clock.Dot) bool { return d.Counter <= v.Get(d.Actor) }

func (v Vector) coversAll(dots []clock.Dot) bool {
	return !slices.ContainsFunc(dots, func(d clock.Dot) bool { return !v.Covers(d) })
}

// joined returns a new vector that covers both.
func (v Vector) joined(o Vector) Vector {
	out := slices.Clone(v)
	for _, d := range o {
		if at := slices.IndexFunc(out, func(last clock.Dot) bool { return last.Actor == d.Actor }); at >= 0 {
			out[at].Counter = max(out[at].Counter, d.Counter)
		} else {
			out = append(out, d)
		}
	}
	return out
}

// ID identifies the attempts at one write. The zero ID means none.
type ID [16]byte

// RankClass orders writes by how much their clients can have seen. The numbers are part of the wire
// format.
type RankClass uint8

// The classes, from lowest to highest.
const (
	// Unsynced is a write at a node that started empty, and may lack the key's whole history.
	Unsynced RankClass = iota
	// Late is a write that replaced no sibling: a creation, or an edit of an outdated read.
	Late
	// Current is a write that replaced a sibling.
	Current
)

// Rank says how recent the read behind a write was. A plan begins with the sibling of highest rank.
// A write ranks at least as high as the siblings that it replaces, so the highest rank of a key never
// falls.
type Rank struct {
	Class RankClass
	// Stamp is that of the newest version read if Class is Current, and later ranks higher. Otherwise
	// it is the write's own, except as in lost_parent.go, and earlier ranks higher.
	Stamp clock.Timestamp
}

func (r Rank) compare(o Rank) int {
	switch {
	case r.Class != o.Class:
		return cmp.Compare(r.Class, o.Class)
	case r.Class == Current:
		return cmp.Compare(r.Stamp, o.Stamp)
	}
	return cmp.Compare(o.Stamp, r.Stamp)
}

func (r Rank) atLeast(o Rank) Rank {
	if r.compare(o) < 0 {
		return o
	}
	return r
}

// Record describes one write. Its slices are immutable.
type Record struct {
	Version

	// Base is the value that the client read.
	Base Value
	// Parents are the versions that it read, highest rank first, but the expired ones last.
	Parents []clock.Dot
	// Past is the version vector of that read. It is empty if the write is partial.
	Past Vector
	Rank Rank
	// View is the ID of the view in which the write was made, or 0 if no member was absent. Start is
	// the start of its run, or the zero Dot.
	View  uint64
	Start clock.Dot
	ID    ID
	// NumExpired is the number of parents that had expired; see Draft.NoteExpired.
	NumExpired uint16
	// IsPartial is set if the write replaced only its parents, by their dots.
	IsPartial bool
	// IsPlaceholder is set for the record of a version that had lost its own. It has no base, so a
	// plan can begin with it but not apply it.
	IsPlaceholder bool
	// IsBlind is set if the client gave no context, so that its attempts can have different parents.
	IsBlind bool
	// BaseIsParent is set if Base is the value of the only parent. It can then be sent as Missing to a
	// node that has that value.
	BaseIsParent bool
	// HasExpiredInRun is set if nothing is left of the value at Start, because the key has expired since.
	HasExpiredInRun bool

	// isCompacted is set once the values that can be patches are; see patches.go.
	isCompacted bool
	// shared is 0 until the record is shared, and then the newest timestamp of any write that had not
	// seen it. It is local to this node.
	shared clock.Timestamp
}

// byRank sorts the highest rank first and, of equal ranks, the older write.
func byRank(a, b *Record) int {
	return cmp.Or(b.Rank.compare(a.Rank), a.compareAge(b.Version))
}

func byAge(a, b *Record) int { return a.compareAge(b.Version) }

// outranks reports whether byRank sorts r before o. That is so if o is nil.
func (r *Record) outranks(o *Record) bool { return o == nil || byRank(r, o) < 0 }

// hasEdit reports whether r, which may be nil, is a write's own record and still has what was written.
func (r *Record) hasEdit() bool { return r != nil && !r.IsPlaceholder && r.Value.Kind != Missing }

// precedes reports whether every client that has written with the given rank had seen r.
func (r *Record) precedes(rank Rank) bool {
	return r.shared != 0 && rank.Class == Current && r.shared < rank.Stamp
}

// isDuplicateOf reports whether r and o are two attempts at one edit of the same read.
func (r *Record) isDuplicateOf(o *Record) bool {
	isOtherAttempt := r.ID != ID{} && r.ID == o.ID && r.Dot != o.Dot
	// Each attempt at a put without a context edits whatever its node shows. Two that have met different
	// versions are different edits.
	return isOtherAttempt && (!r.IsBlind || sameDots(r.Parents, o.Parents))
}

func sameDots(a, b []clock.Dot) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(d clock.Dot) bool { return !slices.Contains(b, d) })
}

// Sizes in memory, in bytes, for the bounds. recordBytes includes a record's share of the indexes.
const (
	recordBytes = 256
	dotBytes    = 16
)

// overhead returns the record's size without its values.
func (r *Record) overhead() int64 {
	return recordBytes + dotBytes*int64(len(r.Parents)+len(r.Past)) + int64(r.Author.Bytes())
}

// storedRecord is a record with room for one parent and a past of three actors.
type storedRecord struct {
	Record

	room [4]clock.Dot
}

// set stores a copy of r that shares no dots with it, and returns that. The values are still shared.
func (s *storedRecord) set(r *Record) *Record {
	dots := append(append(slices.Grow(s.room[:0], len(r.Parents)+len(r.Past)), r.Parents...), r.Past...)
	s.Record = *r
	s.Author = r.Author.forRecord()
	s.Parents, s.Past, s.shared, s.isCompacted = dots[:len(r.Parents):len(r.Parents)], dots[len(r.Parents):], 0, false
	return &s.Record
}

func (v Value) cloned() Value { return Value{Bytes: bytes.Clone(v.Bytes), Kind: v.Kind} }
