package replica

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
)

// An abbreviated delta is abbreviatedVersion, the ID of a set of entries, and an ordinary delta whose list
// of actors omits those that have the same base as in the set. The indexes in its objects refer to the
// whole list, which includes every actor of the set.

const abbreviatedVersion = 3

// AppendAbbreviated is like AppendBinary, but abbreviates the bases with s if that makes them shorter.
// s may be nil.
func (d Delta) AppendAbbreviated(b []byte, s *abbreviation.Set) []byte {
	if !s.Shortens(d.Base) {
		return d.AppendBinary(b)
	}
	return d.appendTo(s.ID.Append(append(b, abbreviatedVersion)), s.Entries)
}

// CutAbbreviation returns the ID at the start of an abbreviated delta, and the rest. For any other delta
// it returns the zero ID and b.
func CutAbbreviation(b []byte) (_ abbreviation.ID, rest []byte) {
	if len(b) <= abbreviation.IDSize || b[0] != abbreviatedVersion {
		return abbreviation.ID{}, b
	}
	return abbreviation.ParseID([abbreviation.IDSize]byte(b[1:])), b[1+abbreviation.IDSize:]
}

// ParseAbbreviatedTo is ParseDeltaTo for the rest that CutAbbreviation has returned. s is the set with that
// ID, or nil for the zero ID.
func ParseAbbreviatedTo(buf *Buffer, rest []byte, s *abbreviation.Set) (Delta, error) {
	return ParsePatchedTo(buf, rest, s, nil)
}

// ParsePatchedTo is ParseAbbreviatedTo for a delta from a peer's outbox, whose patches may name versions of the
// receiver. It leaves out the objects whose sources are missing.
func ParsePatchedTo(buf *Buffer, rest []byte, s *abbreviation.Set, sources Sources) (Delta, error) {
	if s == nil {
		return parseDelta(buf, rest, nil, sources)
	}
	return parseDelta(buf, rest, s.Entries, sources)
}

// abbreviatedList appends the actors whose bases are not implied, and then those bases.
func (e *encoder) abbreviatedList(base clock.Context, implied []clock.Dot) {
	var listed actorList
	for _, a := range e.index.all() {
		isImplied := false
		if len(implied) > 0 && implied[0].Actor == a {
			isImplied, implied = implied[0].Counter == base[a], implied[1:]
		}
		if !isImplied {
			listed.add(a)
		}
	}
	e.uvarint(uint64(len(listed.all())))
	for _, a := range listed.all() {
		e.actor(a)
	}
	for _, a := range listed.all() {
		e.uvarint(base[a])
	}
}

// addImplied completes the list of actors and their bases.
func (d *decoder) addImplied() {
	all, listed := d.buf.expanded[:0], d.actors
	for _, e := range d.implied {
		for len(listed) > 0 && listed[0].Compare(e.Actor) < 0 {
			all, listed = append(all, listed[0]), listed[1:]
		}
		if all = append(all, e.Actor); len(listed) > 0 && listed[0] == e.Actor {
			listed = listed[1:]
		} else {
			d.base[e.Actor] = e.Counter
		}
	}
	all = append(all, listed...)
	d.actors, d.buf.expanded = all, all
}
