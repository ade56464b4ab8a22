package replica

import (
	"fmt"
	"slices"
)

// Restore adds the siblings in w.Fork, which come from a backup, as new local versions with their
// original timestamps. If the key has a value, they become its siblings, and those that equal a
// current version are skipped. If it has none, they all replace its versions and get the fork's
// base as their ancestor, provided that it is not newer than they are.
//
// It returns ErrTooManySiblings, and changes nothing, if the result would exceed the limits.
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

// ancestryOfRestored returns the ancestry of restored siblings. A base that is newer than one of
// them is dropped, because other replicas would reject the object.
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
