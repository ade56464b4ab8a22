package merge

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// View says which members are present.
type View struct {
	// Present lists the other members whose reports decide what is shared, sorted. That is all known
	// members, unless ID is set.
	Present []clock.Actor
	// ID is 0 unless some members are absent, and the present ones agree that they reach each other and
	// nobody else. They then all have the same ID, which no earlier view had.
	ID uint64
}

func (v View) hasAbsentMembers() bool { return v.ID != 0 }

// SetView changes the view, and reports whether it differs from the last one. What was shared among
// the members of that one may not be shared among these.
func (s *Store) SetView(v View) (changed bool) {
	if v.ID == s.view.ID && slices.Equal(v.Present, s.view.Present) {
		return false
	}
	s.view, s.isCaughtUp = v, false
	s.viewNumber++
	for _, h := range s.notDue() {
		s.touch(h)
	}
	if len(v.Present) == 0 {
		s.NoteProgress()
	}
	return true
}

// notDue returns the histories that are not queued, sorted by the timestamp of their first record and then
// by key. That keeps simulations deterministic, and is about the order of their allocation.
func (s *Store) notDue() []*history {
	type dated struct {
		stamp clock.Timestamp
		*history
	}
	all := make([]dated, 0, max(len(s.histories)-len(s.due), 0))
	for _, h := range s.histories {
		if !h.isDue {
			all = append(all, dated{h.records[0].Stamp, h})
		}
	}
	slices.SortFunc(all, func(a, b dated) int {
		if a.stamp == b.stamp {
			return cmp.Compare(a.key, b.key)
		}
		return cmp.Compare(a.stamp, b.stamp)
	})
	out := make([]*history, len(all))
	for i := range all {
		out[i] = all[i].history
	}
	return out
}

// IsCaughtUp reports whether SetCaughtUp has been called during this view.
func (s *Store) IsCaughtUp() bool { return s.isCaughtUp }

// SetCaughtUp says that every present member has reported its clock during this view, and all of that
// has arrived here. now is the replica's version vector, which the store keeps.
func (s *Store) SetCaughtUp(now Vector) { s.isCaughtUp, s.caughtUpAt = true, now }

// SetUnsynced says whether the replica may have lacked writes at its start, and has not synced with any member since.
func (s *Store) SetUnsynced(is bool) { s.isUnsynced, s.outdated = is, nil }

// SetOutdated makes a replica unsynced that has started with the writes in stored, and has probably had more. The
// other members may have collected the records of those.
func (s *Store) SetOutdated(stored Vector) { s.isUnsynced, s.outdated = true, stored }

// IsUnsynced returns what SetUnsynced has set.
func (s *Store) IsUnsynced() bool { return s.isUnsynced }

// Touch queues the history of a key whose versions have changed for collection.
func (s *Store) Touch(key string) {
	if h := s.histories[key]; h != nil {
		s.touch(h)
	}
}

func (s *Store) touch(h *history) {
	if !h.isDue {
		h.isDue = true
		s.due = append(s.due, h)
	}
	if len(s.view.Present) == 0 {
		s.NoteProgress() // without other members, everything is stable at once
	}
}

// NoteProgress says that more may have become stable.
func (s *Store) NoteProgress() { s.unvisited = len(s.due) }

// RepeatTest reports whether a device may have missed the answer to a write, and so repeat it elsewhere.
type RepeatTest func(key string, write clock.Dot) bool

