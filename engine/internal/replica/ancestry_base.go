package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Base returns the nearest common ancestor of the siblings, which is where a three-way merge starts
// (Mens, "A State-of-the-Art Survey on Software Merging", IEEE TSE 28(5), 2002). It returns nil if
// there is none, if there are several, or if the ancestries do not reach it.
//
// The result depends only on the siblings, so all replicas agree on it, except for
// [Ancestor.Lacks]. If this replica has forgotten a sibling's ancestry, the result has Lacks set
// and no Dot: another replica may still know the base.
func Base(siblings []Version) *Ancestor {
	switch {
	case len(siblings) < 2 || slices.ContainsFunc(siblings, func(s Version) bool { return s.Past.isNone() || s.Past.isRoot() }):
		return nil
	case slices.ContainsFunc(siblings, func(s Version) bool { return s.Past.isForgotten() }):
		return &Ancestor{Lacks: true}
	}
	for _, e := range slices.Backward(siblings[0].Past.list()) {
		switch common := commonAncestor(siblings, e); {
		case common == nil:
		case isLinearInAll(siblings, common) && isNearest(siblings, common):
			return common
		default:
			// For example, both sides have merged the same two siblings, which are then equally near. With an older
			// ancestor as the base, a counter would count the increments since then twice.
			return nil
		}
	}
	return nil
}

// commonAncestor returns e if it is an ancestor of every sibling, and nil otherwise. The result has
// its value if any sibling carries it.
func commonAncestor(siblings []Version, e ancestorRef) *Ancestor {
	out := e.Ancestor
	for _, s := range siblings {
		i, found := s.Past.search(e.Version)
		if !found {
			return nil
		}
		if a := s.Past.ancestors[i].Ancestor; out.Lacks && !a.Lacks {
			out = a
		}
	}
	return out
}

// isLinearInAll reports whether a is a linear ancestor of every sibling, so that it descends from
// all older common ancestors.
func isLinearInAll(siblings []Version, a *Ancestor) bool {
	return !slices.ContainsFunc(siblings, func(s Version) bool { return !s.Past.isLinear(a.Version) })
}

// isNearest reports whether it is certain that no common ancestor descends from a. It looks for a
// sibling that lists the versions that followed a, none of which is an ancestor of all siblings.
// Only those before that sibling's gap need checking, since the versions in the gap descend from
// them.
func isNearest(siblings []Version, a *Ancestor) bool {
	isCommon := func(e ancestorRef) bool {
		return !slices.ContainsFunc(siblings, func(s Version) bool { return s.Past.excludes(e.Version) })
	}
	return slices.ContainsFunc(siblings, func(s Version) bool {
		at, _ := s.Past.search(a.Version)
		later := s.Past.ancestors[at+1:]
		if at < s.Past.gap {
			later = s.Past.ancestors[at+1 : s.Past.gap]
		}
		// If the gap begins right after a, the version that has followed it is not listed, and may be common to all.
		return at+1 != s.Past.gap && !slices.ContainsFunc(later, isCommon)
	})
}

// excludes reports whether v is certainly not an ancestor. v must be newer than at least one listed
// ancestor.
func (anc *Ancestry) excludes(v Version) bool {
	i, found := anc.search(v)
	return !found && (anc.gap == 0 || i != anc.gap)
}

// maxTrunks limits how many siblings trunkOf tries.
const maxTrunks = 8

