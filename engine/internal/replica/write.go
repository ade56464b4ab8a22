package replica

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// Write describes a local mutation of one key.
type Write struct {
	Key string
	// Value is copied.
	Value []byte
	// Ends is the value's expiry time.
	Ends Instant
	// EditTime is when a device made the write. Only a three-way table uses it; see edit_time.go.
	EditTime Instant
	// Settles marks a write of what the replaced versions resolve to, which is no newer than they are.
	Settles bool
	// IsForced makes the write a new mutation even if the key already has this value.
	IsForced bool
	// Delete removes the versions that the context covers. Value is ignored.
	Delete bool
	// IsErasure marks a write that an erasure has caused, which keeps no last value. The replica ignores it.
	IsErasure bool
	// BringsBack marks a write that is no creation even if the key is absent, such as an undo. IsDeletedValue says that it has
	// the value that was deleted. The replica ignores both.
	BringsBack, IsDeletedValue bool
	// IsRemoval marks a put whose value means that the key is absent. The replica ignores it.
	IsRemoval bool
	// Visible makes a delete leave a tombstone, which conflicts with concurrent writes until a
	// later write covers it or Reap removes it. Puts ignore it.
	Visible bool
	// MaxSiblingBytes, if it is not 0, limits Value together with the values of the versions that a put leaves.
	// If it is negative, a put or delete may leave none.
	MaxSiblingBytes int
	// Fork writes several siblings at once. Value, Delete and Visible are ignored.
	Fork *Fork
	// Context is the causal context from the client's earlier read, on any node. The versions that
	// it covers are replaced, and the others remain as siblings. Nil means everything known here;
	// an empty context covers nothing.
	Context clock.Context
	// IsPartial means that Context is only a part of the client's, which covers at least the versions
	// that it read. The write replaces those that are here, and none that arrive later.
	IsPartial bool
	// Over is the part of the client's context that belongs to retired actors. No current version
	// is theirs, but ancestors may be.
	Over clock.Context
	// Read is the tag of the versions that the client read, or nil if unknown. It helps to
	// determine the base of a conflict.
	Read *VersionTag
	// IfCovered makes the write fail with ErrConflict unless Context covers every current version.
	// Unlike the field If, it does not detect that a version has been deleted.
	IfCovered bool
	// If makes the write fail with ErrConflict unless one of these preconditions is satisfied. The
	// write then uses that precondition's context.
	If []Precondition
	// Origin lets the new version record that it overwrote nothing, which the function [Origin]
	// uses. The engine always sets it.
	Origin bool
	// OmitsAncestry saves the cost of remembering what the write replaces. Its conflicts have no base.
	OmitsAncestry bool
	// Edit says what else a three-way table needs to know about the write. Nil means that Context and
	// Read say everything. Other tables use it only if it is partial.
	Edit *merge.Edit
	// Receipt is set for a device's write to a three-way table, and is stored with it. The replica fills
	// in the dots. Such a write is a no-op only if its ID is known.
	Receipt *receipt.Receipt
	// Alone means that no other member is known. The mutation then bypasses the outbox and the dot
	// log, unless they have earlier mutations of the key.
	Alone bool
	// Tag is put into the timestamp, if possible.
	Tag Tag
	// Author, unless it is nil, is stored with the version if that gets no tag. Its user must be shorter
	// than 32 KiB.
	Author *merge.Metadata
	// NamesWriter puts the author into the field stamps of the write's changes.
	NamesWriter bool
	// Provenance is stored with the version. BaseCreated is the creation time of what the client has read, or 0 if
	// that was nothing. The replica ignores it.
	Provenance  erasure.Provenance
	BaseCreated erasure.Time
	// Now is the current time, from which the timestamp is derived.
	Now clock.Timestamp
	// Time is the cluster time. The preconditions in If treat a key that has expired by then as
	// absent. With the zero Instant, no key has expired.
	Time Instant

	delivery string
	// sent is set by SetSent.
	sent           *SentEdit
	isAlwaysListed bool
}

// Written is the outcome of a Write.
type Written struct {
	// Dot identifies the mutation. If New is false, it is the dot whose acknowledgement the caller
	// should wait for instead: that of the existing equal version or, for a delete, the key's last
	// mutation that is not fully replicated. It is zero if there is none.
	Dot clock.Dot
	// Others are further dots to wait for: the remaining siblings of a Fork that already exists.
	Others []clock.Dot
	// New is false if the write was a no-op, which makes no mutation and is not replicated.
	New bool
	// Previous and Versions are the key's versions before and after the write, sorted by dot.
	Previous, Versions []Version
	// Context is the key's filled context after the write, in a new map.
	Context clock.Context
}

