package merge

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// Notes is what a version carries for later merges and reads: its field stamps, its role (deletes.go) and, for a
// settlement or a rebased write, the overlaps that nobody has read (overlaps.go). The node that accepts the write fixes
// them, so all nodes plan alike. A record keeps only the role and the last read (last_read.go).
//
// Notes are kept in their encoded form, which ends with a byte that UTF-8 never has, and can therefore follow a text:
//
//	stamps, overlaps, the length of each (2 bytes), role, 0xfd
//
// The role CarriesLost includes the name of a version, which takes the place of the overlaps. So do the counts of
// an increment (package increments), which has countsMark in place of a role, and a last read, which adds lastReadMark to
// the role. With the role CarriesLast, the only stamp dates the last value. Handlers never get the stamps of a tombstone.
type Notes string

const (
	notesTrailerBytes = 6
	notesEnd          = 0xfd
	countsMark        = 0x80
	lastReadMark      = 0x40
)

func newNotes(stamps fieldstamp.List, overlaps string, role Role) Notes {
	if len(stamps)+len(overlaps) == 0 && role == NoRole {
		return ""
	}
	trailer := [notesTrailerBytes]byte{4: byte(role), 5: notesEnd}
	binary.BigEndian.PutUint16(trailer[:], uint16(len(stamps)))
	binary.BigEndian.PutUint16(trailer[2:], uint16(len(overlaps)))
	return Notes(string(stamps) + overlaps + string(trailer[:]))
}

// notesWithLastRead is newNotes for a version without overlaps.
func notesWithLastRead(stamps fieldstamp.List, read LastRead, role Role) Notes {
	if read == "" {
		return newNotes(stamps, "", role)
	}
	return newNotes(stamps, string(read), role|lastReadMark)
}

// HasWritersOrLastRead reports whether notes have either, which version 0.4.0 would misread.
func HasWritersOrLastRead(n Notes) bool { return n.hasLastRead() || n.Stamps().HasWriters() }

func (n Notes) hasLastRead() bool { return n != "" && n[len(n)-2]&lastReadMark != 0 }

func (n Notes) lastRead() LastRead {
	if !n.hasLastRead() {
		return ""
	}
	from, size := n.lengths()
	return LastRead(n[from : from+size])
}

// notesOfCarriedLast takes the time of the last value, or 0.
func notesOfCarriedLast(time clock.Timestamp, overlaps string) Notes {
	var stamps fieldstamp.Union
	if time != 0 {
		stamps.AddEdit([]fieldstamp.Change{{}}, time, time)
	}
	return newNotes(stamps.List(), overlaps, CarriesLast)
}

func (n Notes) timeOfLast() clock.Timestamp {
	if stamps := n.Stamps().Stamps(); len(stamps) > 0 {
		return stamps[0].Time
	}
	return 0
}

// RestoredNotes returns the notes of a version from a backup, whose list it brings within the usual bounds. It ignores a
// role that no backup has.
func RestoredNotes(saved fieldstamp.List, role Role) Notes {
	var stamps fieldstamp.Union
	stamps.AddVersion(saved, 0)
	if role > CarriesLast {
		role = NoRole
	}
	return newNotes(stamps.List(), "", role)
}

// NotesWithCounts returns the notes of an increment.
func NotesWithCounts(counts []byte) Notes { return newNotes("", string(counts), countsMark) }

// CountsIn returns the counts of an increment, or "". It is not a method, because programs can reach those of Notes.
func CountsIn(n Notes) string {
	if !n.hasCounts() {
		return ""
	}
	from, size := n.lengths()
	return string(n[from : from+size])
}

func (n Notes) hasCounts() bool { return n != "" && n[len(n)-2] == countsMark }