// Origin is [Base] extended to late writes, which clusters record from level 2 on. Like
// Base, it depends only on the siblings.
//
// If base is nil, isSure distinguishes two cases. True means that there never was a common
// ancestor, because the siblings descend from independent creations of the key. False means that it
// is unknown.
func Origin(siblings []Version) (base *Ancestor, isSure bool) {
	if len(siblings) > 1 && !slices.ContainsFunc(siblings, func(v Version) bool { return !v.Past.isNone() }) {
		return nil, false // as in a three-way table
	}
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

// hasUnknownRead reports whether v is a late write that could not determine what its client had
// read. No replica can find a base then, whatever the other siblings' ancestries are.
func (v Version) hasUnknownRead() bool {
	return v.Past.isLateWrite() && len(v.Past.overwritten()) == 0 && !v.Past.fromRoot
}

// isForgotten reports whether a is the placeholder for a base that only other replicas may still
// know.
func (a *Ancestor) isForgotten() bool { return a.Lacks && a.Dot.IsZero() }

// nearestCommon returns the nearest common ancestor of the siblings, or nil if their ancestries do
// not determine it. Unlike Base, it accepts an ancestor that is linear for only some of them.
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

// lastShared returns v's latest ancestor that all siblings share, provided that it is linear for v,
// so that every other shared ancestor precedes it.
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

// provablyLacks reports whether v, an entry of the other ancestry, is certainly not among anc's
// ancestors. That needs an older entry that is linear in both ancestries, after which anc has no
// gap. Merely being older than v is not enough for an entry, because timestamps can be out of
// causal order if a client has seen versions that the node it wrote to lacked.
func (anc *Ancestry) provablyLacks(v Version, other *Ancestry) bool {
	i, found := anc.search(v)
	return !found && i > anc.gap && slices.ContainsFunc(anc.ancestors[anc.gap:i], func(e ancestorRef) bool { return e.linear && other.isLinear(e.Version) })
}

// haveDisjointRoots reports whether it is certain that no two siblings share an ancestor.
func haveDisjointRoots(siblings []Version) bool {
	if areRoots(siblings) {
		return true
	}
	old := slices.DeleteFunc(slices.Clone(siblings), func(v Version) bool { return v.Past.isRoot() })
	for i, v := range old {
		hasUnknownRoot := !v.Past.hasSingleRoot() && len(old) > 1
		hasSameRoot := func(w Version) bool { return w.Past.ancestors[0].Dot == v.Past.ancestors[0].Dot }
		if hasUnknownRoot || slices.ContainsFunc(old[:i], hasSameRoot) {
			return false
		}
	}
	return true
}

// areUnrelated reports whether there are two siblings, and one is a late write whose client had
// seen none of the other's lineage.
func areUnrelated(siblings []Version) bool {
	if len(siblings) != 2 {
		return false
	}
	hasSeenNothing := func(v, w Version) bool {
		return v.Past.isLateWrite() && v.Past.fromRoot && len(v.Past.ancestors) == 1 && w.descendsLinearly(v.Past.ancestors[0].Dot)
	}
	return hasSeenNothing(siblings[0], siblings[1]) || hasSeenNothing(siblings[1], siblings[0])
}

// descendsLinearly reports whether v is the other version or has it as a linear ancestor.
func (v Version) descendsLinearly(other clock.Dot) bool {
	isOther := func(e ancestorRef) bool { return e.Dot == other && e.linear }
	return v.Dot == other || slices.ContainsFunc(v.Past.overwritten(), isOther) && !v.Past.isLateWrite()
}

// hasSingleRoot reports whether all ancestors descend from one version that itself overwrote
// nothing.
func (anc *Ancestry) hasSingleRoot() bool {
	return len(anc.list()) > 0 && anc.fromRoot && anc.ancestors[0].linear
}

// trunkOf returns the index of a trunk, or -1 if it finds none. A sibling is a trunk if it is
// known, for each of the others, at which of the trunk's ancestors that one branched off.
func trunkOf(vs []Version) int {
	tried := 0
	for _, late := range []bool{false, true} {
		for i, v := range vs {
			if v.Past.isLateWrite() != late || tried == maxTrunks {
				continue
			}
			tried++
			if baseOn(vs, i) != nil {
				return i
			}
		}
	}
	return -1
}

// baseOn returns the earliest point at which a sibling branched off the trunk, or nil if that is
// not known for all of them.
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
	// The trunk has merged two sides, and its ancestry lists one from its start but only the end of the other.
	// compareOrder puts an unlisted branch point first, although a listed one may be older.
	mayBeOlder := func(e ancestorRef) bool {
		return e.compareAge(first.Version) < 0 && !vs[trunk].Past.isCompleteSince(e.Version)
	}
	if slices.ContainsFunc(ends, isConcurrent) || slices.ContainsFunc(ends, mayBeOlder) {
		return nil
	}
	return withValue(first.Ancestor, vs)
}

// compareOrder orders two ancestors of the version that has the ancestry anc. Without a gap, an
// unlisted ancestor is taken to precede the listed ones (but see isCompleteSince). Otherwise
// timestamps decide, although they can be out of causal order if a client had read versions that
// its node lacked.
func (anc *Ancestry) compareOrder(a, b ancestorRef) int {
	_, hasA := anc.search(a.Version)
	_, hasB := anc.search(b.Version)
	hasNoGap := anc != nil && anc.gap == 0
	switch {
	case !hasNoGap, hasA == hasB:
		return a.compareAge(b.Version)
	case hasB:
		return -1
	}
	return 1
}

// isCompleteSince reports whether an ancestry without a gap certainly lists everything after v.
// Before its first linear entry it may not, because that part is the union of several siblings'
// ancestries, which can reach back unequally far.
func (anc *Ancestry) isCompleteSince(v Version) bool {
	i, found := anc.search(v)
	return found && slices.ContainsFunc(anc.ancestors[:i+1], func(e ancestorRef) bool { return e.linear })
}

// branchPoint returns the last version in trunk's lineage that v had seen, or the zero value if
// that is unknown.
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
	case trunk.Past.endsInGap() && !seen[0].linear: // both clients may have seen versions outside this lineage
		return ancestorRef{}
	}
	return seen[0]
}

// withValue returns the ancestor with its value if any of the versions carries that.
func withValue(a *Ancestor, vs []Version) *Ancestor {
	if a.Lacks {
		if held := ancestorIn(vs, a.Version); held != nil {
			return held
		}
	}
	return a
}
