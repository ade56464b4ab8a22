package engine

import (
	"log/slog"
	"slices"
	"time"
)

// Partial views.
//
// Each node chooses home nodes among the members that it is connected to. If single links fail, two
// nodes that reach each other may therefore choose different homes for a key, and both decide it.
//
//   - A node's hello names each known member that it is not connected to in both directions. A peer
//     that is connected to such a member says so in its own hello. While all members are connected,
//     hellos contain nothing of this.
//   - If that lasts for partialViewAfter, the link is missing, and the node has a partial view. Its
//     hello says that too.
//   - A node with a partial view is not a candidate for home, unless all candidates have one.
//
// In a connected network, the nodes without a partial view are exactly those that reach every member.
// Every node sees all of them, so if there is one, all nodes choose the same homes. Otherwise writes
// continue, and the nodes report that conditions and counters are not atomic.
//
// A clean network split is not a partial view, since no peer reaches the other side. For tables whose
// scope is the site, only the links between the members of that site count.

// partialViewAfter is how long a link must be missing. It exceeds the time that the members take to
// agree that one of them has come or gone, unless a distant site has a longer failure timeout.
const partialViewAfter = 5 * time.Second

// linkState is what a node says about its link to one member.
type linkState uint64

const (
	// linkUnheard means that the node does not hear the member.
	linkUnheard linkState = 1 << iota
	// linkOneWay means that the node hears the member, but the member does not hear the node.
	linkOneWay
	// linkWorks answers a peer that has announced one of the above for the member.
	linkWorks
	// linkMissing is added to linkDown once a peer has announced linkWorks for partialViewAfter.
	linkMissing
	// linkMissingInSite is like linkMissing, if the node, the member and that peer are in one site.
	linkMissingInSite

	linkDown = linkUnheard | linkOneWay
)

// links is what a node announces about its links. The zero value says that all of them work.
type links struct {
	byMember map[string]linkState
	// missing has those of linkMissing and linkMissingInSite that any of the links has.
	missing linkState
}

func (l *links) add(member string, s linkState) {
	if l.byMember == nil {
		l.byMember = map[string]linkState{}
	}
	l.byMember[member] |= s
	l.missing |= s & (linkMissing | linkMissingInSite)
}

func (l *links) has(member string, s linkState) bool { return l.byMember[member]&s != 0 }

// isPartial reports whether the node has a partial view of its site, or else of the whole cluster.
func (l *links) isPartial(inSite bool) bool {
	if inSite {
		return l.missing&linkMissingInSite != 0
	}
	return l.missing&linkMissing != 0
}

// suspectedLink is a link that is down although a peer reaches its other end. It gets the state
// missing if that lasts.
type suspectedLink struct {
	member  string
	missing linkState
}

// updateLinks determines what the next hello says about this node's links.
func (m *membership) updateLinks() {
	before, since := m.links.missing, m.suspectedSince
	m.links, m.suspectedSince = links{}, nil
	if m.boot.ready && !m.boot.standalone {
		v := m.shared.published.Load()
		for _, r := range v.known {
			if r.Name != m.shared.cfg.Name {
				m.updateLink(r.Name, v.siteOf(r.Name), since)
			}
		}
	}
	if m.links.missing != before {
		m.viewChanged()
	}
	m.reportLinks()
}

// updateLink is updateLinks for one member. since is the previous value of suspectedSince.
func (m *membership) updateLink(member, site string, since map[suspectedLink]time.Time) {
	down := m.linkTo(member)
	if down == 0 {
		if slices.ContainsFunc(m.sorted, func(p *peer) bool { return p.links.has(member, linkDown) }) {
			m.links.add(member, linkWorks)
		}
		return
	}
	m.links.add(member, down)
	for _, p := range m.sorted {
		if !p.links.has(member, linkWorks) || p.links.has(m.shared.cfg.Name, linkUnheard) {
			continue
		}
		m.suspect(suspectedLink{member, linkMissing}, since)
		if site == m.shared.cfg.Site && p.hello.Site == site {
			m.suspect(suspectedLink{member, linkMissingInSite}, since)
		}
	}
}

// linkTo returns linkUnheard, linkOneWay, or 0 if this node and a member hear each other.
func (m *membership) linkTo(member string) linkState {
	i := slices.IndexFunc(m.sorted, func(p *peer) bool { return p.hello.Name == member })
	switch {
	case i < 0:
		return linkUnheard
	case m.sorted[i].links.has(m.shared.cfg.Name, linkUnheard):
		return linkOneWay
	}
	return 0
}

func (m *membership) suspect(l suspectedLink, since map[suspectedLink]time.Time) {
	if m.suspectedSince == nil {
		m.suspectedSince = map[suspectedLink]time.Time{}
	}
	m.suspectedSince[l] = orDefault(since[l], m.now)
	if m.now.Sub(m.suspectedSince[l]) >= max(partialViewAfter, m.longestFailureTimeout()) {
		m.links.add(l.member, l.missing)
	}
}

// mayBeHeardByPeer reports whether some ready peer has not said that it does not hear a known member.
func (m *membership) mayBeHeardByPeer(member string) bool {
	return slices.ContainsFunc(m.sorted, func(p *peer) bool {
		return p.hello.Ready && !p.isStandalone() && !p.links.has(member, linkUnheard)
	})
}

// reachesLessThanPeer reports whether a peer is connected to a known member to which this node is not.
func (m *membership) reachesLessThanPeer() bool {
	for member, s := range m.links.byMember {
		if s&linkDown != 0 && slices.ContainsFunc(m.sorted, func(p *peer) bool { return p.links.has(member, linkWorks) }) {
			return true
		}
	}
	return false
}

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
