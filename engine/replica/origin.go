package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// maxTrunks bounds the siblings of which it is tried whether the others have left their way.
const maxTrunks = 8

// Origin is Base as far as the second release knows it: also where authors took their time. isSure says, when there is none, that there never was: each of the
// siblings began the key anew, or comes from one that did. Otherwise nobody knows what they have overwritten last. Like Base it depends on nothing but the siblings.
func Origin(siblings []Version) (base *Ancestor, isSure bool) {
	if base := nearestCommon(siblings); base != nil {
		return base, true
	}
	if haveDisjointRoots(siblings) || areUnrelated(siblings) {
		return nil, true
	}
	if at := trunkOf(siblings); at >= 0 {
		return baseOn(siblings, at), true
	}
	isForgotten := func(v Version) bool { return v.Past.isForgotten() }
	if slices.ContainsFunc(siblings, isForgotten) && !slices.ContainsFunc(siblings, Version.hasUnknownRead) {
		return &Ancestor{Lacks: true}, false
	}
	return nil, false
}

// hasUnknownRead reports whether nobody will ever know what the author of a version had read last: what the others come from does not matter then.
func (v Version) hasUnknownRead() bool {
	return v.Past.isLateWrite() && len(v.Past.overwritten()) == 0 && !v.Past.fromRoot
}

// isForgotten reports whether the ancestor stands for one that others may remember.
func (a *Ancestor) isForgotten() bool { return a.Lacks && a.Dot.IsZero() }

// nearestCommon returns the last version that all siblings have overwritten, nil where the pasts do not say it: also one beside which others stood for some of them.
func nearestCommon(siblings []Version) *Ancestor {
	if base := Base(siblings); base != nil && !base.isForgotten() {
		return base
	}
	if slices.ContainsFunc(siblings, func(v Version) bool { return !v.hasAncestors() || v.Past.isLateWrite() }) {
		return nil
	}
	for _, v := range siblings {
		if base := v.lastShared(siblings); base != nil {
			return base
		}
	}
	return nil
}

// lastShared returns the version that v, and all siblings, have overwritten last if it stood alone for v: then all else that they share came before it.
func (v Version) lastShared(siblings []Version) *Ancestor {
	for _, e := range slices.Backward(v.Past.ancestors[v.Past.gap:]) {
		switch common := commonAncestor(siblings, e); {
		case common != nil && e.linear:
			return common
		case common != nil, !slices.ContainsFunc(siblings, func(s Version) bool { return s.Past.provablyLacks(e.Version, v.Past) }):
			return nil
		}
	}
	return nil
}

// provablyLacks reports whether a version of another past was not overwritten here: this past names all since one that stood alone in both. The stamp of what else
// stood alone says nothing, since authors may have seen what the node lacked at which they wrote.
func (p *Ancestry) provablyLacks(v Version, other *Ancestry) bool {
	i, found := p.search(v)
	return !found && i > p.gap && slices.ContainsFunc(p.ancestors[p.gap:i], func(e ancestorRef) bool { return e.linear && other.isLinear(e.Version) })
}

// haveDisjointRoots reports whether no two of the siblings have overwritten the same version.
func haveDisjointRoots(siblings []Version) bool {
	old := slices.DeleteFunc(slices.Clone(siblings), func(v Version) bool { return v.Past.isRoot() })
	for i, v := range old {
		if !v.Past.hasSingleRoot() && len(old) > 1 || slices.ContainsFunc(old[:i], func(w Version) bool { return w.Past.ancestors[0].Dot == v.Past.ancestors[0].Dot }) {
			return false
		}
	}
	return true
}

// areUnrelated reports whether the author of one of two siblings had seen nothing of what the other comes from.
func areUnrelated(siblings []Version) bool {
	if len(siblings) != 2 {
		return false
	}
	hasSeenNothing := func(v, w Version) bool {
		return v.Past.isLateWrite() && v.Past.fromRoot && len(v.Past.ancestors) == 1 && w.descendsLinearly(v.Past.ancestors[0].Dot)
	}
	return hasSeenNothing(siblings[0], siblings[1]) || hasSeenNothing(siblings[1], siblings[0])
}

