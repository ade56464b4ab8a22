package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// CarriedState is what one incarnation hands to the next in the same process: its replicas, the journal, and what it knows of restarts.
type CarriedState struct {
	space   *space
	journal *journal
	cluster string
	actor   clock.Actor
	former  []clock.Actor
	seen    map[string]time.Time
	gone    map[clock.Actor]time.Time
	fenced  map[clock.Actor]struct{}
	retired map[clock.Actor]struct{}
	// before is how far the incarnation was, without its neighbours, which would keep it in memory.
	before boot
	// routes are where those took routes with whom it was connected.
	routes []string
}

// Cluster is the name of the cluster whose data these are. A nil Legacy is of none.
func (l *CarriedState) Cluster() string {
	if l == nil {
		return ""
	}
	return l.cluster
}

// Routes lists where the other members take routes, sorted. A nil Legacy knows of none.
func (l *CarriedState) Routes() []string {
	if l == nil {
		return nil
	}
	l.space.mu.RLock()
	defer l.space.mu.RUnlock()
	out := slices.Clone(l.routes)
	for _, m := range l.space.facts.Members {
		if m.Actor != l.actor && m.Route != "" {
			out = append(out, m.Route)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// boot is how far the next incarnation begins.
func (l *CarriedState) boot() boot {
	b := l.before
	b.kept, b.pulled, b.age = true, newBoot().pulled, l.space.followed()
	return b
}

// handOver returns the state for the next incarnation. The core must not be stepped any more.
func (c *Core) handOver() *CarriedState {
	var routes []string
	for _, p := range c.members.sorted {
		if p.hello.Route != "" {
			routes = append(routes, p.hello.Route)
		}
	}
	return &CarriedState{
		before: boot{met: len(c.members.sorted) > 0, loner: c.boot.loner, keys: c.boot.keys, luggage: c.boot.luggage, volumes: c.boot.volumes, vain: c.boot.vain, unlisted: c.boot.unlisted}, routes: routes,
		cluster: c.cfg.Cluster, space: c.space, journal: c.journal, actor: c.cfg.Actor, former: c.members.former, seen: c.cases.seen,
		gone: c.closing.gone, fenced: c.closing.fenced, retired: c.closing.retired,
	}
}
