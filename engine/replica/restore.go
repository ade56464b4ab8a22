package replica

import (
	"fmt"
	"slices"
)

// Restore adds the siblings of a write's Fork that do not stand here, as new versions of this replica with the stamps that they had, beside those that do. Readers
// cannot tell what is left out from what stands. Where they see nothing, the siblings come alone, all of them, and from the fork's base if that is older.
// ErrTooManySiblings when there would be too many; nothing is changed then.
func (r *Replica) Restore(w Write) (Written, error) {
	old, _ := r.objects.get(w.Key)
	isThere := func(v Version) bool { return slices.ContainsFunc(old.Versions, v.Equals) }
	kept, missing := old.Versions, slices.DeleteFunc(slices.Clone(w.Fork.Siblings), isThere)
	var ancestry *Ancestry
	switch isEmpty := IsAbsent(Unexpired(old.Versions, w.Time)); {
	case !isEmpty && len(missing) == 0:
		return Written{Dot: r.log.newest(w.Key), Previous: old.Versions, Versions: old.Versions}, nil
	case r.forkExceedsLimits(&Fork{Siblings: missing}, w.Key, old.Versions):
		return Written{}, fmt.Errorf("restore %q: %w", w.Key, ErrTooManySiblings)
	case isEmpty:
		kept, missing = nil, w.Fork.Siblings
		ancestry = r.ancestryOfRestored(w)
	}
	done := Written{New: true, Previous: old.Versions}
	next := Object{Versions: kept, Context: old.Context}
	for _, v := range missing {
		done.Dot = r.newDot(w.Key)
		next.Versions = withVersion(next.Versions, Version{Dot: done.Dot, Stamp: v.Stamp, Value: v.Value, Deleted: v.Deleted, Ends: v.Ends, Past: ancestry})
		r.outbox.add(old.at, done.Dot, false)
	}
	r.swap(old, next)
	done.Versions = next.Versions
	return done, nil
}

// ancestryOfRestored returns what the siblings have overwritten. An ancestor that is not older than its successors is none: other replicas would refuse it.
func (r *Replica) ancestryOfRestored(w Write) *Ancestry {
	base := w.Fork.Base
	switch {
	case len(w.Fork.Siblings) < 2:
		return nil
	case base == nil:
		return r.ancestryOfFork(w, 0)
	case slices.ContainsFunc(w.Fork.Siblings, func(v Version) bool { return v.Stamp < base.Stamp }):
		return nil
	}
	return r.ancestryOfFork(w, base.Stamp)
}