// descendsLinearly reports whether v is the other version, or has succeeded it and nothing beside it.
func (v Version) descendsLinearly(other clock.Dot) bool {
	isOther := func(e ancestorRef) bool { return e.Dot == other && e.linear }
	return v.Dot == other || slices.ContainsFunc(v.Past.overwritten(), isOther) && !v.Past.isLateWrite()
}

// hasSingleRoot reports whether all that was overwritten comes from one version, which had overwritten nothing.
func (p *Ancestry) hasSingleRoot() bool {
	return len(p.list()) > 0 && p.fromRoot && p.ancestors[0].linear
}

// trunkOf returns the place of a version on whose way it is known of all others what they have seen last, -1 for none.
func trunkOf(vs []Version) int {
	tried := 0
	for _, late := range []bool{false, true} {
		for i, v := range vs {
			if v.Past.isLateWrite() != late || tried == maxTrunks {
				continue
			}
			if tried++; baseOn(vs, i) != nil {
				return i
			}
		}
	}
	return -1
}

// baseOn returns the base of versions that have all left the way to one of them: the oldest at which one did. It is nil where that is not known of all.
func baseOn(vs []Version, trunk int) *Ancestor {
	var ends []ancestorRef
	for i, v := range vs {
		if i == trunk {
			continue
		}
		e := v.branchPoint(vs[trunk])
		if e.Ancestor == nil {
			return nil
		}
		ends = append(ends, e)
	}
	if len(ends) == 0 {
		return nil
	}
	first := slices.MinFunc(ends, vs[trunk].Past.compareOrder)
	isConcurrent := func(e ancestorRef) bool { return !e.linear && !first.linear && e.Dot != first.Dot }
	mayBeOlder := func(e ancestorRef) bool {
		return e.compareAge(first.Version) < 0 && !vs[trunk].Past.isCompleteSince(e.Version)
	}
	if slices.ContainsFunc(ends, isConcurrent) || slices.ContainsFunc(ends, mayBeOlder) {
		return nil
	}
	return withValue(first.Ancestor, vs)
}

// compareOrder orders versions that were all overwritten on the way to this one. What the past does not name is taken to have come before what it names, as long as it has no
// gap (but see isCompleteSince); else the stamps tell, which are in another order where authors had read what their nodes lacked.
func (p *Ancestry) compareOrder(a, b ancestorRef) int {
	_, hasA := p.search(a.Version)
	_, hasB := p.search(b.Version)
	switch {
	case p == nil || p.gap > 0 || hasA == hasB:
		return a.compareAge(b.Version)
	case hasB:
		return -1
	}
	return 1
}

// isCompleteSince reports whether a past without a gap surely names all that came after one of its versions. Before the first that stood alone it may not: it
// joins the pasts of siblings, of which one may reach further back than the other.
func (p *Ancestry) isCompleteSince(v Version) bool {
	i, found := p.search(v)
	return found && slices.ContainsFunc(p.ancestors[:i+1], func(e ancestorRef) bool { return e.linear })
}

// branchPoint returns the version that v has seen last on the way to trunk.
func (v Version) branchPoint(trunk Version) ancestorRef {
	if !v.Past.isLateWrite() {
		if base := nearestCommon([]Version{v, trunk}); base != nil {
			return ancestorRef{base, trunk.Past.isLinear(base.Version)}
		}
		return ancestorRef{}
	}
	seen := v.Past.overwritten()
	switch {
	case len(seen) != 1 || !trunk.descendsLinearly(v.Past.ancestors[0].Dot):
		return ancestorRef{}
	case trunk.Past.endsInGap() && !seen[0].linear: // both authors may have seen what is not on this way
		return ancestorRef{}
	}
	return seen[0]
}

// withValue returns the ancestor with its value, if any of the versions has that.
func withValue(a *Ancestor, vs []Version) *Ancestor {
	if a.Lacks {
		if held := ancestorIn(vs, a.Version); held != nil {
			return held
		}
	}
	return a
}
