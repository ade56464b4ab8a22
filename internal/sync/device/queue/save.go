package queue

// A save is an edit of an entry of any age (see kv.Save). If the device still shows that entry, the save is
// queued like any other edit. Otherwise it becomes a branch: a write whose base is the entry's value, and not
// that of the key's previous write. Readers then see its merge with what they saw before (merges.go).
//
// A core prefers its own value of a version to the base that is sent. So a branch names a version in its
// context only if its base is exactly that version's value:
//
//	The entry was                           The branch has
//	in the copy                             the context that came with it
//	a write that still has that value       that write's dot, once it is delivered
//	a write whose value was then replaced   no context, and it waits until the current core has that write
//	a merge of several writes               no context, and it waits until the current core has them all
//	a write that is forgotten or discarded  no context, and it is rebased (rebase.go)
//
// Suppose that 10 is saved as 7, and that as 6 while the write is waiting. The cluster gets one write, from 10
// to 6. Another save from the entry 7, to 5, must not name it: it would count as 5 − 6 instead of 5 − 7.
//
// Without a context a write replaces nothing, and the handler adds its change to whatever the key has. That is
// right only if the key has the edits in the write's base, which is why it waits.
//
// A repeated save is recognized by the log of saves (save_log.go). No other device has that log, so a device
// accepts only the entries that it has issued itself.

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

var (
	errOtherIssuer = reword.As("stale context: the entry was read at another device: save it there", kv.ErrStaleContext)
	errNeedsBase   = reword.As("stale context: the key has changed since it was read: send the value that was read as the base", kv.ErrStaleContext)
	errWrongBase   = reword.As("bad context: the base is not the value that was read: pass the entry unchanged", kv.ErrBadContext)
	errOldTable    = reword.As("bad context: the entry was read from another table, or before this one was restored or created again: "+
		"read the key again, or run 'kvnode table alter TABLE --accept-old-writes'", kv.ErrBadContext)
	errUnknownSave = reword.As("not acknowledged: the device cannot tell whether an earlier attempt at the save counts: "+
		"read the key to find out", kv.ErrNotAcknowledged)
)

// Save is a put that is a save.
type Save struct {
	// Edit has an idempotency key, and a context exactly as a device has issued it. IsRetry is ignored.
	Edit

	// Base is the value that was read, or nil if the client has not sent it.
	Base *[]byte
	// IsFirst promises that there was no earlier attempt. RetryAge is kv.CallOptions.Retry.
	IsFirst  bool
	RetryAge time.Duration
	// AcceptsOldWrites is that option of the table in the copy.
	AcceptsOldWrites bool
	// Merge runs the table's handler. If it is nil or reports false, readers see the saved value.
	Merge func(Sides) (value []byte, isMerged bool)
}

// link says how a write gets its context. Its numbers are stored.
type link uint8

const (
	// follows is for an edit of what the device showed: the key's previous write, or else the copy.
	follows link = iota
	// branches is for a save of an older entry, which has its own context or gets that of its parent.
	branches
	// awaits is like branches, but the context is not sent. It names a write that the core must have first.
	awaits
)

// FindSave returns the context with which an earlier attempt at a save was answered, or "" if none counts. The
// error says that the device cannot tell. Call it before refusing a save for any reason.
func (q *Queue) FindSave(now Time, s *Save) (context string, _ error) {
	if earlier, isFound := q.saves.find(s.hash()); isFound {
		return q.contextOfSave(s, earlier), nil
	}
	_, from := cutOrigin(s.Context)
	isOwn := from.issuer != 0 && from.issuer == q.config.Issuer
	switch {
	case !isOwn && s.RetryAge > 0:
		// The client has lost the answer of one device, and tries its next address.
		return "", errUnknownSave
	case !isOwn && from.issuer != 0:
		// Only the device that has issued the entry may take the save. This one would not know of an attempt there.
		return "", errOtherIssuer
	case !s.IsFirst && !q.saves.reachesBack(s.RetryAge, now):
		// The first attempt may have been queued, and so many saves may have followed that the log has dropped it.
		return "", errUnknownSave
	}
	return "", nil
}

