package merge

// What the client of a write had seen. It tells whose changes a removal has discarded unseen. Nodes may know different
// amounts of it, so no merge depends on a Seen. Merges use only the times of the last read in a write's notes (last_read.go).

import (
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// Seen is the ancestry of a write, as far as it is known.
type Seen struct {
	// writes are the ancestors that the records name, and past has those that the version vectors of reads add.
	writes map[fieldstamp.Origin]bool
	past   originVector
	gaps   []ancestryGap

	// hasLastRead says that newest is known, and that a gap has only edits of the write's own author.
	hasLastRead bool
	newest      int64
	author      string
}

// ancestryGap is an ancestor whose own ancestry is not known.
type ancestryGap struct {
	origin fieldstamp.Origin
	// accepted is the highest timestamp if it is not known.
	accepted clock.Timestamp
}

// SeenBy returns the ancestry of the base in a call of a key's plan.
func (s *Store) SeenBy(key string, call Stamps) Seen {
	seen := Seen{writes: map[fieldstamp.Origin]bool{}, author: call.read.Author.Writer()}
	if read := NotesOf(call.read).lastRead(); read != "" {
		seen.hasLastRead = true
		seen.newest, _ = read.parse(&seen.past)
	}
	for next := []clock.Dot{call.read.Dot}; len(next) > 0; next = next[1:] {
		origin := fieldstamp.OriginOf(next[0])
		if seen.writes[origin] {
			continue
		}
		seen.writes[origin] = true
		switch r := s.histories[key].find(next[0]); {
		case r == nil && seen.hasLastRead:
			seen.gaps = append(seen.gaps, ancestryGap{origin: origin}) // mayHaveInGap needs no time then
		case r == nil:
			seen.gaps = append(seen.gaps, ancestryGap{origin, s.stampOfOverwritten(key, next[0])})
		case r.IsPlaceholder:
			seen.gaps = append(seen.gaps, ancestryGap{origin, r.Stamp})
		case r.hasUnnamedEdits():
			seen.gaps = append(seen.gaps, ancestryGap{accepted: r.Stamp})
		case r.IsPartial:
			next = append(next, r.Parents...)
		default:
			for _, d := range r.Past {
				seen.past = seen.past.with(fieldstamp.OriginOf(d))
			}
		}
	}
	return seen
}

func (s *Store) stampOfOverwritten(key string, d clock.Dot) clock.Timestamp {
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.items[i].stamp
	}
	return math.MaxUint64
}

// Has reports whether the ancestry certainly has an edit.
func (s *Seen) Has(edit fieldstamp.Stamp) bool {
	i, isInVector := s.past.find(edit.Origin.Actor)
	return s.writes[edit.Origin] || isInVector && edit.Origin.Counter <= s.past[i].Counter
}

// Lacks reports whether the ancestry certainly lacks an edit. isOfMember says that its actor is among the members.
func (s *Seen) Lacks(edit fieldstamp.Stamp, isOfMember bool) bool {
	if s.Has(edit) || s.mayHaveInGap(edit) {
		return false
	}
	// A version vector leaves out retired actors. If a node has restarted twice since the read, only the time shows that the
	// edits in between were not read.
	_, isInVector := s.past.find(edit.Origin.Actor)
	isAfterRead := s.hasLastRead && edit.Time.Time().UnixMilli() > s.newest
	hasNoVector := len(s.past) == 0 && !s.hasLastRead
	return isInVector || isOfMember || isAfterRead || hasNoVector
}

func (s *Seen) mayHaveInGap(edit fieldstamp.Stamp) bool {
	if s.hasLastRead {
		return len(s.gaps) > 0 && edit.Writer == s.author
	}
	// Ben's removal names no read, but it cannot have seen the votes that were cast after a node had accepted it.
	return slices.ContainsFunc(s.gaps, func(g ancestryGap) bool {
		if g.origin.Actor == edit.Origin.Actor {
			return edit.Origin.Counter < g.origin.Counter
		}
		return edit.Time <= g.accepted
	})
}