// Collect visits up to limit histories that may have records to drop, and reports whether more are
// left. versionsOf returns the current versions of a key, which are used only until its next call.
// isStable reports whether a write is causally stable among the present members.
func (s *Store) Collect(limit int, versionsOf func(key string) []Version, isStable func(clock.Dot) bool, mayBeRepeated RepeatTest) (more bool) {
	for ; s.unvisited > 0 && limit > 0; s.unvisited-- {
		h := s.due[0]
		s.due[0], s.due, limit = nil, s.due[1:], limit-1
		h.isDue = len(h.records) > 0 && !s.collect(h, versionsOf, isStable, mayBeRepeated)
		// A history that only waits for the members' reports is soon collected, and not worth new patches. While a
		// member is absent, it stays even after those reports.
		if willStay := !h.isDue || s.view.hasAbsentMembers(); willStay && h.needsRebase() {
			s.rebase(h, versionsOf(h.key))
			limit -= int(h.bytes / bytesPerVisit)
		}
		if h.isDue {
			s.due, s.isUrgent = append(s.due, h), s.isUrgent || h.bytes > largeHistory
		}
	}
	if len(s.due) == 0 {
		s.due = nil
	}
	return s.unvisited > 0
}

// largeHistory is the size in bytes beyond which a history should not wait long for collection.
const largeHistory = 256 << 10

// TakeUrgent reports whether, since the last call, a large history has grown or was found waiting for the
// members' reports.
func (s *Store) TakeUrgent() (is bool) {
	is, s.isUrgent = s.isUrgent, false
	return is
}

// leastRecords is the length up to which a history is not worth examining. The highest sibling, its
// parent and the anchor stay in any case.
const leastRecords = 3

// collect drops the records of one key that no plan will need, and reports whether all that remain
// are shared.
func (s *Store) collect(h *history, versionsOf func(key string) []Version, isStable func(clock.Dot) bool, mayBeRepeated RepeatTest) (isDone bool) {
	// A version can overtake the records of its ancestors. A member that never got one of those would
	// not recognize a retry of that write.
	areAllStable := !slices.ContainsFunc(h.records, func(r *Record) bool { return !isStable(r.Dot) })
	if !areAllStable && len(h.records) <= leastRecords {
		return false // as most are during a transfer, so their keys are not looked up
	}
	versions := versionsOf(h.key)
	// A member that is absent may return with a sibling, and the plan for the two needs these records.
	isSoleEverywhere := len(versions) == 1 && !s.view.hasAbsentMembers() && isStable(versions[0].Dot)
	needsNoPlan := len(versions) == 0 || isSoleEverywhere
	if areAllStable && needsNoPlan {
		s.Remove(h.key)
		return true
	}
	if len(h.records) <= leastRecords {
		return true
	}
	if h.viewNumber != s.viewNumber {
		// A record was shared while a member was absent, and that member is back without it. It may bring
		// newer writes that have not seen the record, so the notes of the last view are void.
		h.viewNumber = s.viewNumber
		for _, r := range h.records {
			r.shared = 0
		}
	}
	isDone = s.noteShared(h, isStable)
	if anchor := h.anchor(h.highest(versions)); anchor != nil && !s.mayNeedFallback(h, versions) {
		s.dropBefore(h, anchor, versions, mayBeRepeated)
	}
	return isDone
}

// noteShared notes the records that have become shared, and reports whether all are. Every write
// that was made without a shared record has arrived, so the newest of them is among the records.
func (s *Store) noteShared(h *history, isStable func(clock.Dot) bool) (all bool) {
	// waiting has the records to note, grouped by actor and in order within each group.
	waiting := s.scratch[:0]
	defer func() { s.keepScratch(waiting) }()
	all = true
	for _, r := range h.records {
		switch {
		case r.shared != 0:
		case isStable(r.Dot):
			waiting = append(waiting, r)
		default:
			all = false
		}
	}
	if len(waiting) == 0 {
		return all
	}
	slices.SortFunc(waiting, func(a, b *Record) int { return a.Dot.Compare(b.Dot) })
	slices.SortFunc(h.records, byAge)
	for rest := waiting; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Dot.Actor == rest[0].Dot.Actor {
			n++
		}
		h.noteOfActor(rest[:n])
		rest = rest[n:]
	}
	return all
}

