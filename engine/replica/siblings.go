package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Fork is what a Write stores as versions that have not seen each other, as an export has kept them. Of a Version only Value, Deleted and Ends count, and
// for Restore its Stamp.
type Fork struct {
	// Siblings are the versions in canonical order, one of them a value. Their values become the property of the replica.
	Siblings []Version
	// Base is what all of them have overwritten; nil when there is none or it is not known.
	Base *Version
	// New says that there never was a Base. It counts where the Write's Origin is set.
	New bool
}

// fork stores siblings in place of what the context covers, in one step. What else they have overwritten they do not tell: it is not what their authors
// saw.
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

// ancestryOfFork returns what the siblings of a fork have overwritten: its base, which gets this stamp.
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

// isNoOpFork reports whether the siblings are there, and nothing else. Where no base is given it may be any.
func (r *Replica) isNoOpFork(w Write, old entry, kept []Version) bool {
	if len(kept) > 0 || r.isAheadOfReplica(&w, &old) || !slices.EqualFunc(Canonical(old.Versions), w.Fork.Siblings, Version.Equals) {
		return false
	}
	base := Base(old.Versions)
	return w.Fork.Base == nil || base != nil && !base.Lacks && base.Equals(*w.Fork.Base)
}

// forkExceedsLimits reports whether there would be more siblings than writes one after the other could make.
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
