package merge

import (
	"bytes"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// The reasons why a write cannot be applied as it is. Except for the last two, the caller can remove
// the obstacle, or set the field of the Edit that overrides it, and try again.
var (
	// ErrNeedsResult means that the write replaces siblings without saying what they merge to.
	ErrNeedsResult = errors.New("the key has siblings")
	// ErrParentsMissing means that the client has read a version that has not arrived here, or that a
	// retry has overtaken a record.
	ErrParentsMissing = errors.New("a version that was read has not arrived at this node")
	// ErrBaseMissing means that the value that the client has read is not known here.
	ErrBaseMissing = errors.New("the value that was read is no longer known at this node")
	// ErrMustSettle means that the key's result should first be written back, to keep plans short.
	ErrMustSettle = errors.New("the key must be settled first")
	// ErrMustWait means that the history is growing faster than it is collected.
	ErrMustWait = errors.New("the key's history must be collected first")
	// ErrFull means that the history exceeds its bound even without its values.
	ErrFull = errors.New("the key has more unmerged edits than its history may hold")
	// ErrUndecidable refuses a retry if the ID log does not reach back to the first attempt.
	ErrUndecidable = errors.New("this node cannot tell whether the first attempt was applied")
)

// settleAfter is the number of siblings, or of calls in the plan that a partial write extends, beyond
// which a key is settled.
const settleAfter = 64

// Edit says what the client of a write had read. The zero Edit is that of a write without a context,
// which is a read and a write at this node.
type Edit struct {
	// HasRead is set if Parents, IsPartial and Base describe a read. The read's version vector is the
	// context of the write.
	HasRead   bool
	Parents   []clock.Dot
	IsPartial bool
	// Base is the value that was read. If there is one parent and IsMerged is not set, it may be
	// Missing, and is then looked up. It is copied only if IsBaseBorrowed is set.
	Base     Value
	IsMerged bool
	// MergedID is for the caller, which finds a merged value by it.
	MergedID       ID
	IsBaseBorrowed bool
	// IsBlind is set if the node made the read on behalf of a client that gave no context. With
	// IsExact, the read is disregarded unless the key still has exactly these versions.
	IsBlind, IsExact bool
	// IsConditional is set if the write has one condition, which holds. All its attempts then have the
	// same base, even if they replace different tombstones.
	IsConditional bool
	// HasExpired is for the caller, and says that the read has found its versions expired.
	HasExpired bool
	// IsSettlement makes the write a no-op if it replaces nothing, since somebody else has settled.
	IsSettlement bool

	ID ID
	// RetryAge is 0, or the milliseconds since the first attempt of a write that is repeated.
	RetryAge int64
	// IsPushed is set for a device's write. Any attempt at it may be a repetition, which the caller has not
	// found among the receipts.
	IsPushed bool

	// IsLenient overrides ErrParentsMissing and ErrBaseMissing, IsSettled ErrMustSettle, and HasWaited
	// ErrMustWait.
	IsLenient, IsSettled, HasWaited bool
}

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
}

// result returns what readers see of the key, unless that takes a handler.
func (k *Key) result() (_ Value, ok bool) {
	out, values := Value{Kind: Absent}, 0
	for _, v := range k.Versions {
		if v.Value.Kind == Present && !k.HasExpired {
			out, values = v.Value, values+1
		}
	}
	return out, values == 0 || values == 1 && (len(k.Versions) == 1 || k.HidesDeletes)
}

func (k *Key) hasValue() bool {
	return !k.CountsAsDeleted && slices.ContainsFunc(k.Versions, func(v Version) bool { return v.Value.Kind == Present })
}

// lacksRead reports whether the client of a write has seen a version of the key that has not arrived here.
func (k *Key) lacksRead(e Edit, seen clock.Context) bool {
	return slices.ContainsFunc(e.Parents, func(p clock.Dot) bool { return !k.HasArrived(p) }) || !e.IsPushed && k.lacksDelete(e, seen)
}

// lacksDelete reports whether a client has found the key absent after a delete that has not arrived
// here. Its read names no tombstone if that was removed without this node, which had been forgotten.
func (k *Key) lacksDelete(e Edit, seen clock.Context) bool {
	isDeleted := func(v Version) bool { return v.Value.Kind == Present && seen.Covers(v.Dot) }
	if !e.HasRead || e.IsExact || len(e.Parents) > 0 || e.Base.Kind != Absent || k.HasExpired || !slices.ContainsFunc(k.Versions, isDeleted) {
		return false
	}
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
	expired   []clock.Dot
	record    Record
}

