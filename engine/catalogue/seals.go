package catalogue

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// Retirement says which mutations of a dead incarnation count. Retired says that nothing of it is left.
type Retirement struct {
	_       struct{} `cbor:",toarray"`
	Actor   clock.Actor
	Time    uint64 // unix milliseconds
	Retired bool
	Entries []RetirementEntry // those that are not empty, in the order of the partitions
}

// RetirementEntry is what counts in one partition: intervals of counters, as pairs of their ends.
type RetirementEntry struct {
	_     struct{} `cbor:",toarray"`
	ID    PartitionID
	Known []uint64
}

// ReportedRetirement is a record with the mutations of the catalogue that made it. Whoever knows these knows
// from the catalogue what has become of the record, and that the record may be no more.
type ReportedRetirement struct {
	_    struct{} `cbor:",toarray"`
	Seal Retirement
	Dots []clock.Dot
}

// ByPartition returns what counts of the incarnation in each partition; in those that are not named
// nothing does.
func (s Retirement) ByPartition() map[PartitionID]clock.Entry {
	out := make(map[PartitionID]clock.Entry, len(s.Entries))
	for _, e := range s.Entries {
		out[e.ID] = e.of(s.Actor)
	}
	return out
}

// Of returns what counts of the incarnation in one partition.
func (s Retirement) Of(id PartitionID) clock.Entry {
	at := slices.IndexFunc(s.Entries, func(e RetirementEntry) bool { return e.ID == id })
	if at < 0 {
		return clock.Entry{}
	}
	return s.Entries[at].of(s.Actor)
}

func (e RetirementEntry) of(a clock.Actor) clock.Entry {
	var known clock.Clock
	for i := 0; i+1 < len(e.Known); i += 2 {
		known.AddRange(a, e.Known[i], e.Known[i+1])
	}
	return known.Entry(a)
}

// Seal returns the record of a dead incarnation: the catalogue's, and what was told besides.
func (f *Facts) Seal(a clock.Actor) (Retirement, bool) {
	winner, known := f.Seals[a]
	switch told, saysMore := f.ToldMore(a); {
	case saysMore && known:
		return winner.And(told.Seal), true
	case saysMore:
		return told.Seal, true
	}
	return winner, known
}

// ToldMore returns what was told of a dead incarnation, if it says more than the catalogue.
func (f *Facts) ToldMore(a clock.Actor) (ReportedRetirement, bool) {
	told, ok := f.Told[a]
	if !ok || f.HasSeal(told.Seal) {
		return ReportedRetirement{}, false
	}
	return told, true
}

// HasSeal says whether the catalogue has a record that says as much.
func (f *Facts) HasSeal(rec Retirement) bool {
	winner, known := f.Seals[rec.Actor]
	return known && winner.Says(rec)
}

// RetirementOf reads the record that holds out of the versions of one.
func RetirementOf(c record.Codec, versions []replica.Version) (winner Retirement, found bool) {
	for _, v := range versions {
		rec, err := record.Decode[Retirement](c, v.Value)
		switch {
		case err != nil: // written by a newer node
		case found:
			winner = winner.And(rec)
		default:
			winner, found = rec, true
		}
	}
	return winner, found
}

// Two sides of a split that have forgotten each other may close the same incarnation, each by what
// its own members have. Then nothing counts but what both have agreed to: whoever has more makes
// that again, as if it had come back to members who closed the incarnation without it.

// And returns the record that says what both say.
func (s Retirement) And(other Retirement) Retirement {
	out := Retirement{Actor: s.Actor, Time: max(s.Time, other.Time), Retired: s.Retired || other.Retired}
	ours, theirs := s.ByPartition(), other.ByPartition()
	for _, id := range slices.SortedFunc(maps.Keys(ours), ComparePartitions) {
		if both := ours[id].Intersect(theirs[id]); !both.IsEmpty() {
			out.Entries = append(out.Entries, NewRetirementEntry(id, both))
		}
	}
	return out
}

// Says reports whether the record says all that another one says.
func (s Retirement) Says(other Retirement) bool {
	theirs := other.ByPartition()
	for id, e := range s.ByPartition() {
		if !theirs[id].Covers(e) {
			return false
		}
	}
	return s.Retired || !other.Retired
}

// NewRetirementEntry says what counts in a partition.
func NewRetirementEntry(id PartitionID, e clock.Entry) RetirementEntry {
	out := RetirementEntry{ID: id}
	for _, iv := range e.Intervals() {
		out.Known = append(out.Known, iv.Lo, iv.Hi)
	}
	return out
}

// PartitionID names one replica of the cluster. The catalogue is the zero PartitionID.
type PartitionID struct {
	_     struct{} `cbor:",toarray"`
	Table string
	Epoch uint64
	Index int
}

// ComparePartitions orders them by table, epoch and index.
func ComparePartitions(a, b PartitionID) int {
	return cmp.Or(strings.Compare(a.Table, b.Table), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Index, b.Index))
}
