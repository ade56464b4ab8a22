package fieldstamp

// A list that names writers has the top bit of its first number set. These parts follow its stamps:
//
//	names    their number (1 byte), and each with its length (2 bytes)
//	writers  for each stamp, the number of its name, from 1, or 0 (1 byte)
//	edited   for each stamp of the kind Edited: place, time (8 bytes each), actor (4), counter (6), name (1)
//	count    the number of the other stamps (1 byte)
//
// Its stamps may have a place several times, the newest first; see repeatsIn.
//
// Release 0.4.0 cannot read that, so a node names writers only once all members can.

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

const (
	namesWriters = 1 << 63
	// maxEdited bounds the stamps of the kind Edited. The oldest are dropped.
	maxEdited   = 64
	editedBytes = 27
	// maxNameBytes bounds the names of a list. The newest writers are named.
	maxNameBytes = 4 << 10
)

// Author is who has made an edit. The zero Author is nobody.
type Author struct {
	Writer string
	Origin Origin
}

// Origin is a write's dot, with only the first bytes of its actor.
type Origin struct {
	Actor   uint32
	Counter uint64
}

// OriginOf shortens a dot.
func OriginOf(d clock.Dot) Origin {
	actor := d.Actor.Bytes()
	return Origin{Actor: binary.BigEndian.Uint32(actor[:]), Counter: d.Counter}
}

func (o Origin) compare(other Origin) int {
	return cmp.Or(cmp.Compare(o.Actor, other.Actor), cmp.Compare(o.Counter, other.Counter))
}

// Describes reports whether a stamp may be that of a change. json-merge keeps the upper bits of a place when an element
// moves, and inverts the value of a field that is added with its object; see its file hashes.h.
func (s Stamp) Describes(c Change) bool {
	const pathBits = 24
	isAtPlace := s.Place == c.Place || s.Place>>pathBits == c.Place>>pathBits && s.Place>>pathBits != 0
	switch {
	case !isAtPlace:
		return false
	case s.Kind >= Removed, c.Kind >= Removed:
		return s.Kind == c.Kind
	}
	return s.Value == c.Value || s.Value == ^c.Value
}

// repeatsIn returns, of sorted stamps, one for each further writer who has made the newest change of a place, with no other
// change in between. Anna and Carl have both moved a card to one lane, so both must be told if that is lost.
func repeatsIn(sorted []Stamp) (repeats []Stamp) {
	sorted, _ = cutEdited(sorted)
	newest, isUnbroken := 0, false
	for i, s := range sorted {
		if i == 0 || s.Place != sorted[newest].Place {
			newest, isUnbroken = i, true
			continue
		}
		isUnbroken = isUnbroken && s.Change == sorted[newest].Change
		isOfSameWriter := func(newer Stamp) bool { return newer.Writer == s.Writer }
		if isUnbroken && isNamed(s) && !slices.ContainsFunc(sorted[newest:i], isOfSameWriter) {
			repeats = append(repeats, s)
		}
	}
	return repeats
}

// WithWriters decodes all stamps, also those of the kind Edited.
func (l List) WithWriters() []Stamp { return l.appendTo(nil) }

// CutWriters returns the list in the form that release 0.4.0 reads, and the rest, which may be empty.
func (l List) CutWriters() (plain, writers []byte) {
	plain, writers = []byte(l[:l.endOfStamps()]), []byte(l[l.endOfStamps():])
	if l.HasWriters() {
		plain[0] &^= namesWriters >> 56
	}
	return plain, writers
}

// Join is the inverse of CutWriters.
func Join(plain, writers []byte) List {
	joined := slices.Concat(plain, writers)
	if len(writers) > 0 {
		joined[0] |= namesWriters >> 56
	}
	return List(joined)
}

// HasWriters reports whether the list has the form that names writers.
func (l List) HasWriters() bool { return len(l) > headerBytes && l.number(0)&namesWriters != 0 }

func (l List) endOfStamps() int {
	if !l.HasWriters() {
		return len(l)
	}
	return min(headerBytes+int(l[len(l)-1])*stampBytes, len(l)-1)
}

// appendTo leaves out the writers of a damaged list.
func (l List) appendTo(out []Stamp) []Stamp {
	first := len(out)
	out = l.appendPlain(out)
	if !l.HasWriters() {
		return out
	}
	var room [16]string
	names, rest := cutNames(room[:1], l[l.endOfStamps():len(l)-1])
	nameOf := func(number byte) string {
		if int(number) < len(names) {
			return names[number]
		}
		return ""
	}
	for i := first; i < len(out) && len(rest) > 0; i++ {
		out[i].Writer = nameOf(rest[0])
		rest = rest[1:]
	}
	for ; len(rest) >= editedBytes; rest = rest[editedBytes:] {
		const counterMask = 1<<48 - 1
		s := Stamp{Place: rest.number(0), Kind: Edited, Time: clock.Timestamp(rest.number(8)), Writer: nameOf(rest[editedBytes-1])}
		s.Origin = Origin{Actor: uint32(rest.number(16) >> 32), Counter: rest.number(18) & counterMask}
		out = append(out, s)
	}
	return out
}

// cutNames appends the names with which a part of a list begins.
func cutNames(names []string, part List) (_ []string, rest List) {
	if part == "" {
		return names, ""
	}
	rest = part[1:]
	for range part[0] {
		if len(rest) < 2 {
			return names, ""
		}
		end := 2 + (int(rest[0])<<8 | int(rest[1]))
		if end > len(rest) {
			return names, ""
		}
		names = append(names, string(rest[2:end]))
		rest = rest[end:]
	}
	return names, rest
}

// appendWriters completes a list that has the stamps.
func appendWriters(b []byte, stamps, edited []Stamp) []byte {
	var room [16]string
	names := namesOf(room[:0], stamps, edited)
	numberOf := func(s Stamp) byte { return byte(slices.Index(names, s.Writer) + 1) }
	b[0] |= namesWriters >> 56
	b = append(slices.Grow(b, 64*len(names)+len(stamps)+editedBytes*len(edited)), byte(len(names)))
	for _, name := range names {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(name))), name...)
	}
	for _, s := range stamps {
		b = append(b, numberOf(s))
	}
	for _, s := range edited {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s.Place), uint64(s.Time))
		b = binary.BigEndian.AppendUint32(b, s.Origin.Actor)
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(s.Origin.Counter>>32)), uint32(s.Origin.Counter))
		b = append(b, numberOf(s))
	}
	return append(b, byte(len(stamps)))
}

// namesOf appends the writers that fit into a list.
func namesOf(names []string, stamps, edited []Stamp) []string {
	names, fit := appendNames(names, stamps, edited)
	if fit {
		return names
	}
	all := slices.Concat(stamps, edited)
	slices.SortStableFunc(all, func(a, b Stamp) int { return cmp.Compare(b.Time, a.Time) })
	names, _ = appendNames(names[:0], all)
	return names
}

func appendNames(names []string, lists ...[]Stamp) (_ []string, doAllFit bool) {
	room := maxNameBytes
	for _, stamps := range lists {
		for i := range stamps {
			name := stamps[i].Writer
			if name == "" || slices.Contains(names, name) {
				continue
			}
			room -= 2 + len(name)
			if room < 0 {
				return names, false
			}
			names = append(names, name)
		}
	}
	return names, true
}
