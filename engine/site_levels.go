package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Acknowledgement levels and sites.
//
// In a table whose scope is the site, the usual rules for the levels apply to a view that has only the
// writer's site. The level kv.AckRemote is a quorum in the table's scope, and also requires that the members
// which have the write are in two sites. For a table on disk, only those with a disk count for that too.
// The write then survives the loss of any one site, even if its home node is not where its client is.

// reachableBySite is reachable for a table whose scope is the site, or for kv.AckRemote.
func (sh *sharedState) reachableBySite(v *clusterView, t *table, level kv.AckLevel) error {
	if level == kv.AckRemote {
		if err := cmp.Or(checkRemoteLevel(t, level), v.reachesTwoSites(t)); err != nil {
			return err
		}
		level = kv.AckQuorum
	}
	counted := v.within(t.isPerSite())
	err := counted.reachable(t, level)
	if err != nil && counted != v {
		return fmt.Errorf("%w (the table has scope site, so only the members of site %s count)", err, cmp.Or(v.site, kv.DefaultSite))
	}
	return err
}

// checkRemoteLevel refuses kv.AckRemote if the table is local.
func checkRemoteLevel(t *table, level kv.AckLevel) error {
	if level != kv.AckRemote || t.isReplicated() {
		return nil
	}
	return kinds.Local.CheckExcluded(kv.TableOptions{Ack: level})
}

// reachesTwoSites returns an error unless the connected members that count for the table are in two sites.
func (v *clusterView) reachesTwoSites(t *table) error {
	onDisk := t.options.Storage == kv.OnDisk
	counts := func(m catalogue.Member) bool {
		return slices.ContainsFunc(v.peers, func(p peerView) bool { return p.actor == m.Actor && p.awaited && (p.disk || !onDisk) })
	}
	switch {
	case v.spansSites(v.hasDisk || !onDisk, counts):
		return nil
	case onDisk:
		return fmt.Errorf("%w: table %q is on disk, so ack level remote needs connected members with a working disk in two sites: "+
			"see 'kvnode cluster sites', or use --ack quorum", kv.ErrNoQuorum, t.name)
	}
	return fmt.Errorf("%w: ack level remote needs a member of another site, and none is connected: see 'kvnode cluster sites', or use --ack quorum", kv.ErrNoQuorum)
}

// isInTwoSites reports whether the connected members that count for a waiter, and have its dots, are in
// two sites.
func (tr *ackTracker) isInTwoSites(w *waiter) bool {
	countsSelf := (!w.onDisk || tr.shared.store.hasDisk()) && tr.weight(tr.shared.cfg.Actor, w) > 0
	return tr.shared.published.Load().spansSites(countsSelf, func(m catalogue.Member) bool {
		p := tr.members.peers[m.Actor]
		return p != nil && (!w.onDisk || p.hello.HasDisk) && tr.knows(m.Actor, w) && tr.weight(m.Actor, w) > 0
	})
}

// spansSites reports whether the known members that count are in more than one site. countsSelf decides
// for this node.
func (v *clusterView) spansSites(countsSelf bool, counts func(catalogue.Member) bool) bool {
	first, hasFirst := v.site, countsSelf
	for _, m := range v.known {
		switch site := v.siteOf(m.Name); {
		case m.Name == v.self, hasFirst && site == first, !counts(m):
		case hasFirst:
			return true
		default:
			first, hasFirst = site, true
		}
	}
	return false
}
