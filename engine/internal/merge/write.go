package merge

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// settleAfter is the number of siblings, or of calls in the plan that a partial write extends, beyond
// which a key is settled.
const settleAfter = 64

// Key is the state of a key at this node.
type Key struct {
	Name     string
	Versions []Version
	// Context is the key's causal context.
	Context Vector
	// HasExpired is set if readers see the key as absent although it has values.
	HasExpired   bool
	HidesDeletes bool
	// CountsAsDeleted, together with HasExpired, makes a write treat the key as deleted, so that it cannot
	// bring those values back as its siblings.
	CountsAsDeleted bool
	// HasArrived reports whether the key's state includes a write.
	HasArrived func(clock.Dot) bool
	// Lacks reports whether the replica's clock lacks a write. It is nil if the clock has all that the
	// key's state includes.
	Lacks func(clock.Dot) bool
	// IsRetired reports whether an actor has left the clocks. Every version then contains its edits.
	IsRetired func(clock.Actor) bool

	// The rest is nil except for a fallback plan.

	// OriginsOf returns the clusters whose edits a write may contain, if it was made before its cluster met another,
	// and otherwise 0.
	OriginsOf func(clock.Dot) Origins
	// BaseOf returns the nearest ancestor that is merged already, of a version that was written in another mode, and the
	// ancestors after that one.
	BaseOf func(v clock.Dot, isMerged func(clock.Dot) bool) (base Version, ancestors []clock.Dot, ok bool)
}

// result returns what readers see of the key, unless that takes a handler.
func (k *Key) result() (_ Value, ok bool) {
	out, values := Value{Kind: Absent}, 0
	for _, v := range k.Versions {
		if v.Value.Kind == Present && !k.HasExpired {
			out, values = v.Value, values+1
		}
	}
	meetsVisibleDelete := len(k.Versions) > 1 && !k.HidesDeletes
	return out, values == 0 || values == 1 && !meetsVisibleDelete
}

func (k *Key) hasValue() bool {
	return !k.CountsAsDeleted && slices.ContainsFunc(k.Versions, func(v Version) bool { return v.Value.Kind == Present })
}

// isStillAbsentFor reports whether the client of a write has found the key absent, and it has no value now.
func (k *Key) isStillAbsentFor(e *Edit) bool { return e.createsKey() && !k.hasValue() }

// lacksRead reports whether the client of a write has seen a version of the key that has not arrived here.
func (k *Key) lacksRead(e *Edit, seen clock.Context) bool {
	if slices.ContainsFunc(e.Parents, k.lacksParent) {
		return true
	}
	// A device's context may be so old that it names actors of which no record is left. Those would look like writes that
	// are still on their way, and the device would wait for ever.
	return e.Writer != Device && k.lacksDelete(e, seen)
}

func (k *Key) lacksParent(p clock.Dot) bool { return !k.HasArrived(p) }

// lacksDelete reports whether a client has found the key absent after a delete that has not arrived
// here. Its read names no tombstone if that was removed without this node, which had been forgotten.
func (k *Key) lacksDelete(e *Edit, seen clock.Context) bool {
	foundNoVersion := e.Read == FullRead && len(e.Parents) == 0 && e.createsKey()
	isDeleted := func(v Version) bool { return v.Value.Kind == Present && seen.Covers(v.Dot) }
	mayHaveSeenDelete := foundNoVersion && !k.HasExpired
	if !mayHaveSeenDelete || !slices.ContainsFunc(k.Versions, isDeleted) {
		return false
	}
	// The client's context covers a value that is still here, yet it found none. If it has also seen writes that
	// this node lacks, the delete may be among them.
	for a, n := range seen {
		if n > k.Context.Get(a) {
			return true
		}
	}
	return false
}

// Draft is a write that has been checked.
type Draft struct {
	// Repeats is the dot of an earlier attempt, which the caller sets from FindAttempt. If it is set,
	// nothing else is.
	Repeats clock.Dot
	// NeedsTombstone is set for a late write to a deleted key. The delete may be forgotten at any time,
	// so a new tombstone must replace all versions first.
	NeedsTombstone bool
	// IsAhead is set if the write was accepted although its client has seen more than this node.
	IsAhead bool

	// isRebased is set if the record has other parents than the client had read. Another attempt at the
	// write can then be accepted by members that lack these, so no run may hide its ID.
	isRebased bool
	role      Role
	// lastTime dates the last value for the role CarriesLast, or is 0.
	lastTime clock.Timestamp
	// mayMeetUndo is set if the table keeps a history.
	mayMeetUndo bool
	// isBaseBorrowed is set while the record's base is still the caller's memory.
	isBaseBorrowed bool

	readTime    clock.Timestamp
	lostCounter uint64
	expired     []clock.Dot
	record      Record
}