// Done is the outcome of Set.
type Done struct {
	// Dot and New are as in Written.
	Dot clock.Dot
	New bool
	// NumPrevious is the number of versions that the key had before.
	NumPrevious int
}

// Check returns the error that Write would return, without changing anything.
func (r *Replica) Check(w Write) error {
	if r.recordsEdit(&w) {
		old, _ := r.objects.get(w.Key) // a draft would move buf to the heap, for every table
		_, _, err := r.draft(&w, &old, &editScratch{})
		return err
	}
	var buf [1]Version
	old := r.objects.lookup(w.Key, &buf)
	_, err := r.check(&w, &old)
	return err
}

// Write applies a local mutation and queues it in the outbox. It fails, without changing anything,
// with ErrContextAhead, ErrConflict, ErrBehind or ErrTooManySiblings, and in a three-way table also
// with the errors of package merge.
func (r *Replica) Write(w Write) (Written, error) {
	buf := &scratch{}
	old := r.objects.lookup(w.Key, &buf.old)
	if r.recordsEdit(&w) {
		done, next, err := r.writeEdit(&w, &old, &buf.next)
		return Written{Dot: done.Dot, New: done.New, Previous: old.Versions, Versions: next.Versions, Context: r.filled(next)}, err
	}
	kept, err := r.check(&w, &old)
	if err != nil {
		return Written{}, fmt.Errorf("write %q: %w", w.Key, err)
	}
	w.Key = old.cell.ownedKey(w.Key) // a key from an iterator may alias the old value's memory
	old.at.key = w.Key
	if w.Fork != nil {
		return r.fork(w, old, kept), nil
	}
	if dot, ok := r.isNoOp(&w, &old, kept); ok {
		return Written{Dot: dot, Previous: old.Versions, Versions: old.Versions, Context: r.filled(old.Object)}, nil
	}
	next := entry{Versions: kept}
	dot := r.mutate(&w, &old, &next, &buf.next)
	return Written{Dot: dot, New: true, Previous: old.Versions, Versions: next.Versions, Context: r.filled(next.Object)}, nil
}

// Set is a cheaper Write for callers that need neither the versions nor the context. w.Fork must be
// nil.
func (r *Replica) Set(w Write) (Done, error) {
	defer func() { r.scratch = scratch{} }()
	old := r.objects.lookup(w.Key, &r.scratch.old)
	if r.recordsEdit(&w) {
		done, _, err := r.writeEdit(&w, &old, &r.scratch.next)
		return done, err
	}
	kept, err := r.check(&w, &old)
	if err != nil {
		return Done{}, fmt.Errorf("write %q: %w", w.Key, err)
	}
	if dot, ok := r.isNoOp(&w, &old, kept); ok {
		return Done{Dot: dot, NumPrevious: len(old.Versions)}, nil
	}
	old.at.key = old.cell.ownedKey(w.Key)
	next := entry{Versions: kept}
	return Done{Dot: r.mutate(&w, &old, &next, &r.scratch.next), New: true, NumPrevious: len(old.Versions)}, nil
}

// mutate applies a checked write and returns its dot. On entry next has the surviving versions; on
// return it is what was stored.
func (r *Replica) mutate(w *Write, old, next *entry, buf *[1]Version) clock.Dot {
	kept := next.Versions
	next.isBorrowed = len(kept) == 0 // a sole value is copied when it is stored
	if !next.isBorrowed {
		w.Value = bytes.Clone(w.Value)
	}
	ancestry := r.ancestryOf(w, old, kept)
	if ancestry.isRoot() && !w.Origin {
		ancestry = nil
	}
	covering := w.Context == nil || r.log.covered(w.Key, w.Context)
	dot := r.nextDot()
	if !r.staysLocal(w, w.Key) {
		r.log.add(dot, old.at.key)
		r.outbox.add(old.at, dot, covering)
	}
	next.Context = r.stripped(old.Context, w.Context)
	if !w.Delete || w.Visible {
		stamp := r.stamp(w, old, ancestry)
		var counts merge.Notes
		if notes := w.Author.StoredNotes(); merge.CountsIn(notes) != "" {
			counts = notes
		}
		buf[0] = Version{Dot: dot, Stamp: stamp, Deleted: w.Delete, Past: ancestry.withMetadata(w.metadataAt(stamp, counts))}
		if !w.Delete {
			buf[0].Value, buf[0].Ends = w.Value, w.Ends
		}
		next.Versions = withSole(kept, buf)
	}
	r.swapEntry(old, next)
	r.compactGroups()
	return dot
}

