package value

// Deletes.
//
// A tombstone has only a timestamp, so it overrides whatever began earlier, even on the other side of
// a network split. That is right for a SET, which is ordered by time anyway. But a counter, hash or set
// that the other side has created is another thing with the same name. So DEL leaves an empty value
// instead, which reads as absent and says what was removed:
//
//   - Earlier SETs lose against it, as they do against a tombstone.
//   - With EndGenerations, the generations that it saw end, with all their concurrent changes. They are
//     recorded as a version vector: for each origin, the time before which its generations have ended.
//     The origin of a generation is that of the line or writer that began with it, or else is noted.
//   - With RemoveSeen, the fields that it saw are removed as by HDEL, and each line records how much of
//     it was removed (counter.go).
//
// This history stays with the key when it is created again, and a SET discards it.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Deletion says what a DEL does to concurrent changes.
type Deletion uint8

// The ways to delete.
const (
	// LeaveTombstone is for values that never merge, and for members that know no other way.
	LeaveTombstone Deletion = iota
	// EndGenerations overrides concurrent changes of the value, but not a key created concurrently.
	EndGenerations
	// RemoveSeen overrides no concurrent increment or field.
	RemoveSeen
)

// maxEndedOrigins is the length of history.ended from which a DEL shortens it.
const maxEndedOrigins = 8

// history is what a value knows about deletes. It is never changed in place, and nil if it is empty.
type history struct {
	// deleted is the time of the last DEL, and endedAll that of the last with EndGenerations. Strings
	// set before the former have lost, and so have generations of unknown origin before the latter.
	deleted, endedAll clock.Timestamp
	// ended has one element for each origin, sorted by origin.
	ended []originTime
	// begun names the origin of generations with which no line or writer begins.
	begun []originTime
}

type originTime struct {
	origin uint64
	time   clock.Timestamp
}

// orEmpty returns a copy whose slices can be appended to.
func (h *history) orEmpty() history {
	if h == nil {
		return history{}
	}
	return history{h.deleted, h.endedAll, slices.Clip(h.ended), slices.Clip(h.begun)}
}

// Delete implements DEL. A string that is not a number leaves a tombstone, as it was set by time too.
func (v *Value) Delete(by Author) {
	if by.Deletion == LeaveTombstone || !v.IsMergeable() {
		*v = Deleted()
		return
	}
	v.empty(by)
}

// DeleteUnseen implements the DEL of a key that is absent here, but may exist at an unreachable member. Earlier
// SETs lose against it, while a counter, hash or set that was created there stays.
func (v *Value) DeleteUnseen(by Author) {
	if by.Deletion == LeaveTombstone { // members of that release know no delete of an absent key
		*v = Deleted()
		return
	}
	if v.Kind == Absent {
		// Created must not be 0, or the value would take its version's timestamp and override everything earlier.
		v.Kind, v.Created = Tombstone, max(v.Cleared, 1)
	}
	by.Deletion = RemoveSeen
	v.empty(by)
}

// DeleteAllEarlier implements a DEL that overrides every earlier write, seen or not. It differs from a tombstone
// only in being stored even if the key is absent.
func (v *Value) DeleteAllEarlier(by Author) {
	*v = Deleted()
	v.DeleteUnseen(by)
}

// IsMergeable reports whether the value is a number or a collection, or what a delete has left of one.
func (v *Value) IsMergeable() bool {
	return v.mergesAs() > String || v.history != nil || v.isFloatString()
}

// SetZero implements a SET of "0", except for its expiry time. It deletes the key and creates a counter,
// so that sides which both start from zero add up.
func (v *Value) SetZero(by Author) {
	if by.Deletion == LeaveTombstone {
		*v = NewString([]byte("0"))
		return
	}
	v.empty(by)
	v.beginGeneration(by, Counter)
	v.lines = append(v.lines, setLine(by.Stamp, 0))
	v.noteOrigin(by)
}

func (v *Value) empty(by Author) {
	v.stampIfNew(by.Stamp)
	h := v.history.orEmpty()
	h.deleted = by.Stamp
	if v.mergesAs() == Counter || v.isFloatString() {
		v.Kind = Counter
	} else if v.Kind == String {
		v.Kind = Tombstone
	}
	if by.Deletion == EndGenerations {
		v.endGenerations(by, &h)
	} else {
		v.removeSeen()
	}
	v.history, v.text, v.Expires = &h, nil, 0
}

func (v *Value) removeSeen() {
	v.lines = slices.DeleteFunc(v.lines, line.isSet) // history.deleted stands for them
	for i := range v.lines {
		v.lines[i].removeAll()
	}
	if v.fields != nil {
		v.fields = &collection{writers: v.fields.writers, unusedSince: v.fields.unusedSince}
	}
}

// endGenerations ends whatever each writer had begun up to its last change. A change at by.Stamp has
// never been stored, so nothing concurrent builds on it, and a generation can begin there again.
func (v *Value) endGenerations(by Author, h *history) {
	end := func(origin uint64, last clock.Timestamp) {
		if origin > foldedOrigin {
			h.ended = append(h.ended, originTime{origin, min(last+1, by.Stamp)})
		} else if origin == foldedOrigin {
			v.Cleared = max(v.Cleared, last+1)
		}
	}
	for w := range v.writers {
		end(w.origin, w.last)
	}
	for _, b := range h.begun {
		end(b.origin, b.time)
	}
	h.endedAll, h.begun, h.ended = by.Stamp, nil, latestOfEach(h.ended, v.Cleared)
	if len(h.ended) > maxEndedOrigins {
		for _, e := range h.ended {
			if e.time <= by.Horizon { // this DEL has seen every generation that began before then
				v.Cleared = max(v.Cleared, e.time)
			}
		}
		h.ended = latestOfEach(h.ended, v.Cleared)
	}
	v.Created, v.lines = max(v.Created, v.Cleared), nil
	if v.fields != nil {
		v.fields = &collection{}
	}
}

