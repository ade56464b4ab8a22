package merge

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// A node whose ID log has a gap searches the logs of the members for an earlier attempt at a write. Each answers
// with a Report. If none has the ID, the search still has to show that the key here contains no such attempt.
// There are two ways:
//
//   - One member has a complete log, and has all the versions that the key has here.
//   - Each write that the client had not seen was made by a member that still has the IDs of its own writes. This
//     decides after a network split, in which both sides have collected records, and so both have a gap.

// Report is what the ID log of one node says about a write.
type Report struct {
	// Age is the time in milliseconds for which the log was examined.
	Age int64
	// Found is the dot of an attempt, or zero. If it is zero, none of the writes that Checked covers is one.
	Found   clock.Dot
	Checked Vector
	// created is the result of LoggedCreation for Found.
	created erasure.Time
	// IsComplete says that Checked is the key's whole causal context.
	IsComplete bool
	// CoversRetired says that no write of an actor that has left the clocks is an attempt.
	CoversRetired bool
}

// search is the progress of the search for one ID. A new gap ends all searches.
type search struct {
	began, age int64
	// versions are those of the key when the search began. unchecked has the last write of each actor that the
	// client had not seen, and that no report has covered yet.
	versions, unchecked []clock.Dot
	coversRetired       bool
}

const (
	// searchMargin makes a search look further back than it was asked to, so that its result also serves the
	// client's next attempt, which rounds its age to seconds.
	searchMargin = 3000
	// searchLifetime is how long the result of a search is kept.
	searchLifetime = 15_000
	// maxSearches bounds the searches in one partition.
	maxSearches = 256
)

// Report examines the log for the attempts at a write to a key, in the last age milliseconds. self is this node's
// actor.
func (s *Store) Report(k *Key, self clock.Actor, id ID, age int64) Report {
	l, out := &s.ids, Report{Age: age, Found: s.FindAttempt(k.Name, id)}
	out.created = s.LoggedCreation(id, out.Found)
	since := l.now - age - retryDelay
	// A node that has lost its data, or has dropped IDs from that time, cannot answer even for its own writes.
	if s.isUnsynced || !l.dropped.isBefore(since) {
		return out
	}
	out.CoversRetired = l.anonymous.isBefore(since)
	// If a version has overtaken the record of an ancestor, the key contains a write whose ID has not arrived. That may
	// be the attempt, although the log has no gap.
	if l.missed.isBefore(since) && !s.awaitsRecord(k) {
		out.Checked, out.IsComplete = slices.Clone(k.Context), true
		return out
	}
	// The log may lack the IDs of other members' writes. It still has those that this node has made, under its
	// present actor and its earlier ones.
	for _, last := range k.Context {
		if last.Actor != self {
			last.Counter = min(last.Counter, l.authors.Get(last.Actor))
		}
		if last.Counter > 0 {
			out.Checked = append(out.Checked, last)
		}
	}
	return out
}

// BeginSearch starts a search for the earlier attempts at a write whose client has seen the given context, and
// enters this node's own report. It returns the age about which to ask the members, or 0 if there are too many
// searches.
func (s *Store) BeginSearch(k *Key, self clock.Actor, a Attempt, seen clock.Context) (age int64) {
	l := &s.ids
	if len(l.searches) >= maxSearches {
		return 0
	}
	next := &search{began: l.now, age: a.Age() + searchMargin}
	for _, v := range k.Versions {
		next.versions = append(next.versions, v.Dot)
	}
	next.unchecked = slices.DeleteFunc(slices.Clone(k.Context), seen.Covers)
	if l.searches == nil {
		l.searches = map[ID]*search{}
	}
	l.searches[a.ID] = next
	s.NoteReport(k, a.ID, s.Report(k, self, a.ID, next.age))
	return next.age
}

// NoteReport enters a member's report, after its state of the key has been merged.
func (s *Store) NoteReport(k *Key, id ID, r Report) {
	open := s.ids.searches[id]
	switch {
	case open == nil:
	case !r.Found.IsZero():
		delete(s.ids.searches, id)
		if k.HasArrived(r.Found) || k.IsRetired(r.Found.Actor) { // or this node would acknowledge what it lacks
			s.ids.addCreated(id, r.Found, r.created)
		}
	case r.Age < open.age: // it answers an earlier search
	case r.IsComplete && r.Checked.coversAll(open.versions):
		open.unchecked, open.coversRetired = nil, true
	default:
		open.unchecked = slices.DeleteFunc(open.unchecked, r.Checked.Covers)
		open.coversRetired = open.coversRetired || r.CoversRetired
	}
}

// isSearched reports whether a search has shown that the key contains no attempt that was sent since the given time.
func (l *idLog) isSearched(id ID, firstSent int64) bool {
	done := l.searches[id]
	isFinished := done != nil && len(done.unchecked) == 0 && done.coversRetired
	if !isFinished {
		return false
	}
	isFarEnoughBack := done.began-done.age-retryDelay <= firstSent
	// A small log may have got the ID and dropped it again since the search began.
	return isFarEnoughBack && l.aged.isBefore(done.began+1)
}

func (l *idLog) expireSearches() {
	maps.DeleteFunc(l.searches, func(_ ID, s *search) bool { return l.now-s.began > searchLifetime })
	if len(l.searches) == 0 {
		l.searches = nil
	}
}

// CreationIn returns the creation time of the attempt that a report has found, or 0 if that is unknown.
func CreationIn(r Report) erasure.Time { return r.created }

// SetCreation sets the result of CreationIn.
func SetCreation(r *Report, at erasure.Time) { r.created = at }
