package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// Sites.
//
// A site is a set of nodes that can fail together. A node announces its site in its hellos, which
// tell the site of a peer, and in a record of the catalogue, which tells that of a member that is
// down. The default site is the empty string, and is announced in neither.

// registerSite makes the catalogue's record of this member's site agree with its configuration.
func (m *membership) registerSite() {
	listed := m.ownRecords().site
	switch key := catalogue.KeySite + m.shared.cfg.Name; m.shared.cfg.Site {
	case listed:
	case "":
		m.shared.deleteRecords([]string{key})
		m.shared.report(Event{Kind: EventAlarm, Err: fmt.Errorf("this node was in site %s and now has none, so it counts as another site, "+
			"also for the level remote: unless that is intended, restart it with --site %[1]s", listed)})
	default:
		_, events, err := m.shared.putCatalogue(key, m.shared.codec.Encode(catalogue.Site{Name: m.shared.cfg.Site}), m.shared.stamp())
		m.shared.reportWritten(events, err)
	}
}

// addSites notes the sites of this node, its peers and the known members in a new view.
func (v *clusterView) addSites(own string, known []memberRecords) {
	v.site, v.sites = own, map[string]string{}
	for _, m := range known {
		v.sites[m.Name] = m.site
	}
	for _, p := range v.peers {
		v.sites[p.name] = p.site
	}
	v.sites[v.self] = own
}

// siteOf returns the site of a known or connected member.
func (v *clusterView) siteOf(member string) string { return v.sites[member] }

// Sites describes the sites of the known and the connected members, sorted by name.
func (e *Engine) Sites() []kv.SiteStatus {
	var sites []kv.SiteStatus
	for _, m := range e.members() {
		i := slices.IndexFunc(sites, func(s kv.SiteStatus) bool { return s.Name == m.SiteName() })
		if i < 0 {
			i, sites = len(sites), append(sites, e.newSiteStatus(m))
		}
		s := &sites[i]
		s.Self, s.Members = s.Self || m.Self, append(s.Members, m.Name)
		if m.RoundTrip > 0 {
			s.RoundTrip = min(orDefault(s.RoundTrip, m.RoundTrip), m.RoundTrip)
		}
		if !m.Connected {
			s.Down = append(s.Down, m.Name)
		}
	}
	slices.SortFunc(sites, func(a, b kv.SiteStatus) int { return strings.Compare(a.Name, b.Name) })
	return sites
}

// newSiteStatus returns the status of a member's site, without what depends on its members.
func (e *Engine) newSiteStatus(m kv.Member) kv.SiteStatus {
	t := e.shared.store.counters.traffic.of(m.Site)
	return kv.SiteStatus{Name: m.SiteName(), Lag: e.shared.lagOf(m.Site), BytesSent: t.sent, BytesReceived: t.received}
}
