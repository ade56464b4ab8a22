package merge

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Collection assumes that every member is known, and keeps what it has reported. One that starts from an outdated disk
// breaks that, and so does one that nobody keeps a history for. If it accepts a write before it meets the others, that
// has the highest rank, but lacks edits whose records are gone. The sibling that contains those edits is still there, so
// a plan can begin with that one instead. For clusters that began separately, see plan_origins.go.
//
// The write may repeat one of those edits, which no record shows any more. So only a node whose ID log rules that out
// uses such a plan. The others get its result once that node has settled the key.

// FallbackPlan returns the plan that begins with the highest sibling from which the records suffice, or
// ErrIncomplete. It is for a key of which no member has the records that Plan needs. self is this node's actor.
func (s *Store) FallbackPlan(k *Key, self clock.Actor, now clock.Timestamp) (Plan, error) {
	plan, ok := s.planFromAnySibling(k)
	if !ok {
		return Plan{}, ErrIncomplete
	}
	h := s.histories[k.Name]
	first := h.find(plan.first.Dot)
	if first == h.root(h.highest(k.Versions)) { // it contains no edit whose record an ordinary plan would need
		return plan, nil
	}
	origins := newOriginFinder(h, k)
	mayBeInFirst := func(r *Record) bool {
		isKnownInFirst := first.Past.Covers(r.Dot) || r == first // so the plan does not apply it
		if isKnownInFirst || areDisjoint(origins.of(r.Dot), origins.of(first.Dot)) {
			return false
		}
		return s.mayRepeatEditOf(first, r, k, self, now)
	}
	if slices.ContainsFunc(h.records, mayBeInFirst) {
		return Plan{}, ErrIncomplete
	}
	return plan, nil
}

func (s *Store) planFromAnySibling(k *Key) (_ Plan, ok bool) {
	h := s.histories[k.Name]
	// Only a member that has missed a retirement has such a record, and its own versions may lack that actor's edits.
	if slices.ContainsFunc(h.all(), func(r *Record) bool { return k.IsRetired(r.Dot.Actor) }) {
		return Plan{}, false
	}
	recorded := slices.DeleteFunc(slices.Clone(k.Versions), func(v Version) bool { return h.find(v.Dot) == nil })
	ranked, _ := h.appendRanked(nil, recorded)
	for _, sibling := range ranked {
		if h.root(sibling).hasUnnamedEdits() || h.returnedSibling(sibling, ranked) >= 0 {
			// A plan that began with this sibling could apply edits that its value already contains.
			continue
		}
		if plan, err := s.planFrom(k, sibling, ranked); err == nil {
			return plan, true
		}
	}
	return Plan{}, false
}

// addWithoutHistory plans a write whose ancestors have no records, if a fallback plan knows how. r is its record, or nil.
func (p *planner) addWithoutHistory(d clock.Dot, r *Record) (isAdded bool) {
	if p.key.BaseOf == nil {
		return false
	}
	if at := slices.IndexFunc(p.key.Versions, func(v Version) bool { return v.Dot == d }); r == nil && at >= 0 {
		r = &Record{Version: p.key.Versions[at], IsPlaceholder: true}
	}
	return r != nil && (p.addIfUnrelated(r) || r.IsPlaceholder && p.addByAncestry(r))
}

// addByAncestry plans a version that was written before its node knew that the table is three-way.
func (p *planner) addByAncestry(r *Record) (isAdded bool) {
	base, ancestors, ok := p.key.BaseOf(r.Dot, p.has)
	if !ok {
		return false
	}
	p.steps, p.contained = append(p.steps, step{edit: r.Version, base: base, last: r.datedLast(nil)}), anyOrigin
	for _, d := range ancestors {
		p.extra.add(d)
	}
	p.include(r)
	return true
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
		// The log has another attempt, or has lost the ID. A plan recognizes that attempt only by its record.
		return s.histories[k.Name].find(logged) == nil
	}
	age := now.Time().Sub(r.Stamp.Time()).Milliseconds() + RepeatWindow
	if r.Rank.Class == Current { // the first attempt is no older than the version that was read
		age = now.Time().Sub(r.Rank.Stamp.Time()).Milliseconds()
	}
	// The log has no other attempt. That proves something only for the writes that it has checked, so it must
	// have checked all that first contains and that the client of r had not seen.
	withPast := *k
	withPast.Context = past
	checked := s.Report(&withPast, self, r.ID, age).Checked
	return slices.ContainsFunc(past, func(last clock.Dot) bool { return !r.Past.Covers(last) && !checked.Covers(last) })
}

// maxFallbackRecords bounds the history that is kept for a fallback plan.
const maxFallbackRecords = 1024

// mayNeedFallback reports whether the versions have no ordinary plan. A fallback plan applies edits which precede the
// highest sibling, so their records must stay. So does the plan of plan_lost.go.
func (s *Store) mayNeedFallback(h *history, versions []Version) bool {
	if len(versions) < 2 || len(h.records) > maxFallbackRecords {
		return false
	}
	_, err := s.Plan(&Key{Name: h.key, Versions: versions, IsRetired: func(clock.Actor) bool { return false }})
	return errors.Is(err, ErrIncomplete) || h.beginsWithReturned(versions)
}
