package torture

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// MaxSites is the largest value of [Options.Sites].
const MaxSites = 5

// siteNames returns the names of the first n sites.
func siteNames(n int) []string { return []string{"eu", "us", "ap", "sa", "af"}[:n] }

// firstSites returns the site in which each node starts.
func firstSites(o Options) []string {
	sites := make([]string, o.Nodes)
	for i := range sites {
		sites[i] = siteNames(o.Sites)[i%o.Sites]
	}
	return sites
}

// checkSites returns an error if the options about sites do not fit the others.
func (o Options) checkSites() error {
	switch {
	case o.Sites == 0 && slices.ContainsFunc(o.Faults, isSiteFault):
		return fmt.Errorf("%w: the faults %s need sites", ErrOptions, names(SiteFaults(false)))
	case o.Sites == 0:
		return nil
	case o.Sites < 2 || o.Sites > min(MaxSites, o.Nodes):
		return fmt.Errorf("%w: use 2 to %d sites, and a node for each", ErrOptions, MaxSites)
	case o.Content || o.Replicas > 0:
		return fmt.Errorf("%w: sites are tested without replicas and without a content table", ErrOptions)
	default:
		return nil
	}
}

// forgetDelay replaces the day after which members may be forgotten. Nodes with disks never are. The
// others may be forgotten by the majority of their own site, so the delay outlasts every fault within a site.
func forgetDelay(o Options) time.Duration {
	if o.OnDisc {
		return 2 * time.Second
	}
	return 20 * time.Second
}

// link describes the connections between nodes of different sites.
type link struct {
	roundTrip, jitter time.Duration
	bytesPerSecond    int
}

func usualLink() link { return link{80 * time.Millisecond, 10 * time.Millisecond, 4 << 20} }

func (l link) String() string {
	return fmt.Sprintf("%s, jitter %s, %d kB/s", l.roundTrip, l.jitter.Round(time.Millisecond), l.bytesPerSecond>>10)
}

// spreadOverSites gives the nodes their sites, before they first start.
func (c *cluster) spreadOverSites(ctx context.Context, o Options) {
	c.flags = append(c.flags, "--test-forget-delay", forgetDelay(o).String())
	for i, site := range firstSites(o) {
		c.nodes[i].site = site
		if !o.Consistent {
			c.nodes[i].resp = c.freeAddr(ctx)
		}
	}
	c.changeLink(usualLink())
}

// changeLink changes the link between the sites.
func (c *cluster) changeLink(l link) {
	c.linkMu.Lock()
	defer c.linkMu.Unlock()
	c.link = l
	c.applyLinkLocked()
}

// moveNode puts a node into a site, in which it will start next time.
func (c *cluster) moveNode(n *node, site string) {
	n.mu.Lock()
	n.site = site
	n.mu.Unlock()
	c.linkMu.Lock()
	defer c.linkMu.Unlock()
	c.applyLinkLocked()
}

func (c *cluster) applyLinkLocked() {
	for i, a := range c.nodes {
		for _, b := range c.nodes[:i] {
			var l link
			if a.siteName() != b.siteName() {
				l = c.link
			}
			c.links.Delay(l.roundTrip, l.jitter, []string{a.name}, []string{b.name})
			c.links.LimitBetween(l.bytesPerSecond, []string{a.name}, []string{b.name})
		}
	}
}

// sites returns the site of each node.
func (c *cluster) sites() []string {
	sites := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		sites[i] = n.siteName()
	}
	return sites
}

// siteName returns the node's site, which is empty in a run without sites.
func (n *node) siteName() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.site
}

// memberName returns the name by which the cluster knows the node.
func (n *node) memberName() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.replacements == 0 {
		return n.name
	}
	return n.name + "-" + strconv.Itoa(n.replacements)
}

// scopeOf returns the scope that an eventual table has between faults. It is empty in a run without sites.
func (o Options) scopeOf(table string) kv.Scope {
	switch {
	case o.Sites == 0:
		return ""
	case table == latestTable || table == clusterCounters:
		return kv.ClusterScope
	default:
		return kv.SiteScope
	}
}

// levels returns the levels at which clients write. The empty one is that of the table.
func (o Options) levels() []kv.AckLevel {
	levels := []kv.AckLevel{"", kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll}
	if o.Sites > 0 {
		levels = append(levels, kv.AckRemote, kv.AckRemote)
	}
	return levels
}
