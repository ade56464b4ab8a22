package catalogue

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// Retirement records the final clock entries of a dead actor, that is, which of its mutations the
// cluster has accepted. Retired is set in the second phase, when none of its versions is left and
// it is removed from the clocks. See retire.go in package replica.
type Retirement struct {
	_       struct{} `cbor:",toarray"`
	Actor   clock.Actor
	Time    uint64 // of the last change, in Unix milliseconds
	Retired bool
	Entries []RetirementEntry // sorted by partition; the only empty ones are those of WithEpochs and WithFinalizedAt
}

// RetirementEntry is the final entry in one partition. Known holds the bounds of its intervals, in
// pairs.
type RetirementEntry struct {
	_     struct{} `cbor:",toarray"`
	ID    PartitionID
	Known []uint64
}

// ReportedRetirement is a retirement record that a member sends directly, with the dots of the
// catalogue mutations that wrote it. A node that has those dots relies on its own catalogue
// instead, where the record may have changed or been deleted since.
type ReportedRetirement struct {
	_    struct{} `cbor:",toarray"`
	Seal Retirement
	Dots []clock.Dot
}

// ByPartition returns the actor's final entry in each partition. It has no accepted mutations in
// the partitions that are not listed.
func (r Retirement) ByPartition() map[PartitionID]clock.Entry {
	out := make(map[PartitionID]clock.Entry, len(r.Entries))
	for _, e := range r.Entries {
		out[e.ID] = e.of(r.Actor)
	}
	return out
}

// Of returns the actor's final entry in one partition.
func (r Retirement) Of(id PartitionID) clock.Entry {
	at := slices.IndexFunc(r.Entries, func(e RetirementEntry) bool { return e.ID == id })
	if at < 0 {
		return clock.Entry{}
	}
	return r.Entries[at].of(r.Actor)
}

// LastCounter returns the greatest counter of the actor's final entry in one partition, or 0.
func (r Retirement) LastCounter(id PartitionID) uint64 {
	at, found := slices.BinarySearchFunc(r.Entries, id, func(e RetirementEntry, id PartitionID) int { return ComparePartitions(e.ID, id) })
	if !found || len(r.Entries[at].Known) == 0 {
		return 0
	}
	return slices.Max(r.Entries[at].Known)
}

// finalizedTable is the pseudo-table whose epoch is the time at which the actor was finalized. Levels before
// 13 would refuse a new field, but ignore an empty entry.
const finalizedTable = "/finalized"

// WithFinalizedAt returns a record that keeps the result of FinalizedAt when its Time changes. And keeps the
// later of two such times.
func (r Retirement) WithFinalizedAt() Retirement {
	return r.WithEpochs([]PartitionID{{Table: finalizedTable, Epoch: r.FinalizedAt()}})
}

// FinalizedAt returns when the actor was finalized, in Unix milliseconds. It is Time if the record has not
// kept that.
func (r Retirement) FinalizedAt() uint64 {
	if at := slices.IndexFunc(r.Entries, RetirementEntry.IsFinalizedAt); at >= 0 {
		return r.Entries[at].ID.Epoch
	}
	return r.Time
}

// IsFinalizedAt reports whether the entry is the one that WithFinalizedAt adds.
func (e RetirementEntry) IsFinalizedAt() bool { return e.ID.Table == finalizedTable }

func (e RetirementEntry) of(a clock.Actor) clock.Entry {
	var known clock.Clock
	for i := 0; i+1 < len(e.Known); i += 2 {
		known.AddRange(a, e.Known[i], e.Known[i+1])
	}
	return known.Entry(a)
}

// Seal returns the retirement record of a dead actor, combining the catalogue's with any that was
// reported directly.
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

// ToldMore returns the reported retirement of an actor, if it goes beyond the catalogue's record.
func (f *Facts) ToldMore(a clock.Actor) (ReportedRetirement, bool) {
	told, ok := f.Told[a]
	if !ok || f.HasSeal(told.Seal) {
		return ReportedRetirement{}, false
	}
	return told, true
}

// HasSeal reports whether the catalogue has a record that implies rec.
func (f *Facts) HasSeal(rec Retirement) bool {
	winner, known := f.Seals[rec.Actor]
	return known && winner.Says(rec)
}

// RetirementOf merges the concurrent versions of a retirement record.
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

