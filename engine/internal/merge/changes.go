package merge

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Change is a record that must be written to disk, or removed from it.
type Change struct {
	Key string
	Dot clock.Dot

	record *Record
}

// Record returns the record to write. ok is false if it is to be removed.
func (c Change) Record() (r Record, ok bool) {
	if c.record == nil {
		return r, false
	}
	r = *c.record
	r.expand()
	return r, true
}

// deferredBytes bounds the whole values of the deferred records that one call of TakeChanges returns.
const deferredBytes = 2 << 20

// TrackChanges starts or stops the tracking of changes. With all, every existing record counts as
// changed. Those with patches are spread over several calls of TakeChanges, because their whole values may not fit
// into memory together. After a crash between those, a merge has to fetch the rest from another member.
func (s *Store) TrackChanges(isOn, all bool) {
	s.dirty, s.deferred = nil, nil
	if !isOn {
		return
	}
	s.dirty = map[clock.Dot]string{}
	if !all {
		return
	}
	for _, h := range s.sorted() {
		for _, r := range h.records {
			if r.Value.patched != nil || r.Base.patched != nil {
				s.deferred = append(s.deferred, Change{Key: h.key, Dot: r.Dot})
			} else {
				s.markDirty(h.key, r)
			}
		}
	}
}

// HasChanges reports whether TakeChanges would return anything.
func (s *Store) HasChanges() bool { return len(s.dirty) > 0 || len(s.deferred) > 0 }

// TakeChanges returns the changes since the last call, sorted by dot. The records are valid until
// the store is next changed.
func (s *Store) TakeChanges() []Change {
	if !s.HasChanges() {
		return nil
	}
	s.markDeferredDirty()
	out := make([]Change, 0, len(s.dirty))
	for _, d := range slices.SortedFunc(maps.Keys(s.dirty), clock.Dot.Compare) {
		key := s.dirty[d]
		out = append(out, Change{Key: key, Dot: d, record: s.histories[key].find(d)})
	}
	s.dirty = map[clock.Dot]string{} // a cleared map would keep its memory
	return out
}

func (s *Store) markDeferredDirty() {
	for room := int64(deferredBytes); room > 0 && len(s.deferred) > 0; s.deferred = s.deferred[1:] {
		c := s.deferred[0]
		if r := s.histories[c.Key].find(c.Dot); r != nil {
			s.markDirty(c.Key, r)
			room -= r.Value.size() + r.Base.size()
		}
	}
	if len(s.deferred) == 0 {
		s.deferred = nil
	}
}

func (s *Store) markDirty(key string, r *Record) { s.MarkChanged(key, r.Dot) }

// MarkChanged makes the next TakeChanges return the record of a write, or its removal if there is none.
func (s *Store) MarkChanged(key string, d clock.Dot) {
	if s.dirty != nil {
		s.dirty[d] = key
	}
}
