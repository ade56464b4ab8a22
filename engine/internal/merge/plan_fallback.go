package merge

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Collection assumes that a member keeps what it has reported. One that starts from an outdated disk, and accepts a
// write before it meets the others, breaks that. Unless it can tell (Store.SetOutdated), its write has the highest
// rank, but lacks edits whose records are gone. The sibling that contains those edits is still there, so a plan can
// begin with that one instead.
//
// The write may repeat one of those edits, which no record shows any more. So only a node whose ID log rules that out
// uses such a plan. At the others the key stays failed, until a write at that node replaces the siblings.

// FallbackPlan returns the plan that begins with the highest sibling from which the records suffice, or
// ErrIncomplete. It is for a key of which no member has the records that Plan needs. self is this node's actor.
func (s *Store) FallbackPlan(k *Key, self clock.Actor, now clock.Timestamp) (Plan, error) {
	plan, ok := s.planFromLowerSibling(k)
	if !ok {
		return Plan{}, ErrIncomplete
	}
	h := s.histories[k.Name]
	first := h.find(plan.first.Dot)
	mayBeInFirst := func(r *Record) bool {
		return !first.Past.Covers(r.Dot) && r != first && s.mayRepeatEditOf(first, r, k, self, now)
	}
	if slices.ContainsFunc(h.records, mayBeInFirst) {
		return Plan{}, ErrIncomplete
	}
	return plan, nil
}

func (s *Store) planFromLowerSibling(k *Key) (_ Plan, ok bool) {
	h := s.histories[k.Name]
	ranked, ok := h.appendRanked(nil, k.Versions)
	if !ok {
		return Plan{}, false
	}
	// Plan assumes that every version contains the edits of retired actors. One from an outdated disk may not, so a
	// plan that asks about such an actor is rejected.
	reliesOnRetirement, cautious := false, *k
	cautious.IsRetired = func(a clock.Actor) bool {
		reliesOnRetirement = reliesOnRetirement || k.IsRetired(a)
		return false
	}
	for _, sibling := range ranked[1:] {
		if h.root(sibling).hasUnnamedEdits() {
			continue
		}
		reliesOnRetirement = false
		if plan, err := s.planFrom(&cautious, sibling, ranked); err == nil && !reliesOnRetirement {
			return plan, true
		}
	}
	return Plan{}, false
}

// hasUnnamedEdits reports whether the write's value contains edits that its past does not cover, as a save does whose
// context was from before a restore.
func (r *Record) hasUnnamedEdits() bool {
	return !r.IsPlaceholder && len(r.Parents) == 0 && r.Base.Kind != Absent
}

// mayRepeatEditOf reports whether first may contain an attempt at r that has no record.
func (s *Store) mayRepeatEditOf(first, r *Record, k *Key, self clock.Actor, now clock.Timestamp) bool {
	past := first.Past.joined(Vector{first.Dot})
	if r.ID == (ID{}) || !past.coversAll(r.Parents) { // all attempts at a write have the same parents
		return false
	}
	if logged := s.ids.dots[r.ID]; logged != r.Dot {
		return s.histories[k.Name].find(logged) == nil
	}
	age := now.Time().Sub(r.Stamp.Time()).Milliseconds() + RepeatWindow
	if r.Rank.Class == Current { // the first attempt is no older than the version that was read
		age = now.Time().Sub(r.Rank.Stamp.Time()).Milliseconds()
	}
	withPast := *k
	withPast.Context = past
	checked := s.Report(&withPast, self, r.ID, age).Checked
	return slices.ContainsFunc(past, func(last clock.Dot) bool { return !r.Past.Covers(last) && !checked.Covers(last) })
}

// needsFallback reports whether only a fallback plan can merge the versions. That plan applies edits which precede the
// highest sibling, so their records must stay.
func (s *Store) needsFallback(key string, versions []Version) bool {
	if len(versions) < 2 {
		return false
	}
	k := Key{Name: key, Versions: versions, IsRetired: func(clock.Actor) bool { return false }}
	if _, err := s.Plan(&k); !errors.Is(err, ErrIncomplete) {
		return false
	}
	_, ok := s.planFromLowerSibling(&k)
	return ok
}
