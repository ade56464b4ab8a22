package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// memberRecords is what the catalogue says about one incarnation of a member.
type memberRecords struct {
	catalogue.Member

	level kv.Release
	// levelRecord is the latest record of the name, which may be that of another incarnation.
	levelRecord catalogue.Release
	site        string
	placement   catalogue.Placement
	// hasDisk is set if this incarnation persists tables, and hasDataDirectory if any of the name has done so.
	hasDisk, hasDataDirectory bool
	isDisposable              bool
	// hasAbsence is set if the name has a record of an absence. lastHeard is its time in Unix milliseconds if it is
	// about this incarnation, and otherwise 0.
	hasAbsence bool
	lastHeard  uint64
}

// members returns the known members, sorted by name.
func (s *store) members() []memberRecords {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]memberRecords, 0, len(s.facts.Members))
	for _, m := range s.facts.Members {
		all = append(all, s.recordsOfLocked(m))
	}
	slices.SortFunc(all, func(a, b memberRecords) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// recordsOf returns the records of an incarnation, even if the catalogue does not list it.
func (s *store) recordsOf(m catalogue.Member) memberRecords {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.recordsOfLocked(m)
}

func (s *store) recordsOfLocked(m catalogue.Member) memberRecords {
	f := s.facts
	_, hasAbsence := f.Absences[m.Name]
	return memberRecords{
		Member: m, level: f.ReleaseOf(m), levelRecord: f.Releases[m.Name], site: f.Sites[m.Name].Name, placement: f.Placements[m.Name],
		hasDisk: f.HasDisc(m), hasDataDirectory: f.HasDataDirectory(m), isDisposable: f.IsDisposable(m),
		hasAbsence: hasAbsence, lastHeard: f.LastHeard(m),
	}
}

// listedActor returns the incarnation that the catalogue lists under a name, or the zero Actor.
func (s *store) listedActor(name string) clock.Actor {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Members[name].Actor
}

// otherActors returns the listed incarnations of all members but one, in any order.
func (s *store) otherActors(except string) (out []clock.Actor) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name, m := range s.facts.Members {
		if name != except {
			out = append(out, m.Actor)
		}
	}
	return out
}

// forgottenMember is a member for which three-way tables keep their history; see edit_forgotten.go.
type forgottenMember struct {
	catalogue.Forgotten

	name string
	// listedActor is zero unless the catalogue also lists a member of that name.
	listedActor clock.Actor
}

func (f forgottenMember) isListed() bool { return !f.listedActor.IsZero() }

// forgottenMembers returns them sorted by name.
func (s *store) forgottenMembers() (out []forgottenMember) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name, rec := range s.facts.Forgotten {
		out = append(out, forgottenMember{Forgotten: rec, name: name, listedActor: s.facts.Members[name].Actor})
	}
	slices.SortFunc(out, func(a, b forgottenMember) int { return strings.Compare(a.name, b.name) })
	return out
}

// orphanedMemberKeys returns the keys of the records that are about members which the catalogue no longer lists.
func (s *store) orphanedMemberKeys() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f := s.facts
	return slices.Concat(keysOfForgotten(f, catalogue.KeyRelease, f.Releases), keysOfForgotten(f, catalogue.KeyDisk, f.Discs),
		keysOfForgotten(f, catalogue.KeyPlacement, f.Placements), keysOfForgotten(f, catalogue.KeySite, f.Sites),
		keysOfForgotten(f, catalogue.KeyDisposable, f.Disposables), keysOfForgotten(f, catalogue.KeyAbsence, f.Absences))
}

// keysOfForgotten returns the keys of those records, given by member name, that have no member.
func keysOfForgotten[T any](f *catalogue.Facts, prefix string, records map[string]T) (keys []string) {
	for name := range records {
		if _, isKnown := f.Members[name]; !isKnown {
			keys = append(keys, prefix+name)
		}
	}
	return keys
}

func (s *store) hasQuarantines() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Quarantines) > 0
}

func (s *store) quarantineAt(key string) (catalogue.Quarantine, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	q, ok := s.facts.Quarantines[key]
	return q, ok
}

// quarantines returns a copy of the quarantine records, by catalogue key.
func (s *store) quarantines() map[string]catalogue.Quarantine {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.facts.Quarantines)
}

// quarantinesWithRestart returns only those for which a member restarts.
func (s *store) quarantinesWithRestart() map[string]catalogue.Quarantine {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := map[string]catalogue.Quarantine{}
	for key, q := range s.facts.Quarantines {
		if q.Restart {
			out[key] = q
		}
	}
	return out
}

func (s *store) numQuarantines() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Quarantines)
}

// hasRoomForQuarantine reports whether an end user's conflict may get another record.
func (s *store) hasRoomForQuarantine(endUser string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	numOwn, bytes := 0, 0
	for _, q := range s.facts.Quarantines {
		bytes += quarantineOverhead + len(q.Key) + len(q.Reason) + len(q.Handler.Config) + len(q.EndUser)
		if endUser != "" && q.EndUser == endUser {
			numOwn++
		}
	}
	return numOwn < maxQuarantinesOfUser && bytes < maxQuarantineBytes
}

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