// Replaces reports whether the write replaces a version.
func (d *Draft) Replaces(v clock.Dot) bool {
	return slices.Contains(d.record.Parents, v)
}

// ownBase copies a borrowed base. Most drafts of a busy key are only previews, which need no copy.
func (d *Draft) ownBase() {
	if d.isBaseBorrowed {
		d.record.Base.Bytes = bytes.Clone(d.record.Base.Bytes)
		d.isBaseBorrowed = false
	}
}

// Draft checks a write, without changing anything. seen is the version vector of e's read. room is
// memory for the draft.
func (s *Store) Draft(k *Key, e Edit, seen clock.Context, room []clock.Dot) (d Draft, err error) {
	d.record.ID, d.record.IsBlind, d.isRebased = e.ID, e.isBlind(), e.IsRebased
	d.readTime = e.ReadTime
	d.lostCounter = e.lostCounter()
	if k.mayContainAttempt(&e, seen) && s.awaitsRecord(k) {
		// A version has overtaken the record of one of its ancestors, which may be the first attempt.
		if e.Waived.Has(MissingRead) {
			return d, ErrUndecidable
		}
		return d, ErrParentsMissing
	}
	isCurrent, isAhead := k.hasExactly(e.Parents), k.lacksRead(&e, seen)
	switch {
	case e.Read == NoRead:
		// A put without a context is an edit of whatever this node shows.
		err = d.readNow(k, &e, room)
	case e.Read == ExactRead && !isCurrent:
		// The node had merged the siblings for such a put, and the key has changed since.
		err = d.readNow(k, &e, room)
	case k.isStillAbsentFor(&e) && !isAhead:
		// The client found the key absent, and it still is. It may have been created and deleted
		// meanwhile. If the write did not replace that tombstone, it would conflict with it.
		err = d.readNow(k, &e, room)
	case isAhead && !e.Waived.Has(MissingRead):
		// The client has read at another node, and its write has overtaken what it read there.
		err = ErrParentsMissing
	default:
		d.IsAhead, d.record.IsPartial = isAhead, e.Read == PartialRead && !isCurrent
		err = s.draftFromRead(k, &e, &d, seen, room)
	}
	if err != nil {
		return d, err
	}
	return d, s.checkRoom(k, &e, &d)
}

// readNow makes the write an edit of the key as it is, whatever its client has read.
func (d *Draft) readNow(k *Key, e *Edit, room []clock.Dot) error {
	err := readHere(k, &d.record, room)
	d.isRebased = !d.record.IsBlind && !sameDots(d.record.Parents, e.Parents)
	return err
}

// draftFromRead makes the write an edit of what its client has read.
func (s *Store) draftFromRead(k *Key, e *Edit, d *Draft, seen clock.Context, room []clock.Dot) error {
	if err := s.findBase(k, e, &d.record); err != nil {
		return err
	}
	d.isBaseBorrowed = d.record.Base.Kind == Present && e.IsBaseBorrowed && !d.record.BaseIsParent
	d.place(k, e, seen, room)
	return s.checkSettled(k, e, d)
}

// hasExactly reports whether the key's versions are those with these dots.
func (k *Key) hasExactly(dots []clock.Dot) bool {
	return len(dots) == len(k.Versions) && !slices.ContainsFunc(dots, func(p clock.Dot) bool { return !hasDot(k.Versions, p) })
}

// mayContainAttempt reports whether the key may contain an earlier attempt at a write, whose effect would count.
func (k *Key) mayContainAttempt(e *Edit, seen clock.Context) bool {
	return e.RetryAge > 0 || e.Writer == Device || e.IsUnmarked && k.wouldCountAgain(e, seen)
}

// LacksBase reports whether a plan at this node could not apply the write.
func (d *Draft) LacksBase() bool { return d.IsAhead || d.record.lacksBase() }

// DraftTombstone returns a delete of all versions of a key that readers see as absent. kind is Absent
// or Expired.
func DraftTombstone(k *Key, kind Kind) (d Draft) {
	k.HasExpired = true
	_ = readHere(k, &d.record, nil) // an expired key needs no handler
	d.record.Value.Kind = kind
	return d
}

// IsCreation reports whether the write's client has seen no version of the key.
func (d *Draft) IsCreation() bool { return len(d.record.Parents) == 0 && d.record.Base.Kind == Absent }