// And merges two records for the same actor. Two sides of a network split that have forgotten each
// other may finalize it differently, each by what its own members have. Only the mutations that
// both accepted remain accepted. A member that has others reissues them, just as if the actor had
// been finalized in its absence.
func (r Retirement) And(other Retirement) Retirement {
	out := Retirement{Actor: r.Actor, Time: max(r.Time, other.Time), Retired: r.Retired || other.Retired}
	ours, theirs := r.ByPartition(), other.ByPartition()
	for _, id := range slices.SortedFunc(maps.Keys(ours), ComparePartitions) {
		if both := ours[id].Intersect(theirs[id]); !both.IsEmpty() {
			out.Entries = append(out.Entries, NewRetirementEntry(id, both))
		}
	}
	return out.WithEpochs(slices.AppendSeq(slices.Collect(maps.Keys(ours)), maps.Keys(theirs)))
}

// WithEpochs returns a record whose entries show the latest epoch of each table among ids, unless
// that is the first epoch. Where necessary it adds an empty entry, which accepts nothing. A node that
// has the table in an earlier epoch can then tell that the record says nothing about its replicas.
func (r Retirement) WithEpochs(ids []PartitionID) Retirement {
	missing := map[string]uint64{}
	for _, id := range ids {
		if id.Epoch > max(missing[id.Table], 1) {
			missing[id.Table] = id.Epoch
		}
	}
	for _, e := range r.Entries {
		if e.ID.Epoch >= missing[e.ID.Table] {
			delete(missing, e.ID.Table)
		}
	}
	r.Entries = slices.Clone(r.Entries)
	for table, epoch := range missing {
		r.Entries = append(r.Entries, RetirementEntry{ID: PartitionID{Table: table, Epoch: epoch}})
	}
	slices.SortFunc(r.Entries, func(a, b RetirementEntry) int { return ComparePartitions(a.ID, b.ID) })
	return r
}

// Says reports whether r implies other: it accepts no mutation that other does not, and is retired
// if other is.
func (r Retirement) Says(other Retirement) bool {
	theirs := other.ByPartition()
	for id, e := range r.ByPartition() {
		if !theirs[id].Covers(e) {
			return false
		}
	}
	return r.Retired || !other.Retired
}

// NewRetirementEntry encodes the final entry e of a partition.
func NewRetirementEntry(id PartitionID, e clock.Entry) RetirementEntry {
	out := RetirementEntry{ID: id}
	for _, iv := range e.Intervals() {
		out.Known = append(out.Known, iv.Lo, iv.Hi)
	}
	return out
}

// PartitionID identifies one partition of a table in one epoch. The zero PartitionID is the
// catalogue.
type PartitionID struct {
	_     struct{} `cbor:",toarray"`
	Table string
	Epoch uint64
	Index int
}

// ComparePartitions orders partitions by table, epoch and index.
func ComparePartitions(a, b PartitionID) int {
	return cmp.Or(strings.Compare(a.Table, b.Table), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Index, b.Index))
}

// learnRetirement applies the retirement record of a dead actor. A record that cannot be decoded
// was written by a newer node and is ignored.
func (f *Facts) learnRetirement(actor string, versions []replica.Version) {
	a, err := clock.ParseActor(actor)
	if err != nil {
		return
	}
	delete(f.Seals, a)
	if rec, found := RetirementOf(f.codec, versions); found {
		f.Seals[a] = rec
	}
}

// RetirementHorizon records that old Retirement records have been deleted. A node whose catalogue
// knows no retirement at least this recent may have missed one, and can no longer learn of it.
type RetirementHorizon struct {
	_    struct{} `cbor:",toarray"`
	Time uint64   // of the newest deleted record, in Unix milliseconds
}

// RetirementHorizonOf returns the latest time among the versions of the record, or 0 if there are
// none.
func RetirementHorizonOf(c record.Codec, versions []replica.Version) (at uint64) {
	for _, v := range versions {
		if d, err := record.Decode[RetirementHorizon](c, v.Value); err == nil {
			at = max(at, d.Time)
		}
	}
	return at
}

// Youngest returns the time of the most recent completed retirement that the catalogue knows of, in
// Unix milliseconds, or 0 if there is none.
func (f *Facts) Youngest() uint64 {
	at := f.Dropped
	for _, s := range f.Seals {
		if s.Retired {
			at = max(at, s.Time)
		}
	}
	return at
}
