package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Succession gives the lost writes of a finalized actor to another actor, its successor. They keep their counters,
// so that records and version vectors still say which write had seen which.
type Succession struct {
	Actor, Successor clock.Actor
	// Accepted are the writes that the actor keeps, and Had those that this node has.
	Accepted, Had clock.Entry
	// AuthorOf returns the metadata that a version must store once it has the successor's dot.
	AuthorOf func(Version) *Metadata
}

// IsLost reports whether the successor gets a write. A parent that this node has never had keeps its name: under that of
// an actor which is not in the clock, it would count as contained in every version.
func (s *Succession) IsLost(d clock.Dot) bool {
	return d.Actor == s.Actor && s.Had.Has(d.Counter) && !s.Accepted.Has(d.Counter)
}

// CoversLost reports whether a vector with this counter for the actor covers a write that is not accepted.
func (s *Succession) CoversLost(last uint64) bool { return last > s.Accepted.Base }

// Dot returns the name that a write has from now on.
func (s *Succession) Dot(d clock.Dot) clock.Dot {
	if s.IsLost(d) {
		d.Actor = s.Successor
	}
	return d
}

// vector returns a vector that covers the same writes under their new names.
func (s *Succession) vector(v Vector) Vector {
	last := v.Get(s.Actor)
	if !s.CoversLost(last) {
		return v
	}
	out := slices.DeleteFunc(slices.Clone(v), func(d clock.Dot) bool { return d.Actor == s.Actor })
	if kept := min(last, s.Accepted.Max()); kept > 0 {
		out = append(out, clock.Dot{Actor: s.Actor, Counter: kept})
	}
	return out.joined(Vector{{Actor: s.Successor, Counter: last}})
}

func (s *Succession) concerns(r *Record) bool {
	return s.IsLost(r.Dot) || s.IsLost(r.Start) || slices.ContainsFunc(r.Parents, s.IsLost) || s.CoversLost(r.Past.Get(s.Actor))
}

func (s *Succession) record(r Record) Record {
	if s.IsLost(r.Dot) {
		r.Author = s.AuthorOf(r.Version)
	}
	r.Dot, r.Start, r.Past, r.Parents = s.Dot(r.Dot), s.Dot(r.Start), s.vector(r.Past), slices.Clone(r.Parents)
	for i, d := range r.Parents {
		r.Parents[i] = s.Dot(d)
	}
	return r
}

// findRenamed returns the record of a lost write that another member has brought under its successor's name, or nil. A
// successor has the origin of its actor.
func (h *history) findRenamed(d clock.Dot) *Record {
	for _, r := range h.all() {
		if r.Dot.Counter == d.Counter && r.Dot.Actor.Origin() == d.Actor.Origin() {
			return r
		}
	}
	return nil
}

// RenameLost applies a succession to the records and the ID log. It returns the keys that have the record of a lost
// write, sorted.
func (s *Store) RenameLost(by *Succession) (keys []string) {
	hasRenamedIDs := false
	for id, d := range s.ids.dots {
		if by.IsLost(d) {
			s.ids.dots[id], hasRenamedIDs = by.Dot(d), true
		}
	}
	if hasRenamedIDs {
		// The node restarts, and a client then repeats one of these writes. With the old dot from the disk, the repetition
		// would wait for the members to confirm a dot that none of them will ever have.
		s.ids.disk.replaceChunks(len(s.ids.queue.items))
	}
	for _, h := range s.sorted() {
		if !slices.ContainsFunc(h.records, by.concerns) {
			continue
		}
		if slices.ContainsFunc(h.records, func(r *Record) bool { return by.IsLost(r.Dot) }) {
			keys = append(keys, h.key)
		}
		s.renameIn(h, by)
	}
	// If this node has made the lost writes, its log has their IDs. Report must be able to say so under their new dots.
	if last := s.ids.authors.Get(by.Actor); by.CoversLost(last) && len(keys) > 0 {
		s.ids.authors, s.ids.disk.isHeaderStale = s.ids.authors.joined(Vector{{Actor: by.Successor, Counter: last}}), true
	}
	return keys
}

func (s *Store) renameIn(h *history, by *Succession) {
	renamed := make([]Record, len(h.records))
	for i, r := range h.records {
		renamed[i] = by.record(*r)
	}
	s.Remove(h.key)
	for i := range renamed {
		// Another member that was forgotten too may have brought the same record under its new dot already.
		if !s.HasRecordOrPlaceholder(h.key, renamed[i].Dot) {
			s.add(h.key, &renamed[i])
		}
	}
	s.histories[h.key].dropped = h.dropped
	s.keepCompaction(h, by.Dot)
}
