package sim

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// The counters of histories with sites.
const (
	countSiteCut       = "site cut off"
	countLinkStalled   = "link between sites stalled"
	countSiteDestroyed = "site destroyed"
	countSiteChanged   = "node moved to another site"
	countScopeChanged  = "scope altered"
)

// sites describes a history with sites.
type sites struct {
	names []string
	// scope is what tables are created with.
	scope kv.Scope
}

// drawSites draws the sites and the link between them, and adds their faults to the profile. It returns
// the number of nodes to start with.
func (w *world) drawSites() (nodes int) {
	const ms = time.Millisecond
	w.sites = &sites{
		names: pick(w, [][]string{{"eu", "us"}, {"eu", "us"}, {"", "us"}, {"ap", "eu", "us"}}),
		scope: pick(w, []kv.Scope{kv.SiteScope, kv.SiteScope, kv.SiteScope, kv.ClusterScope}),
	}
	if n := w.options.NumSites; n > 0 && n != len(w.sites.names) {
		w.sites.names = []string{"eu", "us", "ap", "sa", "af"}[:n]
	}
	w.net.link = siteLink{
		delay: pick(w, []time.Duration{ms, 40 * ms, 100 * ms}), jitter: pick(w, []time.Duration{0, 50 * ms}), bytesPerSecond: pick(w, []int{0, 8 << 20}),
	}
	if w.profile.upgrade = 0; w.options.Faults.Has(Cut) && !w.profile.alwaysTrap {
		w.profile.siteFaults = pick(w, []time.Duration{0, 3 * time.Second, 3 * time.Second})
	}
	return max(4+w.rand.IntN(2), len(w.sites.names))
}

// nextSite returns the site of a new node.
func (w *world) nextSite() string {
	if w.sites == nil {
		return ""
	}
	return w.sites.names[len(w.nodes)%len(w.sites.names)]
}

// withSiteOptions returns the options with which a table is created in this history.
func (w *world) withSiteOptions(o kv.TableOptions) kv.TableOptions {
	if w.sites != nil && !o.Local {
		o.Scope = w.sites.scope
	}
	return o
}

// maybeRemote replaces some levels with kv.AckRemote, in a history with sites.
func (w *world) maybeRemote(table string, level kv.AckLevel) kv.AckLevel {
	if w.sites != nil && !isLocal(table) && w.chance(0.25) {
		return kv.AckRemote
	}
	return level
}

// disturbSites injects one of the faults that concern sites.
func (h *history) disturbSites() {
	n := h.anyNode()
	switch draw := h.rand.IntN(10); {
	case draw < 4:
		h.counts[countSiteCut]++
		h.net.cutSite(n.site)
		h.after(h.about(3*time.Second), h.heal)
	case draw < 5:
		h.counts[countLinkStalled]++
		h.net.stallLink(h.upTo(1500 * time.Millisecond))
	case draw < 7 && h.options.Faults.Has(Restart):
		h.counts[countSiteChanged]++
		n.moveToSite(pick(h.world, h.sites.names))
	case draw < 9:
		n.alterScope()
	case h.options.Faults.Has(Forget) && h.mayDestroy(n.site):
		h.counts[countSiteDestroyed]++
		h.destroySite(n.site)
	}
}

// mayDestroy reports whether two nodes would remain, and all have had time to start.
func (h *history) mayDestroy(site string) bool {
	return h.now.Sub(h.begin) > 5*time.Second && len(h.inSite(site)) > 0 && len(h.staying())-len(h.inSite(site)) >= 2
}

// alterScope gives all replicated tables that the node has a random scope.
func (n *node) alterScope() {
	if !n.isUp() || n.paused || n.stopping {
		return
	}
	o := kv.TableOptions{Scope: pick(n.w, []kv.Scope{kv.SiteScope, kv.ClusterScope})}
	for _, table := range append(tables(), seats, hits, claims, editTable) {
		if _, exists := n.driver.TableEpoch(table); !exists || isLocal(table) {
			continue
		}
		err := n.alter("give "+table+" the scope "+string(o.Scope), func(ctx context.Context, e *engine.Engine) error {
			_, err := e.AlterTable(ctx, table, o)
			return err
		}, kv.ErrNoTable, kv.ErrDiskFull)
		if err == nil {
			n.w.counts[countScopeChanged]++
		}
	}
}

// isPerSite reports whether a table's scope is the site, as far as the node knows.
func (n *node) isPerSite(table string) bool {
	return n.w.sites != nil && n.table(table).Options.Scope == kv.SiteScope
}

// isCounted reports whether a write's level takes a member into account.
func (n *node) isCounted(w *pendingWrite, m kv.Member) bool {
	return !w.isPerSite || m.Site == n.site
}

// checkRemote checks that the nodes which have a write that was acknowledged at kv.AckRemote are in two
// sites. A member that may have confirmed it and gone down since counts too.
func (n *node) checkRemote(w *pendingWrite, p *keyWrite) {
	isElsewhere := func(m *node) bool {
		mayHaveHadIt := !m.isUp() || m.isAlone || !slices.ContainsFunc(n.members(), func(l kv.Member) bool { return l.Incarnation == m.actor })
		return mayHaveHadIt && m != n || m.site != n.site && m.has(p.story.ID, p.made)
	}
	if w.level == kv.AckRemote && !slices.ContainsFunc(n.w.nodes, isElsewhere) {
		n.w.fail("%s acknowledged %v of %v at level remote, and no other site has it", n.name, p.made.Dot, p.story.ID)
	}
}
