package merge

// What the client of a write had seen. No merge depends on this, and nodes may know different amounts of it. It tells
// whose changes a removal has discarded unseen.

import (
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// Seen is the ancestry of a write, as far as its node still has the records.
type Seen struct {
	// writes are the ancestors that the records name, and past has those that the version vectors of reads add.
	writes map[fieldstamp.Origin]bool
	past   Vector
	// oldest are the ancestors whose own ancestry is not known.
	oldest []ancestor
}

type ancestor struct {
	origin fieldstamp.Origin
	// accepted is the highest timestamp if it is not known.
	accepted clock.Timestamp
}

// SeenBy returns the write d of a key with its ancestors.
func (s *Store) SeenBy(key string, d clock.Dot) Seen {
	h, seen := s.histories[key], Seen{writes: map[fieldstamp.Origin]bool{}}
	for next := []clock.Dot{d}; len(next) > 0; next = next[1:] {
		origin := fieldstamp.OriginOf(next[0])
		if seen.writes[origin] {
			continue
		}
		seen.writes[origin] = true
		switch r := h.find(next[0]); {
		case r == nil, r.IsPlaceholder:
			seen.oldest = append(seen.oldest, ancestor{origin, s.stampOf(key, next[0], r)})
		case r.hasUnnamedEdits():
			seen.oldest = append(seen.oldest, ancestor{accepted: r.Stamp})
		case r.IsPartial:
			next = append(next, r.Parents...)
		default:
			seen.past = seen.past.joined(r.Past)
		}
	}
	return seen
}

// stampOf takes the write's record, or nil.
func (s *Store) stampOf(key string, d clock.Dot, r *Record) clock.Timestamp {
	if r != nil {
		return r.Stamp
	}
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.items[i].stamp
	}
	return math.MaxUint64
}

// Has reports whether the ancestry certainly has an edit.
func (s Seen) Has(edit fieldstamp.Stamp) bool {
	return s.writes[edit.Origin] || s.past.coversOrigin(edit.Origin)
}

// Lacks reports whether the ancestry certainly lacks an edit. A version vector leaves out retired actors, so it proves
// nothing about one that is not among the members.
func (s Seen) Lacks(edit fieldstamp.Stamp, isOfMember bool) bool {
	isInVector := s.past.coversOrigin(fieldstamp.Origin{Actor: edit.Origin.Actor})
	if s.Has(edit) || len(s.past) > 0 && !isInVector && !isOfMember {
		return false
	}
	return !slices.ContainsFunc(s.oldest, func(a ancestor) bool {
		if a.origin.Actor == edit.Origin.Actor {
			return edit.Origin.Counter < a.origin.Counter
		}
		return edit.Time <= a.accepted
	})
}

func (v Vector) coversOrigin(o fieldstamp.Origin) bool {
	return slices.ContainsFunc(v, func(d clock.Dot) bool { return fieldstamp.OriginOf(d).Actor == o.Actor && d.Counter >= o.Counter })
}