// noteOfActor notes records of one actor, given in order. Going back in time, each is noted at the
// first write that has not seen it, which is at the latest itself.
func (h *history) noteOfActor(records []*Record) {
	for _, later := range slices.Backward(h.records) {
		for n := len(records); n > 0 && later.hasNotSeen(records[n-1]); n-- {
			// The newest write that had not seen the record may have lost its own record, so h.dropped counts too. The
			// 1 is there because 0 means not shared.
			records[n-1].shared, records = max(later.Stamp, h.dropped, 1), records[:n-1]
		}
		if len(records) == 0 {
			return
		}
	}
}

// hasNotSeen reports whether r was written without o. That includes o itself.
func (r *Record) hasNotSeen(o *Record) bool { return !r.Past.Covers(o.Dot) || r == o }

// keepScratch keeps a small slice for reuse.
func (s *Store) keepScratch(used []*Record) {
	if clear(used); cap(used) <= 4*shortHistory {
		s.scratch = used
	}
}

// anchor returns the record of highest rank that precedes top, or nil. top may be nil.
func (h *history) anchor(top *Record) (anchor *Record) {
	if top == nil {
		return nil
	}
	for _, r := range h.records {
		// An editor keeps saving without reading. Those partial writes have no past, so with one of them as the anchor,
		// hasOvertakenParent would keep the records of its whole chain.
		mayBeAnchor := r.precedes(top.Rank) && !r.IsPartial
		if mayBeAnchor && r.outranks(anchor) {
			anchor = r
		}
	}
	return anchor
}

// maxRecordsForRepeats is the length of a history up to which a run keeps the last write of each device.
const maxRecordsForRepeats = 128

// dropBefore drops the records that precede the anchor. While a member is absent, it drops only
// those of the anchor's run. Siblings, the starts of runs, and the duplicates and concurrent deletes of remaining records stay.
func (s *Store) dropBefore(h *history, anchor *Record, versions []Version, mayBeRepeated RepeatTest) {
	isAnchorInRun := anchor.View == s.view.ID && !anchor.Start.IsZero()
	if s.view.hasAbsentMembers() && !isAnchorInRun {
		// The absent member may lack all of these edits. Only a run can be applied to its version in one call.
		return
	}
	hasRoom := len(h.records) <= maxRecordsForRepeats
	isObsolete := func(r *Record) bool {
		// A device gets no answer here, and moves to the absent members. If they have forgotten this node, they accept its
		// write without the parents. Only the record then shows that the run contains that write already.
		mayMeetTwin := s.view.hasAbsentMembers() && hasRoom && mayBeRepeated(h.key, r.Dot)
		isNeededByAbsent := s.view.hasAbsentMembers() && r.Start != anchor.Start || mayMeetTwin
		return r.precedes(anchor.Rank) && !isNeededByAbsent && !hasDot(versions, r.Dot) && !h.hasOvertakenParent(r, anchor)
	}
	// A client has repeated its write at another node, and the record of one attempt must stay. If that of the
	// other were dropped, a plan could apply the first to a version that already contains the second.
	isKeptTwin := func(r *Record) bool {
		return slices.ContainsFunc(h.twins(), func(o *Record) bool { return o.ID == r.ID && !isObsolete(o) })
	}
	starts := make([]clock.Dot, 0, shortHistory)
	for _, r := range h.records {
		isInKeptRun := !r.Start.IsZero() && (!isObsolete(r) || isKeptTwin(r))
		if isInKeptRun && !slices.Contains(starts, r.Start) {
			starts = append(starts, r.Start)
		}
	}
	s.drop(h, func(r *Record) bool {
		return isObsolete(r) && !slices.Contains(starts, r.Dot) && !isKeptTwin(r) && !h.needsDelete(r, isObsolete)
	})
}

// hasOvertakenParent reports whether only r shows that the anchor contains the parent of r; see planner.includeOvertaken.
func (h *history) hasOvertakenParent(r, anchor *Record) bool {
	return r.IsPartial && !anchor.Past.Covers(r.Parents[0]) && h.find(r.Parents[0]) != nil
}
