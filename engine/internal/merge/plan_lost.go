package merge

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Lost versions that return.
//
// A device creates a stock of 100 at a member that is then forgotten, and delivers the sale of one to the others. They
// lack the key, so it gets the whole value, 99. If the member returns, a plan that began with the 99 would add the 100 to it.
// So the sale has the role CarriesLost, and its notes name the version that was read. A plan then begins with a sibling that
// contains that version, and applies the sale by its base.

const lostReadBytes = 16

// encodeLostRead names a version by the origin of its actor, which a successor has too (succession.go).
func encodeLostRead(d clock.Dot) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, d.Actor.Origin()), d.Counter))
}

// lostRead returns the result of encodeLostRead, or "" if the notes have another role.
func (n Notes) lostRead() string {
	from, size := n.lengths()
	if n.Mark() != CarriesLost || size != lostReadBytes {
		return ""
	}
	return string(n[from : from+size])
}

// returnedSibling returns the index of the first of the ranked siblings that descends from a lost version, which another
// sibling contains only by value. It returns -1 if there is none.
func (h *history) returnedSibling(other *Record, ranked []*Record) int {
	if h.more == nil {
		return -1
	}
	for _, d := range h.more.withRole {
		carrier := h.find(d)
		if carrier == nil || NotesOf(carrier.Version).lostRead() == "" {
			continue
		}
		hasLostRead := func(r *Record) bool { return h.descendsFrom(r, NotesOf(carrier.Version).lostRead()) }
		first := h.root(other)
		hasOnlyValue := (first == carrier || first.Past.Covers(d)) && !hasLostRead(first)
		if at := slices.IndexFunc(ranked, hasLostRead); hasOnlyValue && at >= 0 {
			return at
		}
	}
	return -1
}

// descendsFrom reports whether a write has seen a lost version, or comes from the same actor and is not earlier.
func (h *history) descendsFrom(r *Record, lostRead string) bool {
	b := []byte(lostRead)
	origin, counter := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[lostReadBytes/2:])
	covers := func(d clock.Dot) bool { return d.Actor.Origin() == origin && d.Counter >= counter }
	root := h.root(r)
	return covers(r.Dot) || covers(root.Dot) || slices.ContainsFunc(root.Past, covers)
}

// beginsWithReturned reports whether the plan for the versions begins with another sibling than the highest.
func (h *history) beginsWithReturned(versions []Version) bool {
	ranked, ok := h.appendRanked(make([]*Record, 0, 4), versions)
	return ok && h.returnedSibling(ranked[0], ranked) > 0
}
