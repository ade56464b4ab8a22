package engine

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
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
