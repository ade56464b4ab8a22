package merge

import (
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Plans in backups.
//
// Records name the dots of their table, and a restore gives all versions new dots of one actor. No version vector can
// then say which of them a client had seen. So a backup saves the plan of an unresolved key instead: the version with
// which it begins, and each edit with its base, in order. A restore gives these edits records that have the same plan.
// Each names the one before it as a parent, and the sibling that descends from the first has the highest rank.
//
// A later write is planned as usual. It has either read the whole key, or continues from one sibling.

// SavedEdit is one version of a saved plan. Its Stamp is the time of the edit.
type SavedEdit struct {
	Version

	// Base is as in a Record. That of the first version is Unknown, unless it is the last value of a delete.
	Base Value
	// BaseIsPrevious says that Base is the value of the edit before this one.
	BaseIsPrevious bool
	// Read is 0, or the time of the newest version in Base.
	Read clock.Timestamp
	// IsSibling is false if a later write has replaced the version, or readers do not see it.
	IsSibling bool
	// IsForBase marks a duplicate within a run. It is not applied to the result, but to the base of the next other edit.
	IsForBase bool
}

// The write of a restored record was made in no view of this table. Its View is one of these instead, so that the formats of
// records need no further field.
const (
	restoredView = math.MaxUint64 - iota
	// restoredForBaseView is that of an edit with IsForBase. Version 0.4.0 would apply it to the result.
	restoredForBaseView
)

// IsRestored reports whether the record comes from a backup.
func (r *Record) IsRestored() bool { return r.View >= restoredForBaseView }

// Save returns the edits of the plan. The last is a sibling, or a hidden tombstone that the key must get too. The siblings are
// the versions that readers see, and the plan may skip some. Save returns nil if the other values would exceed the history
// of a key.
func (p Plan) Save(siblings []Version, rules Rules) []SavedEdit {
	edits := p.savedEdits(siblings)
	if sizeOfSaved(edits) > DefaultKeyBytes {
		edits = squashed(edits)
	}
	edits = endedByVersion(edits, siblings, rules)
	if sizeOfSaved(edits) > DefaultKeyBytes || len(edits) > MaxCalls {
		return nil
	}
	for i := range edits {
		e := &edits[i]
		e.Value = e.Value.whole()
		if e.BaseIsPrevious {
			e.Base = edits[i-1].Value
		}
		e.Base = e.Base.whole()
		if e.Value.Kind == Missing || e.Base.Kind == Missing { // a patch is damaged, or a last value has been dropped
			return nil
		}
	}
	return edits
}

func (p Plan) savedEdits(siblings []Version) []SavedEdit {
	first := savedEdit(step{edit: p.first, base: Version{Value: Value{Kind: Unknown}}, last: p.last}, siblings)
	first.Read = p.last.time
	edits := []SavedEdit{first}
	for _, s := range p.steps {
		for _, duplicate := range s.duplicates {
			e := savedEdit(duplicate, nil)
			e.Dot, e.IsForBase = clock.Dot{}, true
			edits = append(edits, e)
		}
		e, previous := savedEdit(s, siblings), edits[len(edits)-1]
		e.BaseIsPrevious = s.base.Value.Kind == Present && !s.base.Dot.IsZero() && s.base.Dot == previous.Dot
		edits = append(edits, e)
	}
	return edits
}

// savedEdit is the inverse of stepOf.
func savedEdit(s step, siblings []Version) SavedEdit {
	e := SavedEdit{Dot: s.edit.Dot, Stamp: s.edit.Time(), Value: s.edit.Value, Base: asBase(s.base.Value), Read: s.base.Stamp}
	var role Role
	switch hasLastValue := s.edit.hasLastValue() && s.last.value.Kind == Present; {
	case hasLastValue && e.Base.Kind == Absent:
		role, e.Base = CarriesLast, s.last.value
	case hasLastValue:
		role, e.Base = Deletes, s.last.value
	case s.edit.role().takesBack():
		role = s.edit.role()
	}
	var notes Notes
	if at := slices.IndexFunc(siblings, func(v Version) bool { return v.Dot == e.Dot }); at >= 0 {
		e.IsSibling, notes = true, NotesOf(siblings[at])
	}
	SetNotes(&e.Version, newNotes(notes.Stamps(), "", role))
	return e
}

// OwnBytes returns the size of the values that neither a sibling nor the previous edit has.
func (e *SavedEdit) OwnBytes() (n int64) {
	if !e.IsSibling {
		n += e.Value.size()
	}
	if !e.BaseIsPrevious {
		n += e.Base.size()
	}
	return n
}

func sizeOfSaved(edits []SavedEdit) (n int64) {
	for i := range edits {
		n += edits[i].OwnBytes()
	}
	return n
}

// squashed makes one edit of each series in which every edit continues from the one before, as a run does.
func squashed(edits []SavedEdit) []SavedEdit {
	isPlain := func(e *SavedEdit) bool { return e.Value.Kind == Present && e.role() == NoRole }
	out := edits[:1]
	for _, e := range edits[1:] {
		previous := &out[len(out)-1]
		isReplacedEdit := len(out) > 1 && !previous.IsSibling
		if e.BaseIsPrevious && isReplacedEdit && isPlain(previous) && isPlain(&e) {
			previous.Version, previous.IsSibling = e.Version, e.IsSibling
		} else {
			out = append(out, e)
		}
	}
	return out
}

// endedByVersion sees to it that a version of the key descends from every edit, since a plan finds no others. It returns nil
// if none can.
func endedByVersion(edits []SavedEdit, siblings []Version, rules Rules) []SavedEdit {
	end := len(edits)
	addsNothing := func(e SavedEdit) bool { return e.IsForBase || !e.IsSibling && rules.hides(e.Version) }
	for end > 0 && addsNothing(edits[end-1]) {
		end--
	}
	switch {
	case end == 0:
		return nil
	case edits[end-1].IsSibling:
		return edits[:end]
	case end < len(edits) && rules.HidesDeletes:
		// Anna edits the key and deletes it, while two others edit it too. Her delete loses, and her edit counts.
		tombstone := edits[len(edits)-1]
		tombstone.BaseIsPrevious = false // other tombstones may lie between
		return append(edits[:end], tombstone)
	}
	// A client has sent one write twice, and the plan skips the second attempt. But it applies a parent that only this has.
	for _, v := range siblings {
		isSkipped := !slices.ContainsFunc(edits, func(e SavedEdit) bool { return e.Dot == v.Dot })
		if isSkipped {
			return append(edits[:end], SavedEdit{Dot: v.Dot, Stamp: v.Time(), Value: v.Value, Base: v.Value, IsSibling: true})
		}
	}
	return nil
}

// Restore stores the records of a saved plan, whose edits have got new dots. versions are the key's. past covers all that
// the key has had before, and the versions that the plan skips.
func (s *Store) Restore(key string, edits []SavedEdit, versions []Version, past Vector) {
	top := slices.IndexFunc(edits, func(e SavedEdit) bool { return e.IsSibling })
	for i, e := range edits {
		r := Record{Version: e.Version, Base: e.Base, BaseIsParent: e.BaseIsPrevious, Past: past, Rank: e.rank(), View: restoredView}
		if i > 0 {
			r.Parents = []clock.Dot{edits[i-1].Dot}
		}
		if i > 1 {
			// With the previous edit as its only parent, a delete would seem to cancel that; see plan_creations.go.
			r.Parents = append(r.Parents, edits[0].Dot)
		}
		if i > 0 && i <= top { // a plan follows partial writes back to where they began
			r.IsPartial, r.Past = true, nil
		}
		if e.IsForBase {
			r.View = restoredForBaseView
		}
		if i == top {
			r.Rank = rankAbove(e, edits[i+1:])
		}
		s.add(key, &r)
	}
	for _, v := range versions {
		if past.Covers(v.Dot) {
			s.add(key, &Record{Version: v, Base: Value{Kind: Unknown}, Rank: Rank{Class: Late, Stamp: v.Stamp}, View: restoredView})
		}
	}
	h := s.histories[key]
	s.compact(h, versions)
	s.limit(h, versions, s.valueBytes(h, versions))
}

// rank is below the edit's own time. Otherwise the records of the other edits might seem to precede it, and be collected.
func (e SavedEdit) rank() Rank {
	if e.Read == 0 || e.Stamp == 0 {
		return Rank{Class: Late, Stamp: max(e.Stamp, 1)}
	}
	return Rank{Class: Current, Stamp: min(e.Read, e.Stamp-1)}
}

// rankAbove returns the rank of an edit, raised above that of every sibling among the others.
func rankAbove(e SavedEdit, others []SavedEdit) Rank {
	rank := e.rank().atLeast(Rank{Class: Late}) // the highest of its class
	for _, o := range others {
		if r := o.rank(); o.IsSibling && r.Class == Current {
			rank = rank.atLeast(Rank{Class: Current, Stamp: r.Stamp + 1})
		}
	}
	return rank
}