// staysLocal reports whether a write to the key bypasses the dot log and the outbox; see Write.Alone.
func (r *Replica) staysLocal(w *Write, key string) bool {
	return w.Alone && r.log.last(key) == nil && r.outbox.find(key) == nil
}

// check validates a write and returns the versions that survive it. If the write has preconditions,
// it also sets the write's context.
func (r *Replica) check(w *Write, old *entry) ([]Version, error) {
	if err := r.checkPreconditions(w, old); err != nil {
		return nil, err
	}
	if w.Context[r.self] > r.clock.Base(r.self) {
		return nil, ErrContextAhead
	}
	kept := uncovered(old.Versions, w.Context)
	switch {
	case w.hasPartialEdit():
		// The token was issued while the table was three-way, and names only the versions that its client has seen.
		kept = unreplaced(old.Versions, func(d clock.Dot) bool { return slices.Contains(w.Edit.Parents, d) })
		w.Context, w.OmitsAncestry = clock.Context{}, true
	case w.IsPartial && w.hasReadExactly(old.Versions, kept):
		// This node could not expand the client's abbreviated context, because it has other retirement records than the
		// node of the read. The tag still shows that the key is unchanged, so the write replaces all of it.
		w.Context = nil
	case w.IsPartial:
		// The key has changed since such a read. What else the client had seen is unknown, so the write replaces only
		// the covered versions that are here, and names no ancestors.
		w.Context, w.OmitsAncestry = clock.Context{}, true
	}
	replacesNone := len(kept) == len(old.Versions)
	addsSibling := replacesNone && (!w.Delete || w.Visible)
	switch {
	case w.IfCovered && len(kept) > 0:
		return nil, ErrConflict
	case w.Fork != nil:
		return kept, r.checkFork(w.Fork, w.Key, kept)
	case addsSibling && r.isAtSiblingLimit(w.Key, kept):
		return nil, r.errSiblingLimit()
	case w.exceedsSiblingBytes(kept):
		return nil, errSiblingBytes
	}
	return kept, nil
}

// hasReadExactly reports whether the client has read a key with the versions old, and its write keeps none.
func (w *Write) hasReadExactly(old, kept []Version) bool {
	return len(kept) == 0 && w.Read != nil && *w.Read == VersionTagOf(old)
}

// uncovered returns the versions that ctx does not cover, without copying if that is all of them. A
// nil context covers everything.
func uncovered(vs []Version, ctx clock.Context) []Version {
	if ctx == nil {
		return nil
	}
	return unreplaced(vs, ctx.Covers)
}

// unreplaced returns the versions for which replaces is false, without copying if that is all or none
// of them.
func unreplaced(vs []Version, replaces func(clock.Dot) bool) []Version {
	isReplaced := func(v Version) bool { return replaces(v.Dot) }
	switch {
	case !slices.ContainsFunc(vs, isReplaced):
		return vs
	case len(vs) == 1:
		return nil
	default:
		return slices.DeleteFunc(slices.Clone(vs), isReplaced)
	}
}

func (r *Replica) isAtSiblingLimit(key string, vs []Version) bool {
	return len(vs) >= r.options.MaxSiblings || size(key, vs)-int64(len(key)) >= int64(r.options.MaxSiblingBytes)
}

// isNoOp reports whether the write would change nothing on any replica, and returns the dot to wait
// for in that case. A write whose context is ahead of the replica is never a no-op, because its dot
// must remove versions that have not arrived yet.
//
// A put is a no-op if it covers the only version, has the same value, and neither has an expiry
// time. A delete is a no-op if it covers no current value: everything that it covers has already
// been removed by a mutation that is replicated on its own. A visible delete is a no-op only if the
// key has no value at all, since it must conflict with one that it has not seen. See lastRemoval
// for the case of a replica that has just been restored.
func (r *Replica) isNoOp(w *Write, old *entry, kept []Version) (clock.Dot, bool) {
	leavesTombstone := w.Delete && w.Visible && !IsAbsent(old.Versions)
	removesValue := w.Delete && countPuts(kept) < countPuts(old.Versions)
	replacesSoleValue := len(old.Versions) == 1 && len(kept) == 0 && !old.Versions[0].Deleted
	involvesExpiry := replacesSoleValue && (!w.Ends.IsNever() || !old.Versions[0].Ends.IsNever())
	switch {
	case r.isAheadOfReplica(w, old):
		return clock.Dot{}, false
	case leavesTombstone, removesValue:
		return clock.Dot{}, false
	case w.Delete:
		return r.lastRemoval(w.Key)
	case !replacesSoleValue, !bytes.Equal(old.Versions[0].Value, w.Value):
		return clock.Dot{}, false
	case w.IsForced, involvesExpiry:
		return clock.Dot{}, false
	default:
		return old.Versions[0].Dot, true
	}
}