// Save queues a save unless an earlier attempt has, and returns the context of the saved value. Errors: those
// of Write, and kv.ErrBadContext. kv.ErrStaleContext asks for the base.
func (q *Queue) Save(now Time, s Save) (context string, _ Changes, _ error) {
	if context, err := q.FindSave(now, &s); context != "" || err != nil {
		return context, Changes{}, err
	}
	e := s.Edit
	e.Context, e.IdempotencyKey, e.IsRetry = "", "", false
	e.Copy.Context = partial.Narrow(e.Copy.Context) // of an unresolved key, the client has seen one sibling
	e.Copy.IsUnresolved = false
	e.continuesSave = q.continuesMergedSave(&s)
	if !e.continuesSave && !q.showsEntry(&s) {
		var err error
		if e.branch, err = q.branchOf(&s); err != nil {
			return "", Changes{}, err
		}
	}
	isUnchanged := q.effectOf(&e, now) == changesNothing
	if !isUnchanged {
		e.merge = q.mergeOf(&e, s.Merge)
	}
	c, placed, err := q.writeAll(now, []Edit{e})
	if err != nil {
		return "", Changes{}, err
	}
	saved := loggedSave{request: s.hash(), tableID: s.Copy.TableID}
	switch w := cmp.Or(placed.corrected, q.last(e.key())); {
	case isUnchanged:
		// The save has left no write. Its client gets the origin of its entry back, so that its next save depends on
		// the same write as this one would have.
		_, from := cutOrigin(s.Context)
		saved.position, saved.tableID = from.position, cmp.Or(from.tableID, saved.tableID)
	case placed.undone != nil:
		saved.position, saved.tableID = q.positionOfBase(placed.undone), cmp.Or(placed.undone.TableID, saved.tableID)
	case w != nil:
		saved.position, saved.tableID = w.position, q.tableIDOf(w)
	}
	q.saves.add(&c, saved, now)
	return q.contextOfSave(&s, saved), c, nil
}

// positionOfBase returns where the base of an undone write was read, so that a save of that value depends on the
// same write. It is zero for the copy.
func (q *Queue) positionOfBase(undone *write) Position {
	switch {
	case undone.isChained():
		return q.last(undone.key()).position
	case undone.parent != 0:
		return undone.parent
	case undone.hasDiscardedBase && !push.NamesVersions(undone.Context):
		return undone.position // the write is gone, so naming it gets the save rebased
	}
	return q.versions.positionOf(undone.key(), undone.Context)
}

func (q *Queue) contextOfSave(s *Save, logged loggedSave) string {
	// An entry of the copy was saved unchanged. The next save from it must still name the version that was read.
	_, from := cutOrigin(s.Context)
	if isOfCopy := from.issuer != 0 && !IsContext(s.Context); isOfCopy && logged.position == 0 {
		return s.Context
	}
	saved := ContextOf(s.key(), s.Value, true)
	if logged.position == from.position && saved == WithoutOrigin(s.Context) {
		saved += mergeSuffix(mergedFrom(s.Context)) // a merge that was saved unchanged is still one
	}
	return saved + origin{q.config.Issuer, logged.tableID, logged.position, creationOfEntry(s.Context)}.String()
}

// showsEntry reports whether the device still shows the entry of a save.
func (q *Queue) showsEntry(s *Save) bool {
	read := s.Edit
	read.Context = partial.Narrow(strings.TrimSuffix(WithoutOrigin(s.Context), push.CopySuffix))
	read.Copy.Context = partial.Narrow(read.Copy.Context)
	return read.Context != "" && q.isShown(&read)
}

// branchOf returns a waiting write without a value, whose base is the entry of a save.
func (q *Queue) branchOf(s *Save) (*write, error) {
	read, from := cutOrigin(s.Context)
	w := &write{state: kv.PendingWaiting, link: branches, isHeld: len(q.undelivered(s.key())) > 0}
	w.Table, w.TableID, w.Key = s.Table, cmp.Or(from.tableID, s.Copy.TableID), s.Key
	w.IsNew = read == ContextOf(s.key(), nil, false)
	switch {
	case w.IsNew:
	case s.Base == nil:
		return nil, errNeedsBase
	default:
		w.Base = *s.Base
	}
	if IsContext(read) {
		base := digestOf(s.key(), w.Base, !w.IsNew)
		if base.context() != read {
			return nil, errWrongBase
		}
		q.linkTo(w, from.position, base)
		q.linkToMerge(w, mergedFrom(s.Context))
		if w.Context == "" && w.parent == 0 {
			w.Context = push.WithoutVersions(from.created, false)
		}
	} else {
		w.Context = partial.Narrow(strings.TrimSuffix(read, push.CopySuffix))
		if _, _, err := backend.SplitContext(w.Context); err != nil {
			return nil, err
		}
	}
	// The write that was read may have been delivered to a new table, of which the device has no copy yet.
	awaitsCopy := slices.ContainsFunc(q.keys[s.key()], func(o *write) bool { return o.state == kv.PendingDelivered && o.TableID == w.TableID })
	isOfOldTable := w.TableID != s.Copy.TableID && from.tableID != s.Copy.TableID && !awaitsCopy
	if isOfOldTable && !s.AcceptsOldWrites {
		return nil, errOldTable // a core would block it, and with it all later writes of the key
	}
	return w, nil
}

