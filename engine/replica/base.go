package replica

import "slices"

// Base returns the nearest common ancestor of the siblings, which is where a three-way merge starts
// (Mens, "A State-of-the-Art Survey on Software Merging", IEEE TSE 28(5), 2002). It returns nil if
// there is none, if there are several, or if the ancestries do not reach it.
//
// The result depends only on the siblings, so all replicas agree on it, except for
// [Ancestor.Lacks]. If this replica has forgotten a sibling's ancestry, the result has Lacks set
// and no Dot: another replica may still know the base.
func Base(siblings []Version) *Ancestor {
	switch {
	case len(siblings) < 2 || slices.ContainsFunc(siblings, func(s Version) bool { return s.Past == nil || s.Past.isRoot() }):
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

// isNearest reports whether no common ancestor descends from a. That is certain if one sibling
// lists everything that followed a (at least up to its gap, since the gap descends from what
// precedes it), and some other sibling excludes each of those versions.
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
		return at+1 != s.Past.gap && !slices.ContainsFunc(later, isCommon)
	})
}

// excludes reports whether v is certainly not an ancestor. v must be newer than at least one listed
// ancestor.
func (p *Ancestry) excludes(v Version) bool {
	i, found := p.search(v)
	return !found && (p.gap == 0 || i != p.gap)
}