// isAheadOfReplica reports whether the client may have seen mutations of the key that are unknown
// here.
func (r *Replica) isAheadOfReplica(w *Write, old *entry) bool {
	return len(w.Context) > 0 && !old.Context.CoversAll(r.stripped(w.Context))
}

// countPuts returns the number of versions that are not tombstones.
func countPuts(vs []Version) (n int) {
	for _, v := range vs {
		if v.isPut() {
			n++
		}
	}
	return n
}

// stamp returns a timestamp for the write. It exceeds those of all current versions and of the last
// ancestor, which may no longer be current.
func (r *Replica) stamp(w *Write, old *entry, ancestry *Ancestry) clock.Timestamp {
	var floor clock.Timestamp
	if refs := ancestry.list(); len(refs) > 0 {
		floor = refs[len(refs)-1].Stamp
	}
	for _, v := range old.Versions {
		floor = max(floor, v.Stamp)
	}
	if len(old.Versions) == 0 {
		// A node with a faster clock has deleted the key, and its tombstone is gone. A history would list the new value
		// before that delete, and keep the old one in its trash.
		floor = max(floor, r.threeWay.edits.StampOfFutureDelete(w.Key, w.Now))
	}
	return r.nextStamp(w.Now, floor, w.Tag)
}

// NextStamp issues a timestamp after floor, for use inside a value. Later versions get later ones.
func (r *Replica) NextStamp(now, floor clock.Timestamp) clock.Timestamp {
	return r.hybrid.Next(now, floor)
}

// withSole is like withVersion but does not allocate if vs is empty.
func withSole(vs []Version, v *[1]Version) []Version {
	if len(vs) == 0 {
		return v[:]
	}
	return withVersion(vs, v[0])
}

// withVersion returns a new slice with v inserted in dot order.
func withVersion(vs []Version, v Version) []Version {
	out := make([]Version, 0, len(vs)+1)
	i, _ := slices.BinarySearchFunc(vs, v.Dot, func(v Version, d clock.Dot) int { return v.Dot.Compare(d) })
	out = append(append(out, vs[:i]...), v)
	return append(out, vs[i:]...)
}

// lastRemoval returns the dot that a delete of an absent key must wait for: the key's last mutation
// that some member may lack, or the zero Dot if there is none.
//
// known is false if that cannot be determined. A restored replica has an empty dot log, so it may
// be the only one that knows of an earlier delete without being able to name it. Until every member
// has the restored state, such a delete must be a new mutation.
func (r *Replica) lastRemoval(key string) (d clock.Dot, known bool) {
	d = r.log.newest(key)
	return d, d.Actor == r.self || r.isRestoredStateReplicated()
}

// Newest returns the key's last mutation in the dot log, which some member may still lack, or the
// zero Dot if there is none.
func (r *Replica) Newest(key string) clock.Dot { return r.log.newest(key) }

// Logs reports whether the dot log still has the mutation d.
func (r *Replica) Logs(d clock.Dot) bool {
	return len(r.log.within(d.Actor, clock.Interval{Lo: d.Counter, Hi: d.Counter})) > 0
}

// isRestoredStateReplicated reports whether all members, as of the last collection, have everything
// that this replica had when it was restored. Once true it stays true, because a member that joins
// later receives that state with everything else.
func (r *Replica) isRestoredStateReplicated() bool {
	switch {
	case r.restoredClock == nil:
		return true
	case r.members == nil || slices.ContainsFunc(r.members, r.lacksRestoredState):
		return false
	}
	r.restoredClock = nil
	return true
}

// lacksRestoredState reports whether the member may lack some of the restored mutations that are
// still in the clock.
func (r *Replica) lacksRestoredState(member clock.Actor) bool {
	watermark := r.watermarks[member]
	if member == r.self || watermark == nil {
		return member != r.self
	}
	for a, e := range r.restoredClock.All() {
		// Restored mutations may have been declared lost since, or their actor retired. No member will ever report
		// those, so every delete of an absent key would stay a mutation.
		if !watermark.Entry(a).Covers(e.Intersect(r.clock.Entry(a))) {
			return true
		}
	}
	return false
}