// Replaces reports whether the write replaces a version.
func (d *Draft) Replaces(v clock.Dot) bool {
	return slices.Contains(d.record.Parents, v)
}

// Draft checks a write, without changing anything. seen is the version vector of e's read. room is
// memory for the draft.
func (s *Store) Draft(k *Key, e Edit, seen clock.Context, room []clock.Dot) (d Draft, err error) {
	r := &d.record
	r.ID, r.IsBlind = e.ID, (e.IsBlind || !e.HasRead) && !e.IsConditional
	isCurrent := k.hasExactly(e.Parents)
	d.IsAhead = k.lacksRead(e, seen)
	switch {
	case (e.RetryAge > 0 || e.IsPushed) && s.awaitsRecord(k): // which may be that of the first attempt
		if err = ErrParentsMissing; e.IsLenient { // the caller cannot wait for it
			err = ErrUndecidable
		}
	case !e.HasRead, e.IsExact && !isCurrent, e.Base.Kind == Absent && !k.hasValue() && !d.IsAhead:
		d.IsAhead, err = false, readHere(k, r, room)
		d.isRebased = !r.IsBlind && !sameDots(r.Parents, e.Parents)
	case d.IsAhead && !e.IsLenient:
		err = ErrParentsMissing
	default:
		r.IsPartial = e.IsPartial && !isCurrent
		if err = s.findBase(k, e, r); err == nil {
			d.place(k, e, seen, room)
			err = s.checkSettled(k, e, &d)
		}
	}
	if err != nil {
		return d, err
	}
	return d, s.checkRoom(k, e, &d)
}

// hasExactly reports whether the key's versions are those with these dots.
func (k *Key) hasExactly(dots []clock.Dot) bool {
	return len(dots) == len(k.Versions) && !slices.ContainsFunc(dots, func(p clock.Dot) bool { return !hasDot(k.Versions, p) })
}

// FindAttempt returns the dot of an earlier attempt at a write, or the zero Dot. The error is
// ErrUndecidable.
func (s *Store) FindAttempt(key string, e Edit) (clock.Dot, error) {
	if e.ID == (ID{}) {
		return clock.Dot{}, nil
	}
	if r := s.histories[key].withID(e.ID); r != nil {
		return r.Dot, nil
	}
	d, isLogged := s.ids.dots[e.ID]
	if !isLogged && e.RetryAge > 0 && (s.isUnsynced || !s.ids.reachesBack(e.RetryAge)) {
		return d, ErrUndecidable
	}
	return d, nil
}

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

// findBase sets the base of r. A lenient write whose parent's value is missing here names it as its
// base all the same, since other members may have it.
func (s *Store) findBase(k *Key, e Edit, r *Record) error {
	r.Base = e.Base
	isOfParent := len(e.Parents) == 1 && !e.IsMerged
	if isOfParent && (e.Base.Kind == Missing || e.Base.Kind == Present) {
		if v, ok := s.ValueOf(k.Name, k.Versions, e.Parents[0]); ok {
			r.Base, r.BaseIsParent = v, v.Kind == Present
			return nil
		}
	}
	switch {
	case e.Base.Kind == Present && e.IsBaseBorrowed:
		r.Base.Bytes = bytes.Clone(e.Base.Bytes)
	case e.Base.Kind != Missing:
	case !e.IsLenient:
		return ErrBaseMissing
	case isOfParent:
		r.BaseIsParent = true
	default:
		r.Base.Kind = Unknown
	}
	return nil
}

