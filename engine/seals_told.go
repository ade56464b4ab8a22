package engine

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
)

// addReport adds a record that the catalogue here does not know yet, and returns whether it is news.
func (s *store) addReport(t catalogue.ReportedRetirement) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, known := s.facts.Seal(t.Seal.Actor)
	if known && held.Says(t.Seal) || s.isOutdatedLocked(t) {
		return false
	}
	if before, saysMore := s.facts.ToldMore(t.Seal.Actor); saysMore {
		t = catalogue.ReportedRetirement{Seal: before.Seal.And(t.Seal), Dots: slices.Concat(before.Dots, t.Dots)}
	}
	s.facts.Told[t.Seal.Actor] = t
	s.facts.Version++
	return true
}

// isOutdatedLocked says whether the catalogue here has a record that says as much as the one that was told, or knows what has become of that.
func (s *store) isOutdatedLocked(t catalogue.ReportedRetirement) bool {
	if s.facts.HasSeal(t.Seal) {
		return true
	}
	return !slices.ContainsFunc(t.Dots, func(d clock.Dot) bool {
		return s.isLostLocked(d) || !s.catalogue.knows(s.self, d) && !s.isRetired(d.Actor)
	})
}

// isLostLocked says whether a mutation of the catalogue does not count any more. That of an incarnation which is over may be one that nobody here had.
func (s *store) isLostLocked(d clock.Dot) bool {
	rec, isRecorded := s.facts.Seal(d.Actor)
	return isRecorded && !rec.Of(s.catalogue.id).Has(d.Counter)
}

// lostReports returns the records that were told, and whose mutations are lost: nothing else will bring them into the catalogue.
func (s *store) lostReports() (lost []catalogue.Retirement) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for a := range s.facts.Told {
		if t, saysMore := s.facts.ToldMore(a); saysMore && slices.ContainsFunc(t.Dots, s.isLostLocked) {
			rec, _ := s.facts.Seal(a)
			lost = append(lost, rec)
		}
	}
	slices.SortFunc(lost, func(a, b catalogue.Retirement) int { return a.Actor.Compare(b.Actor) })
	return lost
}

// dropOutdatedReports drops what was told and is in the catalogue by now, or was, and says whether there was any.
func (s *store) dropOutdatedReports() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.facts.Told)
	maps.DeleteFunc(s.facts.Told, func(_ clock.Actor, t catalogue.ReportedRetirement) bool { return s.isOutdatedLocked(t) })
	return len(s.facts.Told) < before
}

// reports returns the records of dead incarnations as other members are told of them, in the order of their actors.
func (s *store) reports() []catalogue.ReportedRetirement {
	var out []catalogue.ReportedRetirement
	for _, rec := range s.retirements() {
		s.mu.RLock()
		reported, _ := s.facts.ToldMore(rec.Actor)
		s.mu.RUnlock()
		out = append(out, catalogue.ReportedRetirement{Seal: rec, Dots: append(s.catalogueDots(catalogue.KeyRetirement+rec.Actor.String()), reported.Dots...)})
	}
	return out
}
