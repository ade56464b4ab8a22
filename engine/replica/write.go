package replica

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Write is a local mutation of one key.
type Write struct {
	Key string
	// Value is copied.
	Value []byte
	// Ends is when the value expires.
	Ends Instant
	// Anew makes a put a mutation also where its value stands already.
	Anew bool
	// Delete makes the key lose what the context covers; Value is ignored.
	Delete bool
	// Visible makes a delete a version without a value, which stands beside what it has not seen, until a write covers it or Reap ends it. Puts
	// ignore it.
	Visible bool
	// Fork makes the key have several versions at once; Value, Delete and Visible are ignored.
	Fork *Fork
	// Context is what the writer has seen, from an earlier read here or at another node: those versions are replaced, the others stay as
	// siblings. Nil stands for everything known here; an empty context covers nothing.
	Context clock.Context
	// Over is what the writer has seen of incarnations that no clock names any more: nothing of it stands, but versions may come from it.
	Over clock.Context
	// Read names the versions that the writer has read; nil when that is not known. The base of a conflict is surer with it.
	Read *VersionTag
	// IfCovered makes the write conditional: ErrConflict unless Context covers every version of the key. That a version is gone does not count; see If.
	IfCovered bool
	// If makes the write conditional too: ErrConflict unless one of these still is what stands at the key. Its Context then is the write's.
	If []Precondition
	// Origin lets the version say that it has overwritten nothing, where that is so, for Origin. It is for when all members are of the second release: the
	// first does not hand it on.
	Origin bool
	// Alone says that no other member is known. The mutation then leaves outbox and log at once, as with
	// Discard and Collect, unless these have earlier ones of the key.
	Alone bool
	// Now is the time, for the stamp.
	Now clock.Timestamp
	// Time is the cluster's: for If a key that has ended by then is absent. With the zero Moment nothing has ended.
	Time Instant
}

// Written is the outcome of a Write.
type Written struct {
	// Dot names the mutation. When New is false it is the one to wait for instead: that of the version which is there already, or for a
	// delete that of the last mutation of the key which is not yet everywhere; the zero Dot when there is none.
	Dot clock.Dot
	// Others are to be waited for too: the other siblings of a Fork that is there already.
	Others []clock.Dot
	// New is false when the write changed nothing, made no mutation and will not be sent.
	New bool
	// Previous is the versions before, Versions those after the write, sorted by dot.
	Previous, Versions []Version
	// Context is everything known of the key after the write, as a new map.
	Context clock.Context
}

// Done is the outcome of Set.
type Done struct {
	// Dot and New are those of Written.
	Dot clock.Dot
	New bool
	// NumPrevious is the number of versions that the key had before.
	NumPrevious int
}

// Check returns the error that Write would return, and changes nothing.
func (r *Replica) Check(w Write) error {
	var buf [1]Version
	old := r.objects.load(hashed(w.Key), &buf)
	_, err := r.check(&w, &old)
	return err
}

// Write applies a local mutation and puts it into the outbox. Errors are ErrContextAhead, ErrConflict, ErrBehind and ErrTooManySiblings; nothing is
// changed then.
func (r *Replica) Write(w Write) (Written, error) {
	buf := &scratch{}
	old := r.objects.load(hashed(w.Key), &buf.old)
	kept, err := r.check(&w, &old)
	if err != nil {
		return Written{}, fmt.Errorf("write %q: %w", w.Key, err)
	}
	w.Key = old.cell.ownedKey(w.Key) // it may have been listed, and be a part of the old value's memory
	if old.at.key = w.Key; w.Fork != nil {
		return r.fork(w, old, kept), nil
	}
	if dot, ok := r.isNoOp(&w, &old, kept); ok {
		return Written{Dot: dot, Previous: old.Versions, Versions: old.Versions, Context: r.filled(old.Object)}, nil
	}
	next := entry{Object: Object{Versions: kept}}
	dot := r.mutate(&w, &old, &next, &buf.next)
	return Written{Dot: dot, New: true, Previous: old.Versions, Versions: next.Versions, Context: r.filled(next.Object)}, nil
}

// Set is Write for a caller who needs neither versions nor a context. The
// write must not be a Fork.
func (r *Replica) Set(w Write) (Done, error) {
	defer func() { r.scratch = scratch{} }()
	old := r.objects.load(hashed(w.Key), &r.scratch.old)
	kept, err := r.check(&w, &old)
	if err != nil {
		return Done{}, fmt.Errorf("write %q: %w", w.Key, err)
	}
	if dot, ok := r.isNoOp(&w, &old, kept); ok {
		return Done{Dot: dot, NumPrevious: len(old.Versions)}, nil
	}
	old.at.key = old.cell.ownedKey(w.Key)
	next := entry{Object: Object{Versions: kept}}
	return Done{Dot: r.mutate(&w, &old, &next, &r.scratch.next), New: true, NumPrevious: len(old.Versions)}, nil
}