// readHere makes r an edit of the key as it is.
func readHere(k *Key, r *Record, room []clock.Dot) error {
	base, ok := k.result()
	if !ok {
		return ErrNeedsResult
	}
	r.Base, r.BaseIsParent, r.Past, r.Parents = base, len(k.Versions) == 1 && base.Kind == Present, k.Context, room
	for _, v := range k.Versions {
		r.Parents = append(r.Parents, v.Dot)
	}
	return nil
}

// findBase sets the base of r.
func (s *Store) findBase(k *Key, e *Edit, r *Record) error {
	r.Base = e.Base
	hasReadValue := e.Base.Kind == Missing || e.Base.Kind == Present
	if e.editsOneVersion() && hasReadValue {
		// The node's own copy is preferred to one that was sent, because it is shared in memory and
		// travels as a dot.
		if v, ok := s.ValueOf(k.Name, k.Versions, e.Parents[0]); ok {
			r.Base, r.BaseIsParent = v, v.Kind == Present
			return nil
		}
	}
	switch {
	case e.Base.Kind != Missing:
		// The write has brought its base.
	case !e.Waived.Has(MissingRead):
		return ErrBaseMissing
	case e.editsOneVersion():
		// The client has read on the other side of a network split. The parent's value arrives when that ends.
		r.BaseIsParent = true
	default:
		r.Base.Kind = Unknown
	}
	return nil
}

// place sets the parents and the past. The past is lowered to the key's context, which covers the
// same writes of this key. A sibling that it covers without being a parent is a tombstone that the
// client did not see, or an ancestor of a parent that has not arrived.
func (d *Draft) place(k *Key, e *Edit, seen clock.Context, room []clock.Dot) {
	r := &d.record
	room = append(room, e.Parents...)
	if e.Read != FullRead {
		r.Parents = room
		if !r.IsPartial { // the parents are all the versions, so the client has seen everything
			r.Past = k.Context
		}
		return
	}
	for _, v := range k.Versions {
		if seen.Covers(v.Dot) && !slices.Contains(room, v.Dot) {
			room = append(room, v.Dot)
		}
	}
	r.Parents, r.Past = room, room[len(room):]
	if d.IsAhead {
		for _, a := range clock.SortedActors(seen) {
			r.Past = append(r.Past, clock.Dot{Actor: a, Counter: seen[a]})
		}
		return
	}
	for _, last := range k.Context {
		if n := min(last.Counter, seen[last.Actor]); n > 0 {
			r.Past = append(r.Past, clock.Dot{Actor: last.Actor, Counter: n})
		}
	}
}

// checkSettled decides whether a settlement or a new tombstone must be written before the write.
func (s *Store) checkSettled(k *Key, e *Edit, d *Draft) error {
	h := s.histories[k.Name]
	kept, unrecorded := h.countKept(k.Versions, d)
	if !k.hasValue() {
		// The key was deleted after the client's read. Its tombstone may have been removed already, or be
		// removed at another member before this write gets there.
		isRemoved := len(k.Versions) == 0 && !d.IsAhead
		d.NeedsTombstone = kept > 0 || isRemoved
		return nil
	}
	if kept == 0 || e.Waived.Has(Unsettled) {
		return nil
	}
	top := h.highest(k.Versions)
	keepsUnsyncedTop := top != nil && top.Rank.Class == Unsynced && !d.Replaces(top.Dot)
	continuesSave := kept < len(k.Versions) && (e.Writer == Saver || h.isPushBesideValue(k, e, d))
	mayExtendLongPlan := d.record.IsPartial && len(h.all()) > settleAfter
	switch {
	case kept >= settleAfter:
		return ErrMustSettle
	case continuesSave && !e.repeatsLostParent:
		// Anna saves a title, Bob saves another, and then Anna saves the body. If that replaced her first save, her
		// title would meet Bob's again, now as the newer one. After a settlement only her new change is applied.
		// The repetition of a lost write must instead come before the sibling that has read it.
		return ErrMustSettle
	case unrecorded > 0 && len(k.Versions) > 1:
		// The siblings are older than the table's mode, or were imported. They can be merged with each
		// other, but not with a version that has a record.
		return ErrMustSettle
	case h.hidesMissingBase(k):
		// A late put without its base has brought a deleted key back. As the only value it needed no merge,
		// but with this write it would.
		return ErrMustSettle
	case keepsUnsyncedTop && !s.isUnsynced:
		// All siblings come from a node that had started empty. This write would outrank them, and a plan
		// that begins with it would lack the key's older history.
		return ErrMustSettle
	case mayExtendLongPlan && s.hasLongPlan(k):
		// An editor keeps saving without reading, and each save adds a call to the plan.
		return ErrMustSettle
	}
	return nil
}

