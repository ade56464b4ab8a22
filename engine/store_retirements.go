package engine

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// retirements returns all retirement records, including those only reported by peers, sorted by
// actor.
func (s *store) retirements() []catalogue.Retirement {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := maps.Clone(s.facts.Seals)
	for a := range s.facts.Told {
		all[a], _ = s.facts.Seal(a)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b catalogue.Retirement) int { return a.Actor.Compare(b.Actor) })
}

// retirement returns the retirement record of an actor.
func (s *store) retirement(a clock.Actor) (catalogue.Retirement, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Seal(a)
}

// setRetired publishes a copy of the set of retired actors.
func (s *store) setRetired(actors map[clock.Actor]struct{}) {
	set := maps.Clone(actors)
	s.retired.Store(&set)
}

// isRetired reports whether an actor has been removed from all local clocks.
func (s *store) isRetired(a clock.Actor) bool {
	_, retired := (*s.retired.Load())[a]
	return retired
}

// hasLostMutation reports whether an object contains a mutation of a retired actor that the
// retirement record declares lost. Its sender will reissue that mutation. Until then no part of the
// object may be applied, or the versions that the mutation replaced would vanish with nothing in
// their place. For actors that are not yet retired, the replicas make this check themselves.
func (s *store) hasLostMutation(p *partition, object replica.Packed) bool {
	return object.Brings(func(d clock.Dot) bool {
		if !s.isRetired(d.Actor) {
			return false
		}
		rec, known := s.retirement(d.Actor)
		return known && !rec.Of(p.id).Has(d.Counter)
	})
}

// retirementHorizon returns the time up to which retirement records have been deleted, or 0.
func (s *store) retirementHorizon() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Dropped
}

// pendingReports returns the retirements that members have reported ahead of the catalogue, sorted by actor.
func (s *store) pendingReports() (out []catalogue.ReportedRetirement) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, a := range clock.SortedActors(s.facts.Told) {
		out = append(out, s.facts.Told[a])
	}
	return out
}

// restoreReports adds the pending reports that were read from disk.
func (s *store) restoreReports(reports []catalogue.ReportedRetirement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range reports {
		s.facts.Told[r.Seal.Actor] = r
	}
}
