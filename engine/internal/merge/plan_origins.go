package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Two clusters that began separately may each have created and edited a key, and collected its records. Their versions
// have no edit in common, so either can be applied to the other as one creation. The caller knows which writes each
// cluster had made before they met, and the records say the rest.

// Origins is a set of clusters, one bit for each.
type Origins uint64

// anyOrigin stands for a write of which nothing is known.
const anyOrigin = ^Origins(0)

// originFinder finds the clusters whose edits a write contains. A nil finder knows of none.
type originFinder struct {
	*history

	beforeMeeting func(clock.Dot) Origins
	found         map[clock.Dot]Origins
}

func newOriginFinder(h *history, k *Key) *originFinder {
	if k.OriginsOf == nil {
		return nil
	}
	return &originFinder{history: h, beforeMeeting: k.OriginsOf, found: map[clock.Dot]Origins{}}
}

func (f *originFinder) of(d clock.Dot) Origins {
	if f == nil {
		return anyOrigin
	}
	if set, isKnown := f.found[d]; isKnown {
		return set
	}
	f.found[d] = anyOrigin // in case damaged records form a cycle
	set, ofParents := f.beforeMeeting(d), f.ofParents(f.find(d))
	// Two clusters have met, and one edits its own value before the other's has arrived. If they then meet a third, the
	// record of that names both as the origins of the edit.
	areParentsNarrower := ofParents != 0 && ofParents&^set == 0
	if set == 0 || areParentsNarrower {
		set = ofParents
	}
	f.found[d] = set
	return set
}

func (f *originFinder) ofParents(r *Record) (set Origins) {
	namesAllItContains := r != nil && !r.IsPlaceholder && !r.hasUnnamedEdits()
	if !namesAllItContains {
		return anyOrigin
	}
	for _, parent := range r.Parents {
		set |= f.of(parent)
	}
	return set
}

// areDisjoint reports whether two sets are known to have no cluster in common.
func areDisjoint(a, b Origins) bool { return a&b == 0 && a != anyOrigin && b != anyOrigin }

// addIfUnrelated plans a write and all its ancestors as one creation, if the result has no edit from their cluster.
func (p *planner) addIfUnrelated(r *Record) (isAdded bool) {
	canBeCreation := !r.IsPartial && r.Value.Kind != Missing
	if p.origins == nil || !canBeCreation {
		return false
	}
	set := p.origins.of(r.Dot)
	// The set is empty if the write descends only from creations after the clusters met. It would then be disjoint from
	// the result's set even if the result had some of the write's ancestors, which would count twice.
	if set == 0 || !areDisjoint(set, p.contained) || p.sharesAncestorWith(r) {
		return false
	}
	switch {
	case !p.hasDuplicateOf(r):
		p.addCreation(r.Version)
	case r.Base.Kind == Absent:
		// A client has sent one creation to both clusters, and the result has the other attempt. This one adds nothing.
	case r.Base.Kind == Present && len(r.Parents) > 0:
		// Each cluster has applied its attempt to its own value, because a plugin checks writes. Only that value is missing.
		base := stepOf(r).base
		base.Dot = r.Parents[0]
		p.addCreation(base)
	default:
		return false
	}
	p.contained |= set
	p.include(r)
	return true
}

func (p *planner) addCreation(v Version) {
	p.steps = append(p.steps, step{edit: v, base: Version{Value: Value{Kind: Absent}}})
}

// sharesAncestorWith reports whether the result has an edit that r contains too, although their origins are disjoint. That
// is a creation that belongs to no cluster, because a new member has made it after the meeting, or an edit of which each
// cluster has accepted an attempt.
func (p *planner) sharesAncestorWith(r *Record) bool {
	return slices.ContainsFunc(p.all(), func(o *Record) bool {
		isAncestor := o != r && r.Past.Covers(o.Dot)
		return isAncestor && (p.origins.of(o.Dot) == 0 && p.has(o.Dot) || p.hasDuplicateOf(o))
	})
}