// countKept returns the number of versions that a write does not replace, and how many of those have no record.
func (h *history) countKept(versions []Version, d *Draft) (kept, unrecorded int) {
	for _, v := range versions {
		if d.Replaces(v.Dot) {
			continue
		}
		kept++
		if h.find(v.Dot) == nil {
			unrecorded++
		}
	}
	return kept, unrecorded
}

// hidesMissingBase reports whether a key has a result without a handler, although a plan could not apply one of
// its siblings.
func (h *history) hidesMissingBase(k *Key) bool {
	if _, hasResult := k.result(); !hasResult || len(k.Versions) < 2 {
		return false
	}
	return slices.ContainsFunc(k.Versions, func(v Version) bool {
		r := h.find(v.Dot)
		return r != nil && !r.IsPlaceholder && r.lacksBase()
	})
}

func (r *Record) lacksBase() bool { return r.Base.Kind == Missing || r.Base.Kind == Unknown }

func (s *Store) hasLongPlan(k *Key) bool {
	plan, err := s.Plan(k)
	return err == nil && plan.Len() > settleAfter
}

// checkRoom applies the bound on a key's history. Writers wait at half of it, so that the writes
// which are in flight from other members still fit. That helps only while all members are present and
// keep up. A write that ends a conflict is never refused, since only that lets a full history be collected.
func (s *Store) checkRoom(k *Key, e *Edit, d *Draft) error {
	h, half := s.histories[k.Name], s.keyBytes()/2
	if h == nil || h.bytes <= half {
		return nil
	}
	endsConflict := len(k.Versions) > 1 && !slices.ContainsFunc(k.Versions, func(v Version) bool { return !d.Replaces(v.Dot) })
	if s.isFull(h) && !endsConflict {
		return ErrFull
	}
	isBeingCollected := h.isDue && !s.view.hasAbsentMembers() && s.isCaughtUp
	mayWait := isBeingCollected && !e.Waived.Has(Uncollected)
	if mayWait && h.excess(k.Versions) > half {
		return ErrMustWait
	}
	return nil
}

// Commit records a drafted write, which has become the version v. after are the key's versions
// including v, and k is the key as it was before.
func (s *Store) Commit(k *Key, d *Draft, v Version, after []Version) {
	d.ownBase()
	s.addDraft(k, d, v, after)
	h := s.histories[k.Name]
	s.compact(h, after)
	s.limit(h, after, s.valueBytes(h, after))
}

// addDraft completes the record of a drafted write, and stores it.
func (s *Store) addDraft(k *Key, d *Draft, v Version, after []Version) {
	if len(k.Versions) == 1 && len(after) > 1 {
		// The key's only version may have lost its record as stable, and a late write now gives it a sibling.
		s.KeepPlace(k.Name, k.Versions[0], k.Context)
	}
	h, r := s.histories[k.Name], &d.record
	if r.Value.Kind == Expired {
		v.Value = r.Value
	}
	r.Version, r.View = v, s.view.ID
	if len(r.Parents) > 1 {
		h.sortParents(r)
	}
	r.moveExpiredLast(d.expired)
	read := h.newestParent(k, r)
	r.Rank = s.rankOf(h, k, d, read, len(after) > 1)
	// A run keeps no IDs from its middle. If this node has chosen the write's parents, an absent member may accept
	// another attempt without them, and only this record would show that the two are duplicates.
	mayJoinRun := !d.isRebased || r.ID == (ID{})
	start := s.startOf(h, k, r, read)
	hidesEdit := h.wouldHideRole(start, r) || h.wouldHideDelete(start, r) || d.mayMeetUndo && s.wouldHideRevival(k, start, r)
	if mayJoinRun && !hidesEdit {
		r.Start = start
		r.HasExpiredInRun = h.hasExpiredInRun(r)
	}
	s.add(k.Name, r)
}

// CommitAlone is Commit for a sole version at a node without other members. It is stable at once, so
// the key needs no record.
func (s *Store) CommitAlone(k *Key, d *Draft, v Version) {
	s.Remove(k.Name)
	d.record.Version = v
	s.ids.addRecord(&d.record)
}

