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
// A version without stamps may have changed any field, for example if it has created its key or comes from a backup.
// If it was written on Wednesday, the stamp of Tuesday's offline edit must not beat it. So a union has no stamps from
// before the latest such version.
type List string

const (
	headerBytes = 8
	stampBytes  = 32
	kindBits    = 8
)

// Stamps decodes the list.
func (l List) Stamps() []Stamp { return l.appendTo(nil) }

func (l List) appendTo(out []Stamp) []Stamp {
	out = slices.Grow(out, len(l)/stampBytes)
	for at := headerBytes; at+stampBytes <= len(l); at += stampBytes {
		time, rest := clock.Timestamp(l.number(at+16)), l.number(at+24)
		change := Change{Place: l.number(at), Value: l.number(at + 8), Kind: Kind(rest)}
		out = append(out, Stamp{Change: change, Time: time, Earliest: time - clock.Timestamp(rest>>kindBits)})
	}
	return out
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
	u.since = max(u.since, clock.Timestamp(l.number(0)))
	u.hasList = true
}

// AddEdit adds the changes of an edit that replaces the versions. earliest is at most some years before time.
func (u *Union) AddEdit(changes []Change, time, earliest clock.Timestamp) {
	// Times that devices give have only milliseconds, so an edit can look as old as a change that it has overwritten.
	u.stamps = slices.DeleteFunc(u.stamps, func(s Stamp) bool {
		return s.Time >= time && slices.ContainsFunc(changes, func(c Change) bool { return c.Place == s.Place })
	})
	u.since = min(u.since, time)
	for _, c := range changes {
		u.stamps = append(u.stamps, Stamp{Change: c, Time: time, Earliest: min(earliest, time)})
	}
	u.hasList = true
}

// List returns the newest stamp of each place. If those are too many, it drops first additions and removals, and then
// the oldest. It is empty if no version had stamps and there is no edit.
func (u *Union) List() List {
	if !u.hasList {
		return ""
	}
	u.stamps = slices.DeleteFunc(u.stamps, func(s Stamp) bool { return s.Time < u.since })
	slices.SortFunc(u.stamps, byPlaceAndNewest)
	u.stamps = slices.CompactFunc(u.stamps, func(a, b Stamp) bool { return a.Place == b.Place })
	if len(u.stamps) > maxListed {
		slices.SortFunc(u.stamps, byImportance)
		u.stamps = u.stamps[:maxListed]
		slices.SortFunc(u.stamps, byPlaceAndNewest)
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, headerBytes+len(u.stamps)*stampBytes), uint64(u.since))
	for _, s := range u.stamps {
		for _, n := range [...]uint64{s.Place, s.Value, uint64(s.Time), uint64(s.Time-s.Earliest)<<kindBits | uint64(s.Kind)} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
	}
	return List(b)
}

func byPlaceAndNewest(a, b Stamp) int {
	if a.Place != b.Place {
		return cmp.Compare(a.Place, b.Place)
	}
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Earliest, b.Earliest), cmp.Compare(a.Kind, b.Kind))
}

func byImportance(a, b Stamp) int {
	if (a.Kind == Changed) != (b.Kind == Changed) {
		return cmp.Compare(a.Kind, b.Kind)
	}
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Place, b.Place))
}
