package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// The lag of other sites.
//
// A site's lag is the age of the oldest write at this node that no member of that site is known to have.
// Writes do not record it, and the dot log is too short for a long network split. Instead, with every
// heartbeat the node compares the clock of each changed partition with the watermarks of the site's
// members. If none of them covers it, the node keeps that clock and the time. Once it is covered, the
// time of the next change takes its place. So a partition costs one clock, however long the split.
//
// What a site has of other members' writes is learned only by repair rounds, so under load the result may
// be too large by two of those. The times are not stored. A node that starts while a site is down counts
// from when that site was last heard.

// siteLags tracks the lag of each other site.
type siteLags struct {
	*env

	bySite map[string]map[catalogue.PartitionID]*partitionLag
	// round counts the updates, to find the entries of partitions that no longer exist.
	round uint64
}

// partitionLag is what one site lacks of one partition.
type partitionLag struct {
	round uint64
	// hash is that of the partition's clock at the last update.
	hash uint64
	// target is a clock that the site does not cover, and since is the time of its oldest missing write.
	// since is zero if the site has everything. next is the time of the first change after target, if any.
	target      clock.Clock
	since, next time.Time
}

// update compares the partitions with what the other sites have, and publishes the result.
func (l *siteLags) update() {
	v := l.shared.published.Load()
	sites := v.actorsOfOtherSites()
	if !v.ready || len(sites)+len(l.bySite) == 0 {
		return
	}
	l.round++
	maps.DeleteFunc(l.bySite, func(site string, _ map[catalogue.PartitionID]*partitionLag) bool { return sites[site] == nil })
	parts, oldest := l.shared.everyPartition()[1:], map[string]time.Time{} // without the catalogue
	for site, members := range sites {
		changedAt := l.now
		if l.bySite[site] == nil {
			l.bySite[site] = map[catalogue.PartitionID]*partitionLag{}
			changedAt = l.now.Add(-v.absenceOf(site, l.wall))
		}
		oldest[site] = l.updateSite(l.bySite[site], parts, members, changedAt)
	}
	l.shared.laggingSince.Store(&oldest)
}

// updateSite is update for one site. It returns the time of the oldest write that the site lacks, or zero.
func (l *siteLags) updateSite(lags map[catalogue.PartitionID]*partitionLag, parts []*partition, members []clock.Actor, changedAt time.Time) (oldest time.Time) {
	for _, p := range parts {
		g := lags[p.id]
		if g == nil {
			g = &partitionLag{}
			lags[p.id] = g
		}
		g.round = l.round
		p.update(func(r *replica.Replica) { g.update(r, members, changedAt) }) // the replica caches its hash
		if !g.since.IsZero() && (oldest.IsZero() || g.since.Before(oldest)) {
			oldest = g.since
		}
	}
	if len(lags) > len(parts) {
		maps.DeleteFunc(lags, func(_ catalogue.PartitionID, g *partitionLag) bool { return g.round != l.round })
	}
	return oldest
}

// update compares one replica with the watermarks of a site's members. If it has changed, that was at changedAt.
func (g *partitionLag) update(r *replica.Replica, members []clock.Actor, changedAt time.Time) {
	hasChanged := g.hash != r.ClockHash()
	if g.hash = r.ClockHash(); !hasChanged && g.since.IsZero() {
		return
	}
	current := r.Clock()
	for _, a := range members {
		current.Drop(a) // they have their own writes, whatever their watermarks say
	}
	isCovered := func(c clock.Clock) bool {
		return slices.ContainsFunc(members, func(a clock.Actor) bool { return r.Covers(a, c) })
	}
	switch {
	case isCovered(current):
		g.target, g.since, g.next = clock.Clock{}, time.Time{}, time.Time{}
	case g.since.IsZero() || isCovered(g.target):
		g.target, g.since, g.next = current, orDefault(g.next, changedAt), time.Time{}
	case !current.Covers(g.target): // one of its actors has been retired, or has turned out to be in that site
		g.target, g.next = current, time.Time{}
	case hasChanged:
		g.next = orDefault(g.next, changedAt)
	}
}

// isLagging reports whether some site is not known to have all of a partition.
func (l *siteLags) isLagging(p *partition) bool {
	for _, lags := range l.bySite {
		if g := lags[p.id]; g != nil && !g.since.IsZero() {
			return true
		}
	}
	return false
}

// actorsOfOtherSites returns the incarnations of the known and the connected members of each other site.
func (v *clusterView) actorsOfOtherSites() (sites map[string][]clock.Actor) {
	add := func(site string, a clock.Actor) {
		if site == v.site || slices.Contains(sites[site], a) {
			return
		}
		if sites == nil {
			sites = map[string][]clock.Actor{}
		}
		sites[site] = append(sites[site], a)
	}
	for _, p := range v.peers {
		add(p.site, p.actor)
	}
	for _, m := range v.known {
		add(v.siteOf(m.Name), m.Actor)
	}
	return sites
}

// absenceOf returns for how long no member of a site has been heard, as far as that is known.
func (v *clusterView) absenceOf(site string, wall time.Time) time.Duration {
	var last time.Time
	for _, m := range v.known {
		if at := v.lastHeard[m.Name]; v.siteOf(m.Name) == site && at.After(last) {
			last = at
		}
	}
	if last.IsZero() || slices.ContainsFunc(v.peers, func(p peerView) bool { return p.site == site }) {
		return 0
	}
	return max(wall.Sub(last), 0)
}

// lagOf returns the lag of a site. Safe for concurrent use.
func (sh *sharedState) lagOf(site string) time.Duration {
	if all := sh.laggingSince.Load(); all != nil && !(*all)[site].IsZero() {
		return max(sh.cfg.Now().Sub((*all)[site]), 0)
	}
	return 0
}

// leastLag returns the least lag of the other sites, or 0 if there are none. Safe for concurrent use.
func (sh *sharedState) leastLag() time.Duration {
	all := sh.laggingSince.Load()
	if all == nil || len(*all) == 0 {
		return 0
	}
	var lags []time.Duration
	for site := range *all {
		lags = append(lags, sh.lagOf(site))
	}
	return slices.Min(lags)
}
