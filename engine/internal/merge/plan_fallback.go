package merge

import "github.com/kvnode/kvnode/clock"

// Collection assumes that a member keeps what it has reported. One that starts from an outdated disk, and accepts a
// write before it meets the others, breaks that. Its write has the highest rank, but lacks edits whose records are
// gone. The sibling that contains those edits is still there, so a plan can begin with that one instead.

// FallbackPlan returns the plan that begins with the highest sibling from which the records suffice, or
// ErrIncomplete. It is for a key of which no member has the records that Plan needs. While a member is absent there is
// no such plan, because that member may have the records, and get another result from them.
func (s *Store) FallbackPlan(k *Key) (Plan, error) {
	if s.view.ID != 0 {
		return Plan{}, ErrIncomplete
	}
	return s.planFromLowerSibling(k)
}

func (s *Store) planFromLowerSibling(k *Key) (Plan, error) {
	ranked, ok := s.histories[k.Name].appendRanked(nil, k.Versions)
	if !ok {
		return Plan{}, ErrIncomplete
	}
	// A version from an outdated disk need not contain the edits of a retired actor.
	reliesOnRetirement, cautious := false, *k
	cautious.IsRetired = func(a clock.Actor) bool {
		reliesOnRetirement = reliesOnRetirement || k.IsRetired(a)
		return false
	}
	for _, sibling := range ranked[1:] {
		reliesOnRetirement = false
		if plan, err := s.planFrom(&cautious, sibling, ranked); err == nil && !reliesOnRetirement {
			return plan, nil
		}
	}
	return Plan{}, ErrIncomplete
}

// needsFallback reports whether only a fallback plan can merge the versions. That plan applies edits which precede the
// highest sibling, so their records must stay.
func (s *Store) needsFallback(key string, versions []Version) bool {
	if len(versions) < 2 {
		return false
	}
	k := Key{Name: key, Versions: versions, IsRetired: func(clock.Actor) bool { return false }}
	if _, err := s.Plan(&k); err == nil {
		return false
	}
	_, err := s.planFromLowerSibling(&k)
	return err == nil
}