// latestOfEach returns the latest time of each origin, unless cleared implies it. It reuses the slice.
func latestOfEach(all []originTime, cleared clock.Timestamp) []originTime {
	all = slices.DeleteFunc(all, func(e originTime) bool { return e.time <= cleared })
	slices.SortFunc(all, func(a, b originTime) int { return cmp.Or(cmp.Compare(a.origin, b.origin), cmp.Compare(b.time, a.time)) })
	return slices.CompactFunc(all, func(a, b originTime) bool { return a.origin == b.origin })
}

// writers yields the writers of a collection, or of the lines of a counter.
func (v *Value) writers(yield func(writer) bool) {
	for _, l := range v.lines {
		if !yield(l.writer) {
			return
		}
	}
	if v.fields != nil {
		slices.Values(v.fields.writers)(yield)
	}
}

// noteOrigin records who has begun the generation that begins now.
func (v *Value) noteOrigin(by Author) {
	if by.Deletion == EndGenerations {
		h := v.history.orEmpty()
		h.begun, v.history = []originTime{{by.Origin, by.Stamp}}, &h
	}
}

// hasEnded reports whether a delete in h has ended one of the value's generations. If two nodes have
// begun one at the same timestamp, it must have seen both.
func (v *Value) hasEnded(generation clock.Timestamp, h *history) bool {
	if h == nil || generation >= h.endedAll {
		return false
	}
	isSpared := func(origin uint64, began clock.Timestamp) bool {
		return began == generation && origin > foldedOrigin &&
			!slices.ContainsFunc(h.ended, func(e originTime) bool { return e.origin == origin && generation < e.time })
	}
	for w := range v.writers {
		if isSpared(w.origin, w.first) {
			return false
		}
	}
	return !slices.ContainsFunc(v.history.orEmpty().begun, func(b originTime) bool { return isSpared(b.origin, b.time) })
}

// generations yields that of each line or entry.
func (v *Value) generations(yield func(clock.Timestamp) bool) {
	for _, l := range v.lines {
		if !yield(l.created) {
			return
		}
	}
	for e := range v.fields.entries {
		if !yield(e.created) {
			return
		}
	}
}

// generation returns the one to which a change belongs. That is the latest, unless it has ended and an
// earlier one was spared.
func (v *Value) generation() clock.Timestamp {
	if v.Created == 0 {
		return 0 // as in every strong table. Looking at a field would copy a changed collection
	}
	h := v.history.orEmpty()
	h.endedAll++ // the batch of the last DEL may also have begun the generation that it deleted
	if v.hasEnded(v.Created, &h) {
		for generation := range v.generations {
			return generation
		}
	}
	return v.Created
}

// isDeleted reports whether the last thing that happened to the key was a DEL.
func (v *Value) isDeleted() bool {
	return v.Kind == Tombstone || v.history != nil && v.history.deleted >= v.Created && !v.Exists()
}

// isSetToZero reports whether nothing has been counted since SetZero.
func (v *Value) isSetToZero() bool {
	return v.history != nil && v.Kind == Counter && v.Exists() && sumOf(v.lines) == 0 && !v.hasDecimals() &&
		!slices.ContainsFunc(v.lines, func(l line) bool { return !l.isSet() && !l.isRemoved() })
}

// asPlain returns what Delete and SetZero stand for: a tombstone or a string. Other values stay as they are.
func (v *Value) asPlain() Value {
	var out Value
	switch {
	case v.history != nil && v.isDeleted():
		out = Deleted()
	case v.isSetToZero():
		out = NewString([]byte("0"))
	default:
		return *v
	}
	out.stampIfNew(max(v.Created, v.history.deleted))
	out.Expires = v.Expires
	return out
}

// mergeHistories leaves out what cleared implies.
func mergeHistories(siblings []Value, cleared clock.Timestamp) *history {
	var out history
	for _, s := range siblings {
		if h := s.history; h != nil {
			out = history{max(out.deleted, h.deleted), max(out.endedAll, h.endedAll), append(out.ended, h.ended...), append(out.begun, h.begun...)}
		}
	}
	if out.deleted < cleared && len(out.begun) == 0 || out.deleted == 0 && len(out.begun) == 0 {
		return nil
	}
	slices.SortFunc(out.begun, func(a, b originTime) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.origin, b.origin)) })
	return &history{out.deleted, out.endedAll, latestOfEach(out.ended, cleared), slices.Compact(out.begun)}
}

// dropUnusedOrigins forgets who began the generations of which nothing remains. The next DEL must still
// end these, and the writers of a collection tell it how. A counter needs the note until they have ended.
func (v *Value) dropUnusedOrigins() {
	if v.history == nil || len(v.history.begun) == 0 {
		return
	}
	isUsed := map[clock.Timestamp]bool{v.Created: true}
	for generation := range v.generations {
		isUsed[generation] = true
	}
	h := v.history.orEmpty()
	h.begun = slices.DeleteFunc(slices.Clone(h.begun), func(b originTime) bool {
		return !isUsed[b.time] && (v.Kind != Counter || v.overrides(v, b.time))
	})
	v.history = &h
}
