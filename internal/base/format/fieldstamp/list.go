package fieldstamp

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// maxListed bounds the stamps of a List.
const maxListed = 128

// List holds the stamps of a version, in their encoded form. The empty List means that the version has none.
//
//	list     the time since which it is complete, then stamps sorted by place
//	stamp    place, value, time, and (time - earliest) << 8 | kind; each has 8 bytes, big-endian
//
// writers.go has the form of a list that names writers.
//
// A version without stamps may have changed any field, for example if it has created its key or comes from a backup.
// If it was written on Wednesday, the stamp of Tuesday's offline edit must not beat it. So a union has no stamps from
// before the latest such version.
type List string

const (
	headerBytes = 8
	stampBytes  = 32
	kindBits    = 8
)

// Stamps decodes all stamps but those of the kind Edited, without their writers.
func (l List) Stamps() []Stamp { return l.appendPlain(nil) }

// IsFull reports whether the list may have dropped stamps for lack of room.
func (l List) IsFull() bool {
	stamps, edited := cutEdited(l.WithWriters())
	return len(slices.CompactFunc(stamps, supersede)) >= maxListed || len(edited) >= maxEdited
}

// ForEdit returns the list for the merge of an edit, given the times of its base and of itself. The edit has seen no attempt
// at a write whose earliest time is after its base. So a change of that write which is newer than the edit counts as
// certainly newer: its earliest time becomes its time. base is 0 if that time is not known.
func (l List) ForEdit(base, edit clock.Timestamp) List {
	if base == 0 {
		return l
	}
	var changed []byte
	for at, end := headerBytes, l.endOfStamps(); at+stampBytes <= end; at += stampBytes {
		s := l.stampAt(at)
		if isUnseenAndNewer := s.Earliest > base && s.Time > edit; !isUnseenAndNewer || s.Earliest > edit {
			continue
		}
		if changed == nil {
			changed = []byte(l)
		}
		s.Earliest = s.Time
		appendStamp(changed[:at], s)
	}
	if changed == nil {
		return l
	}
	return List(changed)
}

func (l List) appendPlain(out []Stamp) []Stamp {
	out = slices.Grow(out, len(l)/stampBytes)
	for at, end := headerBytes, l.endOfStamps(); at+stampBytes <= end; at += stampBytes {
		out = append(out, l.stampAt(at))
	}
	return out
}

func (l List) stampAt(at int) Stamp {
	time, rest := clock.Timestamp(l.number(at+16)), l.number(at+24)
	change := Change{Place: l.number(at), Value: l.number(at + 8), Kind: Kind(rest)}
	return Stamp{Change: change, Time: time, Earliest: time - clock.Timestamp(rest>>kindBits)}
}

