package strong

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

// group is the node's replica of a shard, and the calls that wait for it.
type group struct {
	id      shard.ID
	host    *shard.Host
	replica *shard.Replica // nil until it is founded, or a snapshot arrives
	writes  writes
	reads   reads
	watches watches
	// hasPaused says that the last step has left its calls to this one.
	hasPaused bool
}

func (g *group) status() shard.Status {
	if g.replica == nil {
		return shard.Status{}
	}
	return g.replica.Status()
}

func (g *group) isServing() bool { return g.replica != nil && g.replica.IsServing() }

// version is 0 without a state to trust.
func (g *group) version() shard.Version {
	if !g.isServing() {
		return 0
	}
	return g.replica.Status().Version
}

// localReply returns what a local read would get. It has no view if that would be an error.
func (g *group) localReply() Reply {
	if !g.isServing() || g.host.Disc.Err() != nil {
		return Reply{}
	}
	return g.reads.viewOf(g.replica, g.host.Now.Mono)
}

func (g *group) tick(isActive bool) {
	g.watches.tick(g.host.Now.Mono)
	switch {
	case g.replica == nil:
	case isActive:
		g.replica.Tick()
		g.reads.refresh(g.host.Now.Mono)
	default:
		g.replica.Resign()
	}
}

func (g *group) advance(isActive bool) {
	r, now := g.replica, g.host.Now.Mono
	if r == nil {
		g.reads.refuseLocal(ErrNoReplica)
		return
	}
	r.Advance()
	replies := len(g.reads.admission.replies)
	s, ok := g.collect()
	// Those who are answered often ask again at once. Then they share a round with those who wait.
	if g.hasPaused = !g.hasPaused && len(g.reads.admission.replies) > replies && g.needsRound(); g.hasPaused {
		g.host.WakeAt(now)
		return
	}
	hasAsked := false
	if ok && isActive && r.IsServing() && s.Reign.Leader != 0 {
		g.writes.send(r, &s, now)
		hasAsked = g.reads.maybeStartRound(r, s.Reign, now)
	}
	if r.Dispatch(); hasAsked { // a lone voter answers at once
		g.collect()
	}
}

func (g *group) needsRound() bool {
	return len(g.writes.pending) > 0 || slices.ContainsFunc(g.reads.pending, (*read).lacksIndex)
}

// collect replies to the calls that the replica has got far enough for, unless it has failed.
func (g *group) collect() (shard.Status, bool) {
	r, s := g.replica, g.replica.Status()
	if err := cmp.Or(s.Err, g.host.Disc.Err()); err != nil {
		g.abandon(allWaiters, err)
		return s, false
	}
	if r.IsServing() {
		g.writes.collect(r, s.Applied)
	}
	g.reads.serve(r, &s, g.host.Now.Mono)
	g.reads.refuseLocal(kv.ErrNotReady)
	g.watches.serve(g)
	return s, true
}

func (g *group) abandon(which func(waiter) bool, cause error) {
	switch {
	case cause != nil:
	case g.replica == nil:
		cause = ErrNoReplica
	case !g.replica.IsServing():
		cause = kv.ErrNotReady
	default:
		cause = kv.ErrNoQuorum
	}
	g.writes.abandon(which, cause)
	g.reads.abandon(which, cause)
	g.watches.abandon(which, cause)
}
