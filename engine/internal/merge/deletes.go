package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Deletes that are taken back.
//
// A device deletes a stock of 100 and puts it back, while the office sells one. The sale wins against the delete, and
// if the put counted as a creation, the stock would be 199. So that put is marked as a restore, which a plan skips if
// the result has a value.
//
// Others sell 40 of 100 and delete the document, and then an old form saves a note. That edit wins against the delete,
// and would bring the 100 back. So a tombstone can keep the value that was deleted, its last value, to which a plan
// applies the edit. That value is the base of the tombstone's record. If a node has dropped it, the role makes the
// plan incomplete, so that it is fetched like any other base.

// Role says that a write has a special meaning for plans. The numbers are stored.
type Role uint8

// The roles.
const (
	NoRole Role = iota
	// Restore puts a deleted value back.
	Restore
	// Undo reverses another edit. Two people can make it from different reads, with the same ID.
	Undo
	// Deletes is a delete whose base is the key's last value.
	Deletes
	// CarriesLast is the tombstone of a key that was absent already. Its base only holds the last value.
	CarriesLast
	// CarriesLost is an edit that gives an absent key the edits of a lost version; see plan_lost.go.
	CarriesLost
)

// Requested returns the Edit.Mark and Edit.KeepsLast with which another write gets this role.
func (r Role) Requested() (_ Role, keepsLast bool) {
	if r.takesBack() {
		return r, false
	}
	return NoRole, r == Deletes || r == CarriesLast
}

// takesBack reports whether a write with this role reverses a delete or another edit.
func (r Role) takesBack() bool { return r == Restore || r == Undo }

func (v Version) role() Role { return NotesOf(v).Mark() }

func (v Version) hasLastValue() bool { return v.role() == Deletes || v.role() == CarriesLast }

// SetMark chooses the role of a drafted write, and gives a tombstone its last value. e may be nil.
func (s *Store) SetMark(k *Key, e *Edit, d *Draft, isDelete bool) {
	if e == nil {
		return
	}
	r := &d.record
	d.role, d.mayMeetUndo = e.Mark, e.KeepsLast
	editsLostValue := !e.LostRead.IsZero() && !isDelete && r.Base.Kind == Present
	switch {
	case editsLostValue && !k.hasValue():
		d.role = CarriesLost
	case !isDelete, !e.KeepsLast, r.Value.Kind == Expired:
	case r.Base.Kind == Present:
		d.role = Deletes
	case r.Base.Kind == Absent:
		if last := s.lastValue(k, e); last.value.Kind == Present {
			d.role, r.Base = CarriesLast, last.value
			d.lastTime = last.time
		}
	}
}

// lastValue returns the last value of an absent key, or Absent. It prefers that of the tombstone whose read was newest
// to the one that the caller has found.
func (s *Store) lastValue(k *Key, e *Edit) datedLast {
	var top *Record
	for _, v := range k.Versions {
		r := s.histories[k.Name].find(v.Dot)
		if r != nil && r.lastValue().Kind == Present && r.outranks(top) {
			top = r
		}
	}
	switch {
	case top != nil:
		return datedLast{top.Base.whole(), top.datedLast(k.Versions).time}
	case e.Last != nil:
		return datedLast{Value{Bytes: e.Last}, e.LastTime}
	}
	return noLast()
}

// lastValue returns Absent if the write has no last value, and Missing if this node lacks it.
func (r *Record) lastValue() Value {
	switch {
	case !r.hasLastValue():
		return Value{Kind: Absent}
	case r.Base.Kind != Present:
		return Value{Kind: Missing}
	}
	return r.Base
}

// datedLast is the last value of a key, or Absent.
type datedLast struct {
	value Value
	// time is that of the newest version in it, or 0 if that is not known.
	time clock.Timestamp
}

func noLast() datedLast { return datedLast{value: Value{Kind: Absent}} }

// datedLast dates a delete's last value by its read, which unlike the parents' records is known to every node. A tombstone
// that only carries the value has that time in its notes, and so needs to be among the siblings.
func (r *Record) datedLast(siblings []Version) datedLast {
	last := datedLast{value: r.lastValue()}
	if r.role() == Deletes && r.Rank.Class == Current {
		last.time = r.Rank.Stamp
	}
	for _, v := range siblings {
		if v.Dot == r.Dot && r.role() == CarriesLast {
			last.time = NotesOf(v).timeOfLast()
		}
	}
	return last
}

// wouldHideRole reports whether a run from start to end would have a write with a role in its middle, or at its end.
func (h *history) wouldHideRole(start clock.Dot, end *Record) bool {
	if end.role() != NoRole {
		return true
	}
	first := h.find(start)
	if first == nil || h.more == nil {
		return false
	}
	return slices.ContainsFunc(h.more.withRole, func(d clock.Dot) bool {
		isAfterStart := d != start && !first.Past.Covers(d)
		return isAfterStart && end.Past.Covers(d)
	})
}

// maxRecordsForUndos is the length of a history from which runs include all edits again, so that plans stay short.
const maxRecordsForUndos = 1024

// wouldHideRevival reports whether a run from start to end would include an edit of a read from before the view. A card with 5
// votes is removed, and an absent member undoes that. Here a late vote brings the card back with 6. By itself that is an edit
// of the card, but a run would add the card as new, and give 11.
func (s *Store) wouldHideRevival(k *Key, start clock.Dot, end *Record) bool {
	h := s.histories[k.Name]
	first := h.find(start)
	if first == nil || len(h.records) >= maxRecordsForUndos {
		return false
	}
	return slices.ContainsFunc(h.records, func(r *Record) bool {
		isAfterStart := r != first && !first.Past.Covers(r.Dot)
		mayBeOfOldRead := r.Start.IsZero() && s.lacksSharedWrite(k, r)
		return isAfterStart && end.Past.Covers(r.Dot) && mayBeOfOldRead
	})
}