// CutNotes separates a text from the notes that may follow it.
func CutNotes(s string) (text string, _ Notes) {
	if len(s) < notesTrailerBytes || s[len(s)-1] != notesEnd {
		return s, ""
	}
	stamps, overlaps := Notes(s).lengths()
	at := len(s) - notesTrailerBytes - overlaps - stamps
	if at < 0 {
		return s, ""
	}
	return s[:at], Notes(s[at:])
}

func (n Notes) lengths() (stamps, overlaps int) {
	if n == "" {
		return 0, 0
	}
	trailer := n[len(n)-notesTrailerBytes:]
	return int(trailer[0])<<8 | int(trailer[1]), int(trailer[2])<<8 | int(trailer[3])
}

// Stamps returns the field stamps.
func (n Notes) Stamps() fieldstamp.List {
	stamps, _ := n.lengths()
	return fieldstamp.List(n[:stamps])
}

// Mark returns the role.
func (n Notes) Mark() Role {
	if n == "" || n.hasCounts() {
		return NoRole
	}
	return Role(n[len(n)-2] &^ lastReadMark)
}

// Listed is what a handler has found that a write changes in Base. That is nil at a home node.
type Listed struct {
	Base    []byte
	Changes []fieldstamp.Change
	// RebasedFrom is 0, or the time of an edit that the node applies to a value which its device has not seen.
	RebasedFrom clock.Timestamp
}

// addRebasedTo adds the changes of a rebased edit like those of a sibling. A device sets a price on Monday and another on
// Tuesday, and the office edits the note on Wednesday. The version with Monday's price is dated after the note. If its
// stamp were too, Tuesday's price would lose.
func (l *Listed) addRebasedTo(stamps *fieldstamp.Union, by fieldstamp.Author) {
	var own fieldstamp.Union
	own.AddEditBy(by, l.Changes, l.RebasedFrom, l.RebasedFrom)
	stamps.AddVersion(own.List(), l.RebasedFrom)
}

// describes reports whether these are the changes of an edit. l may be nil.
func (l *Listed) describes(r *Record) bool {
	if l == nil || r.Base.Kind != Present {
		return false
	}
	// A put without a context edits what the key has under the lock, which may not be what the handler has seen.
	mayHaveOtherBase := r.IsBlind && l.Base != nil
	return !mayHaveOtherBase || bytes.Equal(l.Base, r.Base.Bytes)
}

// NotesFor returns the notes of the version v that a drafted write makes. e may be nil. isSettlement says that the
// write stores what its parents merge to. The stamps of its changes name the writer, who may be "".
func (s *Store) NotesFor(k *Key, e *Edit, d *Draft, v Version, isSettlement bool, writer string) Notes {
	if e == nil {
		e = &Edit{}
	}
	if d.role == CarriesLast {
		return notesOfCarriedLast(d.lastTime, e.Overlaps.encode())
	}
	var stamps fieldstamp.Union
	knowsChanges := isSettlement || e.Listed.describes(&d.record)
	if knowsChanges && v.Value.Kind == Present {
		stamps = s.histories[k.Name].stampsOf(k.Versions, d.Replaces)
		switch by := (fieldstamp.Author{Writer: writer, Origin: fieldstamp.OriginOf(v.Dot)}); {
		case isSettlement:
		case e.Listed.RebasedFrom != 0:
			e.Listed.addRebasedTo(&stamps, by)
		default:
			stamps.AddEditBy(by, e.Listed.Changes, v.Time(), s.earliestTime(k, e, d, v))
		}
	}
	if d.role == CarriesLost {
		return newNotes(stamps.List(), encodeLostRead(e.LostRead), d.role)
	}
	leavesSibling := slices.ContainsFunc(k.Versions, func(v Version) bool { return !d.Replaces(v.Dot) })
	isOfOldRead := leavesSibling || len(d.record.Past) == 0
	mayMeetAbsentEdit := d.IsAhead || s.view.hasAbsentMembers()
	if (isOfOldRead || mayMeetAbsentEdit) && e.Overlaps == nil {
		return notesWithLastRead(stamps.List(), e.lastReadForNotes(v.Time()), d.role)
	}
	return newNotes(stamps.List(), e.Overlaps.encode(), d.role)
}

