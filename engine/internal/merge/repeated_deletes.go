package merge

import (
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// Values that are deleted twice.
//
// Anna and Ben both delete a stock of 10, and Anna creates one of 1. A handler that counts a delete as 0 would subtract the 10
// for each of them, and give -9. So the second delete is applied as that of an absent key, together with the edits that only
// its client had seen (plan_creations.go). There are two ways to recognize it:
//
//   - Its node did not have the first delete. Collection then keeps the record of that until the two have been merged,
//     so every plan finds it. A run would hide it, and therefore does not include the first delete of a view.
//   - Its node had the first delete, whose record may be gone. That node looks among the overwritten values, and stores the
//     second delete without a base.

// deletesValue reports whether r is a delete whose client has read a value, and is in no run.
func (r *Record) deletesValue() bool {
	hasReadValue := r.Base.Kind != Absent && r.role() != CarriesLast && !r.IsPlaceholder
	return r.Value.Kind == Absent && hasReadValue && r.Start.IsZero()
}

// deletes returns the records for which deletesValue is true.
func (h *history) deletes() []*Record {
	if h == nil || h.more == nil {
		return nil
	}
	return h.more.deletes
}

// wouldHideDelete reports whether a run from start to end would include a delete that must keep its record.
func (h *history) wouldHideDelete(start clock.Dot, end *Record) bool {
	first := h.find(start)
	if first == nil {
		return false
	}
	isEarlierInView := func(o *Record) bool { return o.View == end.View && end.Past.Covers(o.Dot) }
	isInRun := func(o *Record) bool { return end.Past.Covers(o.Dot) && !first.Past.Covers(o.Dot) }
	isFirstOfView := end.deletesValue() && !slices.ContainsFunc(h.deletes(), isEarlierInView)
	return isFirstOfView || slices.ContainsFunc(h.deletes(), isInRun)
}

// needsDelete reports whether r deletes a value or takes a delete back, and a record that stays has not seen it.
//
// Both sides of a network split have deleted a value. A plan that begins with one side must find that side's delete, and
// whether it was taken back, for as long as it applies the other's edits. Otherwise nodes would merge differently.
func (h *history) needsDelete(r *Record, isObsolete func(*Record) bool) bool {
	isAboutDelete := r.deletesValue() || r.role().takesBack()
	return isAboutDelete && slices.ContainsFunc(h.records, func(o *Record) bool { return o.hasNotSeen(r) && !isObsolete(o) })
}

// editsDeletedValue reports whether all that the client of a step's write has read is deleted when the plan reaches that step.
func (p *planner) editsDeletedValue(first *Record, at int) bool {
	r := p.find(p.steps[at].edit.Dot)
	// The write has replaced a version that it has read, so its node had no delete of that.
	isConcurrent := r.hasEdit() && !p.steps[at].isRun && r.Rank.Class == Current
	if !isConcurrent {
		return false
	}
	isApplied := func(o *Record) bool {
		return o == first || first.Past.Covers(o.Dot) || slices.ContainsFunc(p.steps[:at], func(s step) bool { return s.edit.Dot == o.Dot })
	}
	// Anna deletes a card by mistake and puts it back, while Ben deletes it on purpose.
	isTakenBack := func(deletion *Record) bool {
		return slices.ContainsFunc(p.all(), func(o *Record) bool {
			return o.role().takesBack() && isApplied(o) && (o.Past.Covers(deletion.Dot) || slices.Contains(o.Parents, deletion.Dot))
		})
	}
	return slices.ContainsFunc(p.deletes(), func(deletion *Record) bool {
		isKept := func(parent clock.Dot) bool { return !p.hasRead(first, deletion, parent) }
		return !slices.ContainsFunc(r.Parents, isKept) && isApplied(deletion) && !isTakenBack(deletion)
	})
}

// hasRead reports whether the client of r has seen a version. It uses only the records that a plan from first needs.
func (p *planner) hasRead(first, r *Record, d clock.Dot) bool {
	for range p.all() { // the count ends the loop if damaged records form a cycle
		if r.Past.Covers(d) || slices.Contains(r.Parents, d) {
			return true
		}
		if !r.IsPartial || first.Past.Covers(r.Parents[0]) {
			return false
		}
		if r = p.find(r.Parents[0]); r == nil {
			return false
		}
	}
	return false
}

// NoteRepeatedDelete removes the base of a drafted delete if this node knows that its value has been deleted already.
func (s *Store) NoteRepeatedDelete(k *Key, d *Draft) {
	r := &d.record
	isLate := len(r.Parents) > 0 && !slices.ContainsFunc(k.Versions, func(v Version) bool { return d.Replaces(v.Dot) })
	reachesHandler := !k.HidesDeletes && k.hasValue()
	isKept := func(p clock.Dot) bool { return !s.isDeletedSince(k, p) }
	if isLate && reachesHandler && !slices.ContainsFunc(r.Parents, isKept) {
		r.Base, r.BaseIsParent, d.isBaseBorrowed = Value{Kind: Absent}, false, false
	}
}

// noteDeletesBetween marks the values that a peer's versions have just overwritten, if a delete came in between. After a network
// split, a node gets only the key's new value, and the record of the delete.
func (s *Store) noteDeletesBetween(h *history, before, after []Version) {
	// A delete that has missed one of the siblings has not left the key absent.
	i := slices.IndexFunc(h.deletes(), func(r *Record) bool {
		return !slices.ContainsFunc(before, func(v Version) bool { return v.Value.Kind == Present && !r.Past.Covers(v.Dot) })
	})
	for _, v := range before {
		isDeletedValue := i >= 0 && v.Value.Kind == Present && !hasDot(after, v.Dot)
		if !isDeletedValue {
			continue
		}
		if at := s.indexOfOverwritten(h.key, v.Dot); at >= 0 {
			o := &s.overwritten.items[at]
			o.deleteStamp = max(o.deleteStamp, h.deletes()[i].Stamp)
		}
	}
}

// isDeletedSince reports whether the key is known to have been deleted, and not put back, since a version was replaced.
func (s *Store) isDeletedSince(k *Key, d clock.Dot) (is bool) {
	at := s.indexOfOverwritten(k.Name, d)
	if at < 0 {
		return false
	}
	hash := xxh3.HashString(k.Name)
	for _, o := range s.overwritten.items[at:] {
		if o.key == hash {
			is = is && !o.notes.Mark().takesBack() || o.deleteStamp != 0
		}
	}
	return is && !slices.ContainsFunc(k.Versions, func(v Version) bool { return v.role().takesBack() })
}
