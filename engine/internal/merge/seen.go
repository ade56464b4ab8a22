package merge

// What the client of a write had seen. No merge depends on this. It tells whose changes a removal has discarded unseen.
//
// The record of a full read has its version vector. But a form that saves repeatedly names only its own previous write,
// whose record may be gone, and some writes of a device name nothing. So the answer to such a write passes the client's
// last read on in its context, and the next write has that in its notes.

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// LastRead describes the last read in which a client has got the edits of others, or is "" if that is not known. It has
// the time of the newest version in Unix milliseconds, and then the version vector with actors as in field stamps.
type LastRead string

// maxLastReadBytes is what a context has room for. That is enough for about 30 actors.
const maxLastReadBytes = 255

// NewLastRead takes the time of the newest version that was read, which is 0 if there was none.
func NewLastRead(newest int64, vectors ...clock.Context) LastRead {
	s := Seen{newest: newest, past: map[uint32]uint64{}}
	for _, vector := range vectors {
		for actor, counter := range vector {
			s.addPast(fieldstamp.OriginOf(clock.Dot{Actor: actor, Counter: counter}))
		}
	}
	return s.lastRead()
}

// JoinLastReads returns the read of a value that was merged from the values of several.
func JoinLastReads(reads []LastRead) LastRead {
	if len(reads) == 0 || slices.Contains(reads, "") {
		return ""
	}
	s := Seen{past: map[uint32]uint64{}}
	for _, read := range reads {
		s.addRead(read)
	}
	return s.lastRead()
}

// Seen is the ancestry of a write, as far as it is known.
type Seen struct {
	// writes are the ancestors that the records name, and past has those that the version vectors of reads add.
	writes map[fieldstamp.Origin]bool
	past   map[uint32]uint64
	// hasGap is set if the record of an ancestor is missing.
	hasGap bool

	// hasLastRead says that newest is known, and that a gap has only edits of the write's own author.
	hasLastRead bool
	newest      int64
	author      string
}

// SeenBy returns the ancestry of the base in a call of a key's plan.
func (s *Store) SeenBy(key string, call Stamps) Seen {
	seen := Seen{writes: map[fieldstamp.Origin]bool{}, past: map[uint32]uint64{}, author: call.read.Author.Writer()}
	seen.addRead(NotesOf(call.read).lastRead())
	for next := []clock.Dot{call.read.Dot}; len(next) > 0; next = next[1:] {
		origin := fieldstamp.OriginOf(next[0])
		if seen.writes[origin] {
			continue
		}
		seen.writes[origin] = true
		switch r := s.histories[key].find(next[0]); {
		case r == nil, r.IsPlaceholder, r.hasUnnamedEdits():
			seen.hasGap = true
		case r.IsPartial:
			next = append(next, r.Parents...)
		default:
			for _, d := range r.Past {
				seen.addPast(fieldstamp.OriginOf(d))
			}
		}
	}
	return seen
}

// Has reports whether the ancestry certainly has an edit.
func (s *Seen) Has(edit fieldstamp.Stamp) bool {
	last, isInVector := s.past[edit.Origin.Actor]
	return s.writes[edit.Origin] || isInVector && edit.Origin.Counter <= last
}

// Lacks reports whether the ancestry certainly lacks an edit. isOfMember says that its actor is among the members.
func (s *Seen) Lacks(edit fieldstamp.Stamp, isOfMember bool) bool {
	mayBeInGap := s.hasGap && (!s.hasLastRead || edit.Writer == s.author)
	if s.Has(edit) || mayBeInGap {
		return false
	}
	// A version vector leaves out retired actors. If a node has restarted twice since the read, only the time shows that the
	// edits in between were not read.
	_, isInVector := s.past[edit.Origin.Actor]
	isAfterRead := s.hasLastRead && edit.Time.Time().UnixMilli() > s.newest
	return isInVector || isOfMember || isAfterRead || len(s.past) == 0 && !s.hasLastRead
}

func (s *Seen) addPast(o fieldstamp.Origin) { s.past[o.Actor] = max(s.past[o.Actor], o.Counter) }

func (s *Seen) addRead(read LastRead) {
	if read == "" {
		return
	}
	p := varfield.NewParser([]byte(read), io.ErrUnexpectedEOF)
	s.hasLastRead = true
	s.newest = max(s.newest, int64(p.Number()))
	for len(p.Left()) > actorOfOriginBytes {
		s.addPast(fieldstamp.Origin{Actor: binary.BigEndian.Uint32(p.Take(actorOfOriginBytes)), Counter: p.Number()})
	}
}

const actorOfOriginBytes = 4

func (s *Seen) lastRead() LastRead {
	b := binary.AppendUvarint(make([]byte, 0, 64), uint64(s.newest))
	for _, actor := range slices.Sorted(maps.Keys(s.past)) {
		b = binary.AppendUvarint(binary.BigEndian.AppendUint32(b, actor), s.past[actor])
	}
	if len(b) > maxLastReadBytes {
		return ""
	}
	return LastRead(b)
}
