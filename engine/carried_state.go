package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// CarriedState is what one incarnation hands to the next in the same process: its replicas, the journal, and what it knows of restarts.
type CarriedState struct {
	store     *store
	journal   *journal
	cluster   string
	actor     clock.Actor
	former    []clock.Actor
	seen      map[string]time.Time
	deadSince map[clock.Actor]time.Time
	fenced    map[clock.Actor]struct{}
	retired   map[clock.Actor]struct{}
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
	l.store.mu.RLock()
	defer l.store.mu.RUnlock()
	out := slices.Clone(l.routes)
	for _, m := range l.store.facts.Members {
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
	b.hasReplicas, b.pulled, b.retirementsKnownUntil = true, newBoot().pulled, l.store.retirementsAppliedUntil()
	return b
}

// carryOver returns the state for the next incarnation. The core must not be stepped any more.
func (c *Core) carryOver() *CarriedState {
	var routes []string
	for _, p := range c.members.sorted {
		if p.hello.Route != "" {
			routes = append(routes, p.hello.Route)
		}
	}
	return &CarriedState{
		before: boot{hadPeers: len(c.members.sorted) > 0, standalone: c.boot.standalone, keys: c.boot.keys, toReplay: c.boot.toReplay, volumes: c.boot.volumes, futileRestarts: c.boot.futileRestarts, journalIncomplete: c.boot.journalIncomplete}, routes: routes,
		cluster: c.cfg.Cluster, store: c.store, journal: c.journal, actor: c.cfg.Actor, former: c.members.former, seen: c.conflicts.quarantineSeen,
		deadSince: c.retirement.deadSince, fenced: c.retirement.fenced, retired: c.retirement.retired,
	}
}