func appendStamp(b []byte, s Stamp) []byte {
	for _, n := range [...]uint64{s.Place, s.Value, uint64(s.Time), uint64(s.Time-s.Earliest)<<kindBits | uint64(s.Kind)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func (l List) number(at int) uint64 { return binary.BigEndian.Uint64([]byte(l[at : at+8])) }

// Union collects the stamps of several versions. The result does not depend on their order. The zero Union is empty.
type Union struct {
	stamps  []Stamp
	since   clock.Timestamp
	hasList bool
}

// AddVersion adds the stamps of a version that has a value and was written at the given time.
func (u *Union) AddVersion(l List, time clock.Timestamp) {
	if len(l) < headerBytes {
		u.since = max(u.since, time)
		return
	}
	u.stamps = l.appendTo(u.stamps)
	u.since = max(u.since, clock.Timestamp(l.number(0)&^namesWriters))
	u.hasList = true
}

// AddEdit adds the changes of an edit that replaces the versions. earliest is at most some years before time.
func (u *Union) AddEdit(changes []Change, time, earliest clock.Timestamp) {
	u.AddEditBy(Author{}, changes, time, earliest)
}

// AddEditBy is AddEdit for an edit whose author is to be named.
func (u *Union) AddEditBy(by Author, changes []Change, time, earliest clock.Timestamp) {
	// Times that devices give have only milliseconds, so an edit can look as old as a change that it has overwritten.
	u.stamps = slices.DeleteFunc(u.stamps, func(s Stamp) bool {
		isOverwritten := func(c Change) bool { return c.Place == s.Place && c.Kind != Edited && s.Kind != Edited }
		return s.Time >= time && slices.ContainsFunc(changes, isOverwritten)
	})
	u.since = min(u.since, time)
	for _, c := range changes {
		s := Stamp{Change: c, Time: time, Earliest: min(earliest, time), Writer: by.Writer}
		if c.Kind == Edited {
			// An unnamed client gets one too, or its change would be taken for that of whoever had edited the sum before.
			s = Stamp{Change: c, Time: time, Writer: by.Writer, Origin: by.Origin}
		}
		u.stamps = append(u.stamps, s)
	}
	u.hasList = true
}

// List returns the newest stamp of each place. If those are too many, it drops first additions and removals, and then
// the oldest. In the room that is left, it keeps those of other writers who have made the same change. It is empty if no
// version had stamps and there is no edit. List empties the union.
func (u *Union) List() List { return u.encode(true) }

// ListForHandler is List without the writers.
func (u *Union) ListForHandler() List { return u.encode(false) }

func (u *Union) encode(withWriters bool) List {
	if !u.hasList {
		return ""
	}
	all, since := u.stamps, u.since
	*u = Union{}
	all = slices.DeleteFunc(all, func(s Stamp) bool { return s.Time < since })
	slices.SortFunc(all, byPlaceAndNewest)
	var repeats []Stamp
	if withWriters {
		repeats = repeatsIn(all)
	}
	stamps, edited := cutEdited(slices.CompactFunc(all, supersede))
	stamps = mostImportant(stamps, maxListed)
	if len(repeats) > 0 {
		stamps = slices.Concat(stamps, mostImportant(repeats, maxListed-len(stamps)))
		slices.SortFunc(stamps, byPlaceAndNewest)
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, headerBytes+len(stamps)*stampBytes), uint64(since))
	for _, s := range stamps {
		b = appendStamp(b, s)
	}
	if withWriters && (len(edited) > 0 || slices.ContainsFunc(stamps, isNamed)) {
		b = appendWriters(b, stamps, mostImportant(edited, maxEdited))
	}
	return List(b)
}

func isNamed(s Stamp) bool { return s.Writer != "" }

// supersede reports whether only the newer of two stamps is kept. All who have edited a sum lose if it is removed, so each
// keeps a stamp there.
func supersede(a, b Stamp) bool {
	if a.Kind == Edited || b.Kind == Edited {
		return a.Change == b.Change && a.Writer == b.Writer
	}
	return a.Place == b.Place
}

// cutEdited divides sorted stamps into the others and those of the kind Edited.
func cutEdited(sorted []Stamp) (others, edited []Stamp) {
	if at := slices.IndexFunc(sorted, func(s Stamp) bool { return s.Kind == Edited }); at >= 0 {
		return sorted[:at], sorted[at:]
	}
	return sorted, nil
}

// mostImportant returns up to limit of the stamps, which are sorted and stay so.
func mostImportant(stamps []Stamp, limit int) []Stamp {
	if len(stamps) > limit {
		slices.SortFunc(stamps, byImportance)
		stamps = stamps[:limit]
		slices.SortFunc(stamps, byPlaceAndNewest)
	}
	return stamps
}

// byPlaceAndNewest sorts the stamps of the kind Edited last, and also by their writers.
func byPlaceAndNewest(a, b Stamp) int {
	switch isEdited := a.Kind == Edited; {
	case isEdited != (b.Kind == Edited):
		return cmp.Compare(a.Kind, b.Kind)
	case a.Place != b.Place:
		return cmp.Compare(a.Place, b.Place)
	case isEdited:
		return cmp.Or(cmp.Compare(a.Writer, b.Writer), cmp.Compare(b.Time, a.Time), a.Origin.compare(b.Origin))
	}
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Earliest, b.Earliest), cmp.Compare(a.Kind, b.Kind),
		cmp.Compare(b.Writer, a.Writer))
}

func byImportance(a, b Stamp) int {
	if (a.Kind == Changed) != (b.Kind == Changed) {
		return cmp.Compare(a.Kind, b.Kind)
	}
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Place, b.Place), cmp.Compare(a.Writer, b.Writer))
}
