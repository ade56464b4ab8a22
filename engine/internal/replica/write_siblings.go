package replica

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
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
	// Edits is nil, or the plan that merges the siblings in a three-way table. Only [Replica.Restore] uses it.
	Edits []RestoredEdit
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
		stamp = r.nextStamp(w.Now, stamp, w.Tag)
		done.Dot = r.newDot(w.Key)
		past := ancestry.withMetadata(w.metadataAt(stamp, ""))
		next.Versions = withVersion(next.Versions, Version{Dot: done.Dot, Stamp: stamp, Value: s.Value, Deleted: s.Deleted, Ends: s.Ends, Past: past})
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
	return r.ancestryOf(&Write{Key: w.Key}, &entry{Versions: []Version{base}}, nil)
}

// isNoOpFork reports whether the key already has exactly the fork's siblings and, if the fork has
// one, its base.
func (r *Replica) isNoOpFork(w Write, old entry, kept []Version) bool {
	replacesExactlyKey := len(kept) == 0 && !r.isAheadOfReplica(&w, &old)
	if !replacesExactlyKey || !slices.EqualFunc(Canonical(old.Versions), w.Fork.Siblings, Version.Equals) {
		return false
	}
	base := Base(old.Versions)
	return w.Fork.Base == nil || base != nil && !base.Lacks && base.Equals(*w.Fork.Base)
}

// Each side of a network split can fill a key up to the sibling limits, so a key may have more. These
// bounds apply where such siblings come back from an export or a backup.
const (
	// maxSides is the multiple of Options.MaxSiblings that an imported key may have.
	maxSides = 16
	// maxReplicatedBytes keeps a key with its ancestry within the 64 MiB of one message between members.
	maxReplicatedBytes = 60 << 20
)

// checkFork fails if the key is at its limits already, or would get more siblings than any split explains.
func (r *Replica) checkFork(f *Fork, key string, kept []Version) error {
	switch most := maxSides * r.options.MaxSiblings; {
	case r.isAtSiblingLimit(key, kept):
		return r.errSiblingLimit()
	case len(kept)+len(f.Siblings) > most:
		return fmt.Errorf("%w (an imported key has at most %d: copy it with a backup)", ErrTooManySiblings, most)
	}
	return checkReplicable(key, kept, f.Siblings)
}

// checkReplicable fails if a key with both lists of versions could not be sent to other members.
func checkReplicable(key string, kept, added []Version) error {
	if size(key, kept)+size(key, added) > maxReplicatedBytes {
		return fmt.Errorf("%w (nodes cannot exchange a key whose siblings have more than %d MiB)", ErrTooManySiblings, maxReplicatedBytes>>20)
	}
	return nil
}

// Restore adds the siblings in w.Fork, which come from a backup, as new local versions with their
// original timestamps. If the key has a value, they become its siblings, and those that equal a
// current version are skipped. If it has none, they all replace its versions and get the fork's
// base as their ancestor, provided that it is not newer than they are. They also get the records of the fork's edits.
//
// The sibling limits do not apply, since the versions were admitted once. It returns ErrTooManySiblings,
// and changes nothing, only if adding them to the key's values would make it too large to replicate.
func (r *Replica) Restore(w Write) (Written, error) {
	r.threeWay.edits.NoteLostIDs() // the value may contain a write that its client is about to repeat
	old, _ := r.objects.get(w.Key)
	isThere := func(v Version) bool { return slices.ContainsFunc(old.Versions, v.Equals) }
	kept, missing := old.Versions, slices.DeleteFunc(slices.Clone(w.Fork.Siblings), isThere)
	var ancestry *Ancestry
	switch isEmpty := IsAbsent(r.expiryRule.Unexpired(old.Versions, w.Time)); {
	case !isEmpty && len(missing) == 0:
		return Written{Dot: r.log.newest(w.Key), Previous: old.Versions, Versions: old.Versions}, nil
	case isEmpty && len(w.Fork.Edits) > 0:
		return r.restoreWithEdits(w, old), nil
	case isEmpty:
		kept, missing = nil, w.Fork.Siblings
		ancestry = r.ancestryOfRestored(w)
	default:
		if err := checkReplicable(w.Key, kept, missing); err != nil {
			return Written{}, fmt.Errorf("restore %q: %w", w.Key, err)
		}
	}
	ancestry = ancestry.withMetadata(w.Author.WithProvenance(w.Provenance))
	done := Written{New: true, Previous: old.Versions}
	next := Object{Versions: kept, Context: old.Context}
	for _, v := range missing {
		done.Dot = r.newDot(w.Key)
		v.Stamp = r.untagged(v.Stamp)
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
	return r.ancestryOfFork(w, r.untagged(base.Stamp))
}

// Bring imports versions of a key from a replica that no other member knows, such as that of a
// standalone node. They get new dots, keep their timestamps and authors, and become siblings of the
// current versions. A version that readers could not tell from a current one is skipped. Bring returns the
// new dots.
func (r *Replica) Bring(key string, vs []Version) []clock.Dot { return r.bring(key, vs, true) }

// AddSibling is like Bring for one version, but adds it even if an equal one exists.
func (r *Replica) AddSibling(key string, v Version) clock.Dot {
	return r.bring(key, []Version{v}, false)[0]
}

func (r *Replica) bring(key string, vs []Version, skipsEqual bool) []clock.Dot {
	old, _ := r.objects.get(key)
	next := Object{Versions: old.Versions, Context: old.Context}
	var dots []clock.Dot
	for _, v := range Canonical(vs) { // the new dots order those whose timestamps differ only in their tags
		if skipsEqual && slices.ContainsFunc(next.Versions, v.Equals) {
			continue
		}
		v.Dot, v.Stamp, v.EditTime, v.Past = r.newDot(key), r.untagged(v.Time()), Instant{}, onlyMetadata(v.metadata())
		next.Versions = withVersion(next.Versions, v)
		dots = append(dots, v.Dot)
	}
	if len(dots) == 0 {
		return nil
	}
	r.swap(old, next)
	for _, d := range dots {
		r.outbox.add(old.at, d, false)
	}
	return dots
}

// errSiblingLimit is ErrTooManySiblings with the limits.
func (r *Replica) errSiblingLimit() error {
	return fmt.Errorf("%w (a key takes no more once it has %d, or they have %.3g MiB together)",
		ErrTooManySiblings, r.options.MaxSiblings, float64(r.options.MaxSiblingBytes)/(1<<20))
}

// exceedsSiblingBytes reports whether a put that leaves these versions breaks its MaxSiblingBytes.
func (w *Write) exceedsSiblingBytes(kept []Version) bool {
	if w.MaxSiblingBytes < 0 {
		return len(kept) > 0
	}
	if w.MaxSiblingBytes == 0 || w.Delete {
		return false
	}
	others := 0
	for i := range kept {
		others += len(kept[i].Value)
	}
	return others > 0 && others+len(w.Value) > w.MaxSiblingBytes
}

var errSiblingBytes = reword.As("value too large: the key has changed since it was read, and this user may not add that much to it by a merge "+
	"(value_bytes, stored_bytes): read it again, and write a smaller value", kv.ErrValueTooLarge)
