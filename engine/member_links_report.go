package engine

import (
	"log/slog"
	"slices"
)

// linkReport is what a node knows about missing links; see the fields of the same names in kv.Status.
type linkReport struct {
	missingLinks [][2]string
	notAtomic    bool
}

// reportLinks publishes the links that this node and its peers miss, and logs them when they change.
func (m *membership) reportLinks() {
	r := linkReport{missingLinks: m.links.appendMissing(nil, m.shared.cfg.Name)}
	for _, p := range m.sorted {
		r.missingLinks = p.links.appendMissing(r.missingLinks, p.hello.Name)
	}
	if len(r.missingLinks) == 0 {
		m.shared.linkReport.Store(nil)
		return
	}
	slices.SortFunc(r.missingLinks, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	r.missingLinks = slices.Compact(r.missingLinks)
	hasSiteScope := len(m.shared.store.tablesWhere((*table).isPerSite)) > 0
	r.notAtomic = m.areAllCandidatesPartial(false) || hasSiteScope && m.areAllCandidatesPartial(true)
	if last := m.shared.linkReport.Swap(&r); last != nil && last.notAtomic == r.notAtomic && slices.Equal(last.missingLinks, r.missingLinks) {
		return
	}
	kind := EventLinksMissing
	if r.notAtomic {
		kind = EventNotAtomic
	}
	var names []string
	for _, link := range r.missingLinks {
		names = append(names, link[0]+" and "+link[1])
	}
	m.shared.report(Event{Kind: kind, Attrs: []slog.Attr{slog.String("between", joinNames(names)), slog.String("next", "repair the network between these members")}})
}

// appendMissing appends the missing links of the node called owner, each with its ends sorted.
func (l *links) appendMissing(to [][2]string, owner string) [][2]string {
	for member, s := range l.byMember {
		if s&linkMissing != 0 {
			to = append(to, [2]string{min(owner, member), max(owner, member)})
		}
	}
	return to
}

// areAllCandidatesPartial reports whether there are candidates for home, in this node's site or else
// in the whole cluster, and all of them have a partial view.
func (m *membership) areAllCandidatesPartial(inSite bool) bool {
	var isPartial []bool
	if m.mayBeHome() && !m.isSelfStale() {
		isPartial = append(isPartial, m.links.isPartial(inSite))
	}
	for _, p := range m.sorted {
		if p.mayBeHome() && !p.hello.MemoryState.isStale() && m.isInScope(p, inSite) {
			isPartial = append(isPartial, p.links.isPartial(inSite))
		}
	}
	return len(isPartial) > 0 && !slices.Contains(isPartial, false)
}

// missingLinks returns the latest linkReport. Safe for concurrent use.
func (sh *sharedState) missingLinks() (_ [][2]string, notAtomic bool) {
	if r := sh.linkReport.Load(); r != nil {
		return slices.Clone(r.missingLinks), r.notAtomic
	}
	return nil, false
}
