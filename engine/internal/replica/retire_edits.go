package replica

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Lost edits.
//
// Reissuing a lost version under a new dot (retire.go) keeps its value, but not what it was an edit of. In a three-way
// table it could then not be merged. So there the lost mutations of an actor keep their counters and their records, and
// only change their actor. The caller derives that successor from the retirement record. Every member that has those
// mutations therefore gives them the same dots, and they count once, however many members bring them back, and whenever.
//
// The successor is a dead actor like any other: peers get its mutations by repair, and it is finalized and retired in
// its turn. If a member returns after that with more of them, they pass to the successor's successor.

// SealEdits is Seal or Narrow for a three-way table, whichever applies. Instead of reissuing the lost mutations, it gives
// them to the successor. It returns the keys that they have changed, sorted, with the new dots of their versions. If the
// successor has been finalized, the caller must then do that again.
func (r *Replica) SealEdits(a clock.Actor, accepted clock.Entry, successor clock.Actor) []Reissued {
	had := r.clock.Entry(a)
	if agreed, isFinal := r.final[a]; isFinal {
		// Two sides of a split have finalized the actor differently. Only the mutations in both entries stay accepted.
		if accepted.Covers(agreed) {
			return nil
		}
		had, accepted = agreed.Intersect(had), agreed.Intersect(accepted)
	}
	s := &merge.Succession{Actor: a, Successor: successor, Accepted: accepted, Had: had, AuthorOf: r.metadataOfEdit}
	lost := had.Minus(accepted)
	keys := r.threeWay.edits.RenameLost(s)
	var renamed []Reissued
	if len(lost) > 0 {
		r.addSuccessor(s)
		renamed = r.renameLostVersions(s, keys)
		r.threeWay.receipts.RenameCarriers(s.IsLost, successor)
	}
	for _, iv := range lost {
		r.log.drop(a, iv)
	}
	return append(renamed, r.finalize(a, had.Intersect(accepted), accepted)...)
}

// IsOpen reports whether the replica has mutations of an actor, and has not finalized it.
func (r *Replica) IsOpen(a clock.Actor) bool {
	_, isFinal := r.final[a]
	return !isFinal && !r.clock.Entry(a).IsEmpty()
}

func (r *Replica) metadataOfEdit(v merge.Version) *merge.Metadata {
	return r.taggedUsers.metadataOf(new(Version{Dot: v.Dot, Stamp: v.Stamp}.withOnlyMetadata(v.Author)))
}

// addSuccessor enters the successor into the clock and the stored contexts. It has no mutations with the accepted
// counters, so those count as seen, and leave no gaps.
func (r *Replica) addSuccessor(s *merge.Succession) {
	before := r.Clock()
	delete(r.final, s.Successor)
	delete(r.finalizing, s.Successor)
	for _, iv := range slices.Concat(s.Had.Intervals(), s.Accepted.Intervals()) {
		r.clock.AddRange(s.Successor, iv.Lo, iv.Hi)
	}
	r.incoming = nil
	r.clockChanged()
	r.notifySkipped(before)
	for _, group := range r.stripQueue.takeAll() {
		if last := group.context[s.Actor]; s.CoversLost(last) {
			r.setContext(group, r.stripped(group.context, clock.Context{s.Successor: last}))
		} else {
			r.stripQueue.list(group)
		}
	}
}

// renameLostVersions gives the lost versions their new dots. edited are the keys that have records of lost mutations.
func (r *Replica) renameLostVersions(s *merge.Succession, edited []string) []Reissued {
	keys := map[string]struct{}{}
	for _, key := range append(edited, r.keysWithVersion(s.IsLost)...) {
		keys[key] = struct{}{}
	}
	// The successor's base is lower than the actor's if the actor has been finalized before, with gaps.
	seen := clock.Context{s.Successor: r.clock.Base(s.Actor)}
	out := make([]Reissued, 0, len(keys))
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		old, _ := r.objects.get(key)
		next, done := Object{Context: r.stripped(old.Context, seen)}, Reissued{Key: key}
		for _, v := range old.Versions {
			if s.IsLost(v.Dot) {
				v.Past = r.withoutAncestors(v)
				v.Dot = s.Dot(v.Dot)
				done.Dots = append(done.Dots, v.Dot)
			}
			// Another member that was forgotten too may have brought the same edit under its new dot already.
			if !hasDot(next.Versions, v.Dot) {
				next.Versions = withVersion(next.Versions, v)
			}
		}
		r.swap(old, next)
		out = append(out, done)
	}
	return out
}

// withoutAncestors returns the ancestry that a lost version keeps: its metadata, and whether it has created the key.
func (r *Replica) withoutAncestors(v Version) *Ancestry {
	metadata := r.taggedUsers.metadataOf(&v)
	if v.Past.isRoot() {
		// Once the record has been collected, only this tells keepPlace that a plan can apply the version as a
		// creation.
		return r.rootAncestry.withMetadata(metadata)
	}
	return onlyMetadata(metadata)
}

// hasOldNames reports whether a peer's delta covers lost edits under their old dots, because the peer has not finalized
// their actor yet. Its versions would then not replace the same edits under their new dots.
func (r *Replica) hasOldNames(d Delta) bool {
	if !r.threeWay.isOn || len(r.final) == 0 {
		return false
	}
	coversLost := func(ctx clock.Context) bool {
		for a, n := range ctx {
			if r.clampToFinal(a, n) < n {
				return true
			}
		}
		return false
	}
	return coversLost(d.Base) || slices.ContainsFunc(d.Objects, func(p Packed) bool { return coversLost(p.Object.Context) })
}
