package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// CarriedState is what an incarnation passes to its successor: its replicas, the conflict journal,
// and what it knows of restarts and retirements. Close returns it for a restart within the process,
// and Reopen reads it from disk.
type CarriedState struct {
	store     *store
	journal   *journal
	process   *processState
	cluster   string
	actor     clock.Actor
	former    []clock.Actor
	seen      map[string]time.Time
	deadSince map[clock.Actor]time.Time
	fenced    map[clock.Actor]struct{}
	retired   map[clock.Actor]struct{}
	// before is the startup state to continue from.
	before carriedBoot
	// routes holds the route addresses of the peers that were connected.
	routes []string
}

// carriedBoot has the fields of boot that outlast an incarnation.
type carriedBoot struct {
	hadPeers, standalone, needsFirstSync, journalIncomplete bool

	keys           uint64
	toReplay       []*replaySet
	volumes        volumes
	futileRestarts int
}

// processState is the part of the step's state that all incarnations of a process have in common.
type processState struct {
	clusterClock clusterClock
	// runTime is the total time that the incarnations have run. runTimeAtResume is its value when the node
	// last resumed after a long pause, and lastRunning is when the node last ran; see noteRunning.
	runTime, runTimeAtResume time.Duration
	lastRunning              time.Time
	// reportedLevel is the level that the last event announced.
	reportedLevel kv.Release
	// aging is the newest time in the retirement records at the start of this round, and aged that of the round
	// before; see retire_abbreviation.go.
	aging, aged uint64
}

func newProcessState(s *store) *processState {
	return &processState{clusterClock: clusterClock{heard: map[string]peerClock{}, last: &s.clusterTime}}
}

// Cluster returns the name of the cluster that the data belongs to, or "" if s is nil.
func (s *CarriedState) Cluster() string {
	if s == nil {
		return ""
	}
	return s.cluster
}

// Routes returns the route addresses of the other members, sorted. It returns nil if s is nil.
func (s *CarriedState) Routes() []string {
	if s == nil {
		return nil
	}
	out := slices.Clone(s.routes)
	for _, m := range s.store.members() {
		if m.Actor != s.actor && m.Route != "" {
			out = append(out, m.Route)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// resumedBoot returns the startup state of the incarnation that gets s.
func resumedBoot(s *CarriedState) boot {
	b := s.before
	return boot{
		hadPeers: b.hadPeers, standalone: b.standalone, journalIncomplete: b.journalIncomplete,
		keys: b.keys, toReplay: b.toReplay, volumes: b.volumes, futileRestarts: b.futileRestarts,
		hasReplicas: true, pulled: newBoot().pulled, retirementsKnownUntil: s.store.retirementsAppliedUntil(),
		needsFirstSync: b.needsFirstSync || s.store.catalogue.isBlank(), // a node record may lack the field
	}
}

// carryOver returns the state for the next incarnation. The Core must not be stepped afterwards.
func (c *Core) carryOver() *CarriedState {
	var routes []string
	for _, p := range c.members.sorted {
		if p.hello.Route != "" {
			routes = append(routes, p.hello.Route)
		}
	}
	return &CarriedState{
		before: carriedBoot{
			hadPeers: len(c.members.sorted) > 0, standalone: c.boot.standalone, keys: c.boot.keys, needsFirstSync: c.boot.needsFirstSync,
			toReplay: c.boot.toReplay, volumes: c.boot.volumes,
			futileRestarts: c.boot.futileRestarts, journalIncomplete: c.boot.journalIncomplete,
		},
		routes:  routes,
		cluster: c.shared.cfg.Cluster, store: c.shared.store, process: c.process, journal: c.shared.journal,
		actor: c.shared.cfg.Actor, former: c.members.former, seen: c.conflicts.quarantineSeen,
		deadSince: c.retirement.deadSince, fenced: c.retirement.fenced, retired: c.retirement.retired,
	}
}
