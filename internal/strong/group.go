package strong

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// group pairs the local replica of a shard with the calls that are waiting on it.
type group struct {
	id      shard.ID
	host    *shard.Host
	replica *shard.Replica // nil until the group is bootstrapped or a snapshot arrives
	writes  writes
	reads   reads
	watches watches
	// hasPaused says that the previous step put off its proposals and read round until this one.
	hasPaused bool

	// The remaining fields are used only for sharded tables. isIdle says that the group has had no input
	// since it was last advanced, and waits for nothing.
	isIdle  bool
	relayed []relayed
	// summary is the replica's part of the inventory, as of the version summarized.
	summary    []byte
	summarized shard.Version
}

// hasLeader reports whether the local replica can serve linearizable reads and writes.
func (g *group) hasLeader() bool { return g.isServing() && g.replica.Status().Reign.Leader != 0 }

// isUnused reports whether the group can be forgotten. One that has numbered a request cannot: if
// the numbers started again, a new request would get the answer to an old one.
func (g *group) isUnused() bool {
	return g.replica == nil && g.writes.lastNumber == 0 && len(g.writes.pending)+len(g.reads.pending) == 0
}

// refuseLocal fails the plain local reads, unless another node's replica may serve them.
func (g *group) refuseLocal(cause error) {
	if isKnown(g.id) {
		g.reads.refuseLocal(cause)
	}
}

func (g *group) status() shard.Status {
	if g.replica == nil {
		return shard.Status{}
	}
	return g.replica.Status()
}

func (g *group) isServing() bool { return g.replica != nil && g.replica.IsServing() }

// version returns the replica's version, or 0 if it is not serving.
func (g *group) version() shard.Version {
	if !g.isServing() {
		return 0
	}
	return g.replica.Status().Version
}

// localReply returns the reply to a local read. It has no view if that read would fail.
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

// advance lets the replica process its inputs, answers the calls that are complete, and then sends
// new proposals and read requests.
func (g *group) advance(isActive bool) {
	r, now := g.replica, g.host.Now.Mono
	if r == nil {
		g.refuseLocal(ErrNoReplica)
		return
	}
	r.Advance()
	replies := len(g.reads.admission.replies)
	s, ok := g.collect()
	// Clients that have just been answered often call again at once. Pausing for one step lets
	// those calls share a round with the ones already waiting.
	if g.hasPaused = !g.hasPaused && len(g.reads.admission.replies) > replies && g.needsRound(); g.hasPaused {
		g.host.WakeAt(now)
		return
	}
	hasAsked := false
	if ok && isActive && r.IsServing() && s.Reign.Leader != 0 {
		g.writes.send(r, &s, now)
		hasAsked = g.reads.maybeStartRound(r, s.Reign, now)
	}
	if r.Dispatch(); hasAsked { // a single voter confirms reads immediately
		g.collect()
	}
}

func (g *group) needsRound() bool {
	return len(g.writes.pending) > 0 || slices.ContainsFunc(g.reads.pending, (*read).lacksIndex)
}

// collect answers the calls that the replica can now satisfy. If the replica or the disk has
// failed, it fails all calls and returns false.
func (g *group) collect() (shard.Status, bool) {
	r, s := g.replica, g.replica.Status()
	if s.Err != nil && !isKnown(g.id) {
		return s, false // the other copies serve the calls
	}
	if err := cmp.Or(s.Err, g.host.Disc.Err()); err != nil {
		g.abandon(allWaiters, err)
		return s, false
	}
	if r.IsServing() {
		g.writes.collect(r, appliedPosition(s))
	}
	g.reads.serve(r, &s, g.host.Disc, g.host.Now.Mono)
	g.refuseLocal(kv.ErrNotReady)
	g.watches.serve(g)
	return s, true
}

func (g *group) abandon(which func(waiter) bool, cause error) {
	switch {
	case cause != nil:
	case !isKnown(g.id):
		cause = kv.ErrNoQuorum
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