// place sets the parents and the past. The past is lowered to the key's context, which covers the
// same writes of this key. A sibling that it covers without being a parent is a tombstone that the
// client did not see, or an ancestor of a parent that has not arrived.
func (d *Draft) place(k *Key, e Edit, seen clock.Context, room []clock.Dot) {
	r := &d.record
	room = append(room, e.Parents...)
	if e.IsPartial || e.IsExact {
		if r.Parents = room; !r.IsPartial {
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
func (s *Store) checkSettled(k *Key, e Edit, d *Draft) error {
	kept, unrecorded, h := 0, 0, s.histories[k.Name]
	for _, v := range k.Versions {
		if !d.Replaces(v.Dot) {
			if kept++; h.find(v.Dot) == nil {
				unrecorded++
			}
		}
	}
	if !k.hasValue() {
		d.NeedsTombstone = kept > 0 || len(k.Versions) == 0 && !d.IsAhead
		return nil
	}
	top := h.highest(k.Versions)
	switch {
	case e.IsSettled || kept == 0:
	case kept >= settleAfter, unrecorded > 0 && len(k.Versions) > 1:
		return ErrMustSettle
	case top != nil && top.Rank.Class == Unsynced && !s.isUnsynced && !d.Replaces(top.Dot):
		return ErrMustSettle
	case d.record.IsPartial && len(h.all()) > settleAfter && s.hasLongPlan(k):
		return ErrMustSettle
	}
	return nil
}

func (s *Store) hasLongPlan(k *Key) bool {
	plan, err := s.Plan(k)
	return err == nil && plan.Len() > settleAfter
}

// checkRoom applies the bound on a key's history. Writers wait at half of it, so that the writes
// which are in flight from other members still fit. That helps only while all members are present and
// keep up. A write that ends a conflict is never refused, since only that lets a full history be collected.
func (s *Store) checkRoom(k *Key, e Edit, d *Draft) error {
	h := s.histories[k.Name]
	if h == nil || h.bytes <= s.keyBytes()/2 {
		return nil
	}
	switch {
	case s.isFull(h) && (len(k.Versions) < 2 || slices.ContainsFunc(k.Versions, func(v Version) bool { return !d.Replaces(v.Dot) })):
		return ErrFull
	case !e.HasWaited && h.isDue && s.view.ID == 0 && s.isCaughtUp && h.excess(k.Versions) > s.keyBytes()/2:
		return ErrMustWait
	}
	return nil
}

// Commit records a drafted write, which has become the version v. after are the key's versions
// including v, and k is the key as it was before.
func (s *Store) Commit(k *Key, d *Draft, v Version, after []Version) {
	if len(k.Versions) == 1 && len(after) > 1 {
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
	if r.Rank = s.rankOf(h, k, r, read, len(after) > 1); !d.isRebased || r.ID == (ID{}) {
		r.Start = s.startOf(h, k, r, read)
		r.HasExpiredInRun = h.hasExpiredInRun(r)
	}
	s.add(k.Name, r)
	s.limit(s.histories[k.Name], after, s.valueBytes(after))
}

// CommitAlone is Commit for a sole version at a node without other members. It is stable at once, so
// the key needs no record.
func (s *Store) CommitAlone(k *Key, d *Draft, v clock.Dot) {
	s.Remove(k.Name)
	s.ids.add(d.record.ID, v)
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
func (s *Store) rankOf(h *history, k *Key, r *Record, read clock.Timestamp, leavesSiblings bool) Rank {
	highest, replaces := Rank{Class: Unsynced, Stamp: r.Stamp}, false
	for _, v := range k.Versions {
		if slices.Contains(r.Parents, v.Dot) {
			highest, replaces = highest.atLeast(h.rankOf(v)), true
		}
	}
	switch {
	case s.isUnsynced, replaces && r.IsPartial, replaces && highest.Class == Unsynced && leavesSiblings:
		return highest
	case !replaces:
		return Rank{Class: Late, Stamp: r.Stamp}
	}
	return highest.atLeast(Rank{Class: Current, Stamp: read})
}

// startOf continues the run of the highest sibling if the client has seen its start, and otherwise
// starts a run at the first parent if it can.
func (s *Store) startOf(h *history, k *Key, r *Record, read clock.Timestamp) clock.Dot {
	top := h.highest(k.Versions)
	if s.view.ID == 0 || len(r.Parents) == 0 || top == nil {
		return clock.Dot{}
	}
	if start := h.find(top.Start); start != nil && top.View == s.view.ID && (r.Past.Covers(start.Dot) || r.IsPartial && read > start.Stamp) {
		return start.Dot
	}
	p := h.find(r.Parents[0])
	if p == nil || r.IsPartial || !s.canStartRun(h, k, p) {
		return clock.Dot{}
	}
	return p.Dot
}

// canStartRun reports whether the client of a write had seen all that the absent members have in common
// with the present ones. That includes the writes to other keys, which a plan cannot tell from edits.
func (s *Store) canStartRun(h *history, k *Key, p *Record) bool {
	return p.View == s.view.ID && !p.IsPartial && s.isCaughtUp &&
		!slices.ContainsFunc(s.caughtUpAt, func(d clock.Dot) bool { return !p.Past.Covers(d) && !k.IsRetired(d.Actor) }) &&
		!slices.ContainsFunc(h.records, func(o *Record) bool { return o.View != s.view.ID && !p.Past.Covers(o.Dot) })
}
