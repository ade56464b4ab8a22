package merge

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Edits whose parents are lost.
//
// A device creates a stock of 100, Anna reads that, and the only node that has it loses its disk. Anna sells one. Her edit
// counts by its base alone, and the device may repeat the creation at any time. A plan that applied the two in the order of
// their arrival would add the 100 to Anna's 99. Likewise, a field that she has removed would be back.
//
// So such an edit ranks as if it had arrived after all others, and plans apply it last. That lasts while it is a sibling. A
// write that has read or settled the key makes the order final, and a repetition after that is applied like a new edit,
// or refused if it could count twice (package lostread).

// appliedLast is a Rank.Stamp beyond all real timestamps.
const appliedLast clock.Timestamp = 1 << 63

// NoteLostParent says that the client of an edit has read the version d, which is lost, and may be written again.
func NoteLostParent(e *Edit, d clock.Dot) { e.lostParents = append(e.lostParents, d) }

// LostParents returns the versions that were given to NoteLostParent.
func LostParents(e *Edit) []clock.Dot { return e.lostParents }

func (e *Edit) lostCounter() (highest uint64) {
	for _, d := range e.lostParents {
		highest = max(highest, d.Counter)
	}
	return highest
}

// PrecedesReaders reports whether plans would still apply the repetition e of a lost write before those values of a key
// that may contain it. A creation contains no other write.
func (s *Store) PrecedesReaders(key string, values []clock.Dot, e *Edit) bool {
	hasUnusableContext := e.Read != NoRead && !e.createsKey() && len(e.Parents) == 0 && len(e.lostParents) == 0
	if e.IsRebased || e.PutsBack || hasUnusableContext || s.isUnsynced {
		return false
	}
	h := s.histories[key]
	return !slices.ContainsFunc(values, func(d clock.Dot) bool {
		r := h.find(d)
		if r == nil || r.IsPlaceholder {
			return true
		}
		isCreation := r.Base.Kind == Absent && r.role() == NoRole
		return !isCreation && !r.Rank.isAppliedLast()
	})
}

// NoteValue compares the value of a put with the bases of the siblings whose parents are lost.
func (s *Store) NoteValue(k *Key, e *Edit, value []byte) {
	if len(k.Versions) < 2 {
		return
	}
	h := s.histories[k.Name]
	e.repeatsLostParent = slices.ContainsFunc(k.Versions, func(v Version) bool {
		r := h.find(v.Dot)
		return r != nil && r.Rank.isAppliedLast() && bytes.Equal(h.root(r).Base.whole().Bytes, value)
	})
}

func (r Rank) isAppliedLast() bool { return r.Class == Late && r.Stamp >= appliedLast }

// rankOfLate returns the rank of a write that replaces no version.
func (h *history) rankOfLate(k *Key, d *Draft) Rank {
	r := &d.record
	if d.lostCounter != 0 && r.hasUnnamedEdits() {
		// A node may have lost a chain of edits, which are repeated in any order. Both terms grow along that chain, and the
		// counter decides if contexts have no time.
		return Rank{Class: Late, Stamp: appliedLast + d.readTime + clock.Timestamp(d.lostCounter)}
	}
	rank := Rank{Class: Late, Stamp: r.Stamp}
	if mayFollowAnySibling := r.hasUnnamedEdits() || r.role() == Restore; !mayFollowAnySibling {
		return rank
	}
	// Anna's device sends her next save without a context. It must not be applied before her first.
	for _, v := range k.Versions {
		if other := h.rankOf(v); other.isAppliedLast() {
			rank.Stamp = max(rank.Stamp, other.Stamp+1)
		}
	}
	return rank
}