// mutate makes the mutation of a write. next has the versions that stay, and becomes what is stored.
func (r *Replica) mutate(w *Write, old, next *entry, buf *[1]Version) clock.Dot {
	kept := next.Versions
	if next.isBorrowed = len(kept) == 0; !next.isBorrowed {
		w.Value = bytes.Clone(w.Value)
	}
	ancestry := r.ancestryOf(w, old, kept)
	if ancestry.isRoot() && !w.Origin {
		ancestry = nil
	}
	covering := w.Context == nil || r.log.covered(w.Key, w.Context)
	dot := r.nextDot()
	if !w.Alone || r.log.last(w.Key) != nil || r.outbox.find(w.Key) != nil {
		r.log.add(dot, old.at.key)
		r.outbox.add(old.at, dot, covering)
	}
	next.Context = r.stripped(old.Context, w.Context)
	switch {
	case !w.Delete:
		buf[0] = Version{Dot: dot, Stamp: r.stamp(w, old, ancestry), Value: w.Value, Ends: w.Ends, Past: ancestry}
		next.Versions = withSole(kept, buf)
	case w.Visible:
		buf[0] = Version{Dot: dot, Stamp: r.stamp(w, old, ancestry), Deleted: true, Past: ancestry}
		next.Versions = withSole(kept, buf)
	}
	r.swapEntry(old, next)
	r.compactGroups()
	return dot
}

// check returns the versions that the write leaves standing, or why it is refused. It gives the write the context of what its author has read.
func (r *Replica) check(w *Write, old *entry) ([]Version, error) {
	if err := r.checkPreconditions(w, *old); err != nil {
		return nil, err
	}
	if w.Context[r.self] > r.clock.Base(r.self) {
		return nil, ErrContextAhead
	}
	kept := uncovered(old.Versions, w.Context)
	replacesNone := len(kept) == len(old.Versions)
	switch {
	case w.IfCovered && len(kept) > 0:
		return nil, ErrConflict
	case w.Fork != nil && r.forkExceedsLimits(w.Fork, w.Key, kept):
		return nil, ErrTooManySiblings
	case w.Fork == nil && (!w.Delete || w.Visible) && replacesNone && r.isAtSiblingLimit(w.Key, kept):
		return nil, ErrTooManySiblings
	}
	return kept, nil
}

// uncovered returns the versions that ctx does not cover, the slice itself when it covers none. A nil context covers all.
func uncovered(vs []Version, ctx clock.Context) []Version {
	isCovered := func(v Version) bool { return ctx.Covers(v.Dot) }
	switch {
	case ctx == nil:
		return nil
	case !slices.ContainsFunc(vs, isCovered):
		return vs
	default:
		return slices.DeleteFunc(slices.Clone(vs), isCovered)
	}
}

func (r *Replica) isAtSiblingLimit(key string, vs []Version) bool {
	return len(vs) >= r.options.MaxSiblings || size(key, vs)-int64(len(key)) >= int64(r.options.MaxSiblingBytes)
}

// isNoOp reports whether the write would change nothing, here or anywhere, and the dot to wait for then. The context must bring no news: one
// that covers versions which have not arrived yet removes them by its dot, also when what it writes is here already.
//
// A put changes nothing when its value is the only version, is covered, and neither expires. A delete changes nothing when no value here is covered: whatever
// the context covers is known here, hence was removed by a mutation that travels by itself. A visible one changes nothing where there is no value:
// beside one that it has not seen it has to stand. See lastRemoval for what a replica does not know that has just started.
func (r *Replica) isNoOp(w *Write, old *entry, kept []Version) (clock.Dot, bool) {
	switch {
	case r.isAheadOfReplica(w, old):
		return clock.Dot{}, false
	case w.Delete && w.Visible && !IsAbsent(old.Versions), w.Delete && countPuts(kept) < countPuts(old.Versions):
		return clock.Dot{}, false
	case w.Delete:
		return r.lastRemoval(w.Key)
	case len(old.Versions) != 1 || len(kept) != 0 || old.Versions[0].Deleted || !bytes.Equal(old.Versions[0].Value, w.Value):
		return clock.Dot{}, false
	case w.Anew, !w.Ends.IsNever() || !old.Versions[0].Ends.IsNever():
		return clock.Dot{}, false
	default:
		return old.Versions[0].Dot, true
	}
}

// isAheadOfReplica reports whether the writer has seen mutations of the key that may not be known here.
func (r *Replica) isAheadOfReplica(w *Write, old *entry) bool {
	return len(w.Context) > 0 && !old.Context.CoversAll(r.stripped(w.Context))
}

// countPuts returns the number of versions that are no deletes.
func countPuts(vs []Version) (n int) {
	for _, v := range vs {
		if v.isPut() {
			n++
		}
	}
	return n
}

// stamp returns the stamp of the write: beyond those of all versions that are here, and of the last one that its author had seen, which may have gone.
func (r *Replica) stamp(w *Write, old *entry, ancestry *Ancestry) clock.Timestamp {
	var floor clock.Timestamp
	if refs := ancestry.list(); len(refs) > 0 {
		floor = refs[len(refs)-1].Stamp
	}
	for _, v := range old.Versions {
		floor = max(floor, v.Stamp)
	}
	return r.hybrid.Next(w.Now, floor)
}

// withSole is withVersion that allocates nothing for a version which stands alone.
func withSole(vs []Version, v *[1]Version) []Version {
	if len(vs) == 0 {
		return v[:]
	}
	return withVersion(vs, v[0])
}

// withVersion returns a new slice with v in its place.
func withVersion(vs []Version, v Version) []Version {
	out := make([]Version, 0, len(vs)+1)
	i, _ := slices.BinarySearchFunc(vs, v.Dot, func(v Version, d clock.Dot) int { return v.Dot.Compare(d) })
	out = append(append(out, vs[:i]...), v)
	return append(out, vs[i:]...)
}