// earliestTime returns a time that no attempt at a write precedes.
func (s *Store) earliestTime(k *Key, e *Edit, d *Draft, v Version) clock.Timestamp {
	if e.Writer == Device { // each attempt has the time of the edit
		return v.Time()
	}
	read := e.ReadTime
	if !d.isRebased { // otherwise the parents are not what the client has read, and another attempt has others
		read = s.TimeOfRead(k, d)
	}
	return EarliestAttempt(read, v.Stamp, max(e.RetryAge, e.RetryAgeAsSent))
}

// EarliestAttempt returns the earliest time at which a client can have sent a write, given that of what it has read.
// retryAge is as in Attempt.
func EarliestAttempt(read, accepted clock.Timestamp, retryAge int64) clock.Timestamp {
	const maxAge = 365 * 24 * 60 * 60 * 1000 // a stamp has room for some years
	window := clock.Timestamp(min(max(retryAge, RepeatWindow), maxAge)) << 16
	return max(read, accepted-min(window, accepted))
}

// stampsOf is unionOfStamps without the repetition of a write that has been replaced, unless nothing else is selected.
// Anna's price loses against Bob's, and then her retry arrives. No plan applies that. If its stamp counted as the newest, it
// would match neither side when Bob's price meets Carl's. h may be nil.
func (h *history) stampsOf(versions []Version, isSelected func(clock.Dot) bool) fieldstamp.Union {
	if h == nil || len(h.twins()) == 0 {
		return unionOfStamps(versions, isSelected)
	}
	isApplied := func(d clock.Dot) bool {
		r := h.find(d)
		return isSelected(d) && (r == nil || !h.hasReplacedTwin(r, versions))
	}
	if !slices.ContainsFunc(versions, func(v Version) bool { return isApplied(v.Dot) }) {
		return unionOfStamps(versions, isSelected)
	}
	return unionOfStamps(versions, isApplied)
}

// unionOfStamps collects the stamps of the selected versions that have a value.
func unionOfStamps(versions []Version, isSelected func(clock.Dot) bool) (u fieldstamp.Union) {
	for _, v := range versions {
		if v.Value.Kind == Present && isSelected(v.Dot) {
			u.AddVersion(NotesOf(v).Stamps(), v.Time())
		}
	}
	return u
}

// NotesOf returns the notes of a version that a key has or has recently had, or none. current are the key's versions.
func (s *Store) NotesOf(key string, current []Version, d clock.Dot) Notes {
	for _, v := range current {
		if v.Dot == d {
			return NotesOf(v)
		}
	}
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.items[i].notes
	}
	return ""
}

// PlanOfChange returns the plan that applies a version without a record to the result of a key's versions. e has its base,
// role, writer, reads and changes, and the last value of a key that is absent.
func PlanOfChange(versions []Version, result, edited Version, e *Edit) Plan {
	SetNotes(&edited, notesWithLastRead("", e.lastReadForNotes(edited.Time()), e.Mark))
	p := PlanWithBase([]Version{result, edited}, Version{Value: e.Base})
	if s := &p.steps[0]; e.Base.Kind == Present {
		s.timeOfBase = TimeOfBase(edited)
		s.base.Stamp = s.timeOfBase
	}
	if e.Last != nil {
		p.last = datedLast{Value{Bytes: e.Last}, e.LastTime}
	}
	if e.Listed != nil {
		stamps := unionOfStamps(versions, func(clock.Dot) bool { return true })
		dated := Listed{Changes: e.Listed.Changes, RebasedFrom: edited.Time()}
		dated.addRebasedTo(&stamps, fieldstamp.Author{})
		p.stamps = stamps.ListForHandler()
	}
	return p
}
