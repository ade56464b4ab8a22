package merge

import (
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// Overlaps lists the places at which a handler has chosen between changes. A node settles a key whenever that suits it,
// for example before the winner's next autosave. The settlement keeps the overlaps, or the loser would never see them.
type Overlaps struct {
	// Conflict is the ID of the journal's entry that has the latest of them.
	Conflict string
	Places   []string
	Count    int
	// Merged covers the siblings of that conflict. Whoever has read those has seen the overlaps. A rebased write leaves
	// it empty, which stands for its own version.
	Merged Vector
}

// maxMergedActors bounds Overlaps.Merged, so that notes fit beside an author.
const maxMergedActors = 64

// encode returns "" for nil.
func (o *Overlaps) encode() string {
	if o == nil {
		return ""
	}
	b := binary.AppendUvarint(varfield.AppendText(nil, o.Conflict), uint64(o.Count))
	b = binary.AppendUvarint(b, uint64(len(o.Places)))
	for _, place := range o.Places {
		b = varfield.AppendText(b, place)
	}
	merged := Vector{}.joined(o.Merged)
	merged = merged[:min(len(merged), maxMergedActors)]
	b = binary.AppendUvarint(b, uint64(len(merged)))
	for _, d := range merged {
		id := d.Actor.Bytes()
		b = binary.AppendUvarint(append(b, id[:]...), d.Counter)
	}
	return string(b)
}

// HasOverlaps reports whether the notes keep overlaps.
func (n Notes) HasOverlaps() bool {
	_, size := n.lengths()
	return size > 0 && n.Mark() != CarriesLost && !n.hasCounts() && !n.hasLastRead()
}

func (n Notes) overlaps() (o Overlaps) {
	from, size := n.lengths()
	p := varfield.NewParser([]byte(n[from:from+size]), io.ErrUnexpectedEOF)
	o.Conflict = p.Text()
	o.Count = int(p.UpTo(math.MaxInt32))
	for range min(p.Number(), uint64(size)) {
		o.Places = append(o.Places, p.Text())
	}
	for range min(p.Number(), maxMergedActors) {
		var id [clock.ActorSize]byte
		copy(id[:], p.Take(clock.ActorSize))
		o.Merged = append(o.Merged, clock.Dot{Actor: clock.ActorFrom(id), Counter: p.Number()})
	}
	return o
}

// UnreadOverlaps returns the overlaps that a key's versions keep. It leaves out those that the
// client of another version has read.
func (s *Store) UnreadOverlaps(key string, versions []Version) (unread []Overlaps) {
	for _, v := range versions {
		notes := NotesOf(v)
		if !notes.HasOverlaps() {
			continue
		}
		o := notes.overlaps()
		if len(o.Merged) == 0 {
			o.Merged = Vector{v.Dot}
		}
		// Bob reads the merged value, Anna's autosave settles the key, and then Bob saves. He has not replaced the settlement.
		hasRead := func(other Version) bool {
			r := s.histories[key].find(other.Dot)
			return r.hasEdit() && !NotesOf(other).HasOverlaps() && r.Past.coversAll(o.Merged)
		}
		if !slices.ContainsFunc(versions, hasRead) {
			unread = append(unread, o)
		}
	}
	return unread
}
