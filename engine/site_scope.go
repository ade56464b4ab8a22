package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// Tables whose scope is the site.
//
// Such a table is replicated to all members, but its requests do not wait for another site. The sites
// behave like the sides of a network split that heals continuously:
//
//   - Acknowledgement levels count only the members of the writer's site (site_levels.go).
//   - Each site chooses its own home for a key. Handoffs ask only that site, and only changes in that site
//     start a new one (home_handoff.go).
//   - A version from another site does not make an update or a Redis batch run again. It remains as a
//     sibling (site_update.go).
//   - A three-way key stays available although frames from another site are lost (site_edits.go).
//   - A slow link does not stall sending (write_window.go).
//   - Siblings are then normal, so those of counters stay out of the journal (conflict_routine.go).
//
// Nothing but the option is replicated. While the members disagree about it, or about a node's site, a
// key may have two homes in one site, as during any change of the membership.

// isPerSite reports whether each site has its own acknowledgement levels and homes for the table.
func (t *table) isPerSite() bool { return t.options.Scope == kv.SiteScope }

// isInSite reports whether a peer is in this node's site.
func (en *env) isInSite(p *peer) bool { return p.hello.Site == en.shared.cfg.Site }

// isInScope reports whether a peer takes part in the requests that this node gets for a table.
func (en *env) isInScope(p *peer, isPerSite bool) bool { return !isPerSite || en.isInSite(p) }

// isPerSite is table.isPerSite by name. It is false if there is no such table.
func (s *store) isPerSite(name string) bool {
	t, err := s.table(name)
	return err == nil && t.isPerSite()
}

// inScope removes the incarnations of other sites from actors, if the table's scope is the site.
func (en *env) inScope(t *table, actors []clock.Actor) []clock.Actor {
	if !t.isPerSite() {
		return actors
	}
	return slices.DeleteFunc(actors, en.shared.published.Load().isElsewhere)
}

// clockInScope is inScope for the entries of a clock.
func (sh *sharedState) clockInScope(t *table, c clock.Clock) clock.Clock {
	if t.isPerSite() {
		for _, a := range c.Actors() {
			if sh.published.Load().isElsewhere(a) {
				c.Drop(a)
			}
		}
	}
	return c
}

// siteChanges counts the changes of the membership in this node's site. members is its last state.
type siteChanges struct {
	count   uint64
	members []siteMember
}

// siteMember is the part of a member's state whose changes membership.generation counts.
type siteMember struct {
	actor                         clock.Actor
	isReady, isLeaving, isPartial bool
}

// noteSiteChange is called after every change of the membership.
func (m *membership) noteSiteChange() {
	members := []siteMember{{m.shared.cfg.Actor, m.boot.ready, m.leaving != nil, m.links.isPartial(true)}}
	for _, p := range m.sorted {
		if m.isInSite(p) {
			members = append(members, siteMember{p.actor, p.hello.Ready, p.hello.Leaving, p.links.isPartial(true)})
		}
	}
	if !slices.Equal(members, m.siteChanges.members) {
		m.siteChanges = siteChanges{m.siteChanges.count + 1, members}
	}
}

// within returns the view of this node's site if isPerSite is set, and otherwise v.
func (v *clusterView) within(isPerSite bool) *clusterView {
	if isPerSite && v.ownSite != nil {
		return v.ownSite
	}
	return v
}

// onlyOwnSite returns the value for the field ownSite.
func (v *clusterView) onlyOwnSite() *clusterView {
	isPeerElsewhere := func(p peerView) bool { return p.site != v.site }
	isMemberElsewhere := func(m catalogue.Member) bool { return v.siteOf(m.Name) != v.site }
	if !slices.ContainsFunc(v.peers, isPeerElsewhere) && !slices.ContainsFunc(v.known, isMemberElsewhere) {
		return nil
	}
	own := *v
	own.peers, own.known = slices.DeleteFunc(slices.Clone(v.peers), isPeerElsewhere), slices.DeleteFunc(slices.Clone(v.known), isMemberElsewhere)
	return &own
}

// isElsewhere reports whether an incarnation is known to be in another site. That is unknown once its
// node has restarted, since a restart may change the site.
func (v *clusterView) isElsewhere(a clock.Actor) bool {
	if i := slices.IndexFunc(v.peers, func(p peerView) bool { return p.actor == a }); i >= 0 {
		return v.peers[i].site != v.site
	}
	return slices.ContainsFunc(v.known, func(m catalogue.Member) bool {
		return m.Actor == a && v.siteOf(m.Name) != v.site && !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == m.Name })
	})
}