// sortParents puts the highest rank first. Parents without a record come last, in their given order.
// A base that is a parent's value belongs to the first parent, which therefore stays there.
func (h *history) sortParents(r *Record) {
	parents := r.Parents
	if r.BaseIsParent {
		parents = parents[1:]
	}
	slices.SortStableFunc(parents, func(a, b clock.Dot) int {
		switch x, y := h.find(a), h.find(b); {
		case x != nil && y != nil:
			return byRank(x, y)
		case x != nil:
			return -1
		case y != nil:
			return 1
		}
		return 0
	})
}

// newestParent returns the newest timestamp among the parents that are known here. One that is too
// low only delays collection.
func (h *history) newestParent(k *Key, r *Record) (newest clock.Timestamp) {
	for _, d := range r.Parents {
		if p := h.find(d); p != nil {
			newest = max(newest, p.Stamp)
		}
	}
	for _, v := range k.Versions {
		if slices.Contains(r.Parents, v.Dot) {
			newest = max(newest, v.Stamp)
		}
	}
	return newest
}

// rankOf returns the rank of a new write whose newest parent has the timestamp read. An edit of
// Unsynced versions may lack the key's older history, unless it replaces all siblings at a node that
// has synced.
func (s *Store) rankOf(h *history, k *Key, d *Draft, read clock.Timestamp, leavesSiblings bool) Rank {
	r := &d.record
	highest, replaces := Rank{Class: Unsynced, Stamp: r.Stamp}, false
	for _, v := range k.Versions {
		if slices.Contains(r.Parents, v.Dot) {
			highest, replaces = highest.atLeast(h.rankOf(v)), true
		}
	}
	switch {
	case s.isUnsynced:
		// The node has started empty and alone. Its reads look recent, but may lack every edit of the other members.
		return highest
	case !replaces:
		// The client's read is outdated, or it has found no key. A plan that began with this write would need the
		// records of all edits since that read.
		return h.rankOfLate(k, d)
	case r.IsPartial:
		// Its client has seen no more of the other siblings than that of its parent.
		return highest
	case highest.Class == Unsynced && leavesSiblings:
		// The write replaces only what a node wrote before it had synced, and its client has not seen the other
		// siblings. If it outranked those, a plan would begin with it, and need the key's whole history.
		return highest
	}
	return highest.atLeast(Rank{Class: Current, Stamp: read})
}

// startOf continues the run of the highest sibling if the client has seen its start, and otherwise
// starts a run at the first parent if it can.
func (s *Store) startOf(h *history, k *Key, r *Record, read clock.Timestamp) clock.Dot {
	top := h.highest(k.Versions)
	isEditDuringAbsence := s.view.hasAbsentMembers() && len(r.Parents) > 0
	if !isEditDuringAbsence || top == nil {
		return clock.Dot{}
	}
	if start := h.find(top.Start); start != nil && top.View == s.view.ID {
		// A partial write has no past, so the age of its parent has to do.
		hasSeenStart := r.Past.Covers(start.Dot) || r.IsPartial && read > start.Stamp
		if hasSeenStart {
			return start.Dot
		}
	}
	p := h.find(r.Parents[0])
	mayStartAtParent := p != nil && s.canStartRun(h, k, p)
	if !mayStartAtParent {
		return clock.Dot{}
	}
	return p.Dot
}

// canStartRun reports whether the client of a write had seen all that the absent members have in common
// with the present ones. That includes the writes to other keys, which a plan cannot tell from edits.
func (s *Store) canStartRun(h *history, k *Key, p *Record) bool {
	isFullEditOfView := p.View == s.view.ID && !p.IsPartial
	if !isFullEditOfView || !s.isCaughtUp {
		return false
	}
	if p.Value.Kind == Absent || p.Value.Kind == Expired {
		// A late sale revives a deleted or lost stock of 100, while an absent member restores it. A run from the tombstone
		// would be applied as a creation, and give 199.
		return false
	}
	// A member made an edit just before it was cut off, and that arrives here after p was written. A run from p would
	// include an edit that this member has. It could not be applied there in one call, and its middle would be gone.
	isUnseenOlderEdit := func(o *Record) bool { return o.View != s.view.ID && !p.Past.Covers(o.Dot) }
	return !s.lacksSharedWrite(k, p) && !slices.ContainsFunc(h.records, isUnseenOlderEdit)
}

// lacksSharedWrite reports whether the client of a write may not have seen one that the absent members have too.
func (s *Store) lacksSharedWrite(k *Key, r *Record) bool {
	return slices.ContainsFunc(s.caughtUpAt, func(d clock.Dot) bool { return !r.Past.Covers(d) && !k.IsRetired(d.Actor) })
}