// linkTo makes a branch depend on the write at a position, from which its client has read the base.
func (q *Queue) linkTo(w *write, read Position, base digest) {
	pending := q.undelivered(w.key())
	i, isPending := slices.BinarySearchFunc(pending, &write{position: read}, comparePositions)
	correction := correctionOf(pending[i:], read)
	switch delivered, isKnown := q.versions.find(w.key(), read); {
	case read == 0: // the entry is that of an absent key, or of a put that has left no write
	case isPending:
		w.parent, w.TableID = read, q.tableIDOf(pending[i])
		w.linkToVersion(pending[i].digest() == base, pending[i].isRebased())
	case isKnown:
		w.Context, w.TableID = delivered.context, delivered.tableID
		w.linkToVersion(delivered.value == base, delivered.value == digest{})
	case correction != nil:
		// 999 was refused and corrected to 9, and a form still has the 999. Its change applies to the 9.
		w.followRebased(correction.position)
	case i > 0:
		// A full queue may have combined it with the write before it. Or it was an edit of that write, and was undone.
		w.followRebased(pending[i-1].position)
	default:
		// The write that was read has been discarded, or has left the log of versions. The saved value contains its
		// edit, so storing that value could bring a discarded edit back.
		w.hasDiscardedBase = !w.IsNew
	}
}

// correctionOf returns the last of some later writes that may have taken over the edit at a position, or nil.
func correctionOf(later []*write, read Position) *write {
	for _, w := range slices.Backward(later) {
		if w.firstPosition() <= read {
			return w
		}
	}
	return nil
}

// linkToVersion keeps a branch from naming a version that has another value than its base.
func (w *write) linkToVersion(hasBase, isRebased bool) {
	switch {
	case isRebased:
		w.followRebased(w.parent)
	case !hasBase:
		// 10 was saved as 7, and then as 6 in the same write. A save from the entry 7 that named this write would count
		// as a change of 6.
		w.link = awaits
	}
}

// releaseBranches gives the context of a delivered write to its branches. That of a discarded write names no version.
func (q *Queue) releaseBranches(c *Changes, parent *write, context string) {
	for _, w := range q.keys[parent.key()] {
		if w.parent == parent.position {
			q.update(c, w, func() { w.parent, w.Context, w.TableID = 0, context, parent.TableID })
		}
	}
}

// needsConfirmation reports whether a write is next for its key, and may be sent only to a core that has an
// earlier one.
func (w *write) needsConfirmation() bool {
	return w.link == awaits && push.NamesVersions(w.Context) && !w.isHeld
}

// Awaited yields the delivered writes for which others wait. The caller must ask the feed about them, and pass
// those that its core has to [Queue.Confirm]. The queue must not be changed meanwhile.
func (q *Queue) Awaited() iter.Seq[push.Delivery] {
	return func(yield func(push.Delivery) bool) {
		for w := range q.index.unconfirmed.all() {
			for _, d := range q.awaitedBy(w) {
				if !yield(d) {
					return
				}
			}
		}
	}
}

// confirmAwaited lets the write that waits for a delivery be sent, unless it waits for others too.
func (q *Queue) confirmAwaited(d push.Delivery) {
	writes := q.undelivered(Key{d.Table, d.Key})
	if len(writes) == 0 || !writes[0].needsConfirmation() {
		return
	}
	w := writes[0]
	w.unconfirmed = slices.DeleteFunc(q.awaitedBy(w), func(awaited push.Delivery) bool { return awaited == d })
	if len(w.unconfirmed) == 0 {
		q.index.update(w, func() { w.isConfirmed = true })
	}
}

// UseCopy gives the copy's context to the writes that are about to be sent without one, if the copy has exactly their
// base. Call it before Next. Without a context, a delete competes with the very versions that it has deleted.
func (q *Queue) UseCopy(copyOf func(Key) Copy) Changes {
	var c Changes
	for _, w := range slices.Collect(q.index.confirmed.all()) {
		if w.state != kv.PendingWaiting || w.isRebased() {
			continue
		}
		copied := copyOf(w.key())
		if copied.IsUnresolved { // the base is only one of the siblings
			copied.Context = partial.Narrow(copied.Context)
		}
		if copied.TableID == w.TableID && w.hasBase(copied) {
			q.update(&c, w, func() { w.link, w.Context = branches, copied.Context })
		}
	}
	return q.finish(c)
}

func (w *write) hasBase(copied Copy) bool {
	if w.IsNew {
		return !copied.Exists
	}
	return copied.Exists && bytes.Equal(copied.Value, w.Base)
}

// ForgetConfirmations must be called when the feed has connected again, since its core may lack what the last
// one had.
func (q *Queue) ForgetConfirmations() {
	for _, w := range slices.Collect(q.index.confirmed.all()) {
		q.index.update(w, func() { w.isConfirmed = false })
	}
	for w := range q.index.unconfirmed.all() {
		w.unconfirmed = nil
	}
}
