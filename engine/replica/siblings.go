package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Fork is a set of concurrent versions that one Write stores together, to recreate a conflict from
// an export or a backup. Only Value, Deleted and Ends of each version are used, and Stamp by
// [Replica.Restore].
type Fork struct {
	// Siblings are the versions in canonical order; at least one is a value. The replica takes
	// ownership of their values.
	Siblings []Version
	// Base is their common ancestor, or nil if there is none or it is unknown.
	Base *Version
	// New means that there never was a common ancestor. It applies only if Write.Origin is set.
	New bool
}

// fork atomically replaces the versions that the write's context covers with the fork's siblings.
// The replaced versions do not become their ancestors, because the siblings' original writers never
// saw them.
func (r *Replica) fork(w Write, old entry, kept []Version) Written {
	if r.isNoOpFork(w, old, kept) {
		done := Written{Dot: old.Versions[0].Dot, Previous: old.Versions, Versions: old.Versions, Context: r.filled(old.Object)}
		for _, v := range old.Versions[1:] {
			done.Others = append(done.Others, v.Dot)
		}
		return done
	}
	stamp := r.stamp(&w, &old, nil)
	ancestry := r.ancestryOfFork(w, stamp)
	next := Object{Versions: kept, Context: r.stripped(old.Context, w.Context)}
	done := Written{New: true, Previous: old.Versions}
	for _, s := range w.Fork.Siblings {
		stamp = r.hybrid.Next(w.Now, stamp)
		done.Dot = r.newDot(w.Key)
		next.Versions = withVersion(next.Versions, Version{Dot: done.Dot, Stamp: stamp, Value: s.Value, Deleted: s.Deleted, Ends: s.Ends, Past: ancestry})
		r.outbox.add(old.at, done.Dot, false)
	}
	r.swap(old, next)
	done.Versions, done.Context = next.Versions, r.filled(next)
	return done
}

// ancestryOfFork returns the ancestry of a fork's siblings: its base, with a new dot and the given
// timestamp.
func (r *Replica) ancestryOfFork(w Write, stamp clock.Timestamp) *Ancestry {
	switch {
	case w.Fork.New && w.Origin:
		return r.rootAncestry
	case w.Fork.Base == nil:
		return nil
	}
	base := Version{Dot: r.newDot(w.Key), Stamp: stamp, Value: w.Fork.Base.Value, Deleted: w.Fork.Base.Deleted}
	r.outbox.add(hashed(w.Key), base.Dot, false)
	return r.ancestryOf(&Write{Key: w.Key}, &entry{Object: Object{Versions: []Version{base}}}, nil)
}

// isNoOpFork reports whether the key already has exactly the fork's siblings and, if the fork has
// one, its base.
func (r *Replica) isNoOpFork(w Write, old entry, kept []Version) bool {
	if len(kept) > 0 || r.isAheadOfReplica(&w, &old) || !slices.EqualFunc(Canonical(old.Versions), w.Fork.Siblings, Version.Equals) {
		return false
	}
	base := Base(old.Versions)
	return w.Fork.Base == nil || base != nil && !base.Lacks && base.Equals(*w.Fork.Base)
}

// forkExceedsLimits reports whether adding the fork's siblings one by one would hit the sibling
// limits.
func (r *Replica) forkExceedsLimits(f *Fork, key string, kept []Version) bool {
	all := slices.Clip(kept)
	for _, s := range f.Siblings {
		if r.isAtSiblingLimit(key, all) {
			return true
		}
		all = append(all, s)
	}
	return false
}
