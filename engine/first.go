package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// After a power cut nobody is ready, and everybody has a disc of another moment. Whoever begins would serve an old one, beside acknowledged writes that are on the
// discs of others. So the first to be ready takes what all have who remember something, one after the other, as it would from a ready member, and gives the known
// members the time to come that a lone node gives them.

// coldStartRetry is the silence after which a member is asked once more: it may not have known this node yet when it was asked.
const coldStartRetry = 500 * time.Millisecond

// coldStart is how far a node is that would be the first to be ready.
type coldStart struct {
	// done are those of whom it has everything, or no answer.
	done map[clock.Actor]struct{}
	// from is whom it asks now, and answered when that one last answered.
	from     clock.Actor
	answered time.Time
	// lastReadyPeer is when somebody who is ready, or the network, was last there.
	lastReadyPeer time.Time
}

// mergedAllPeers goes on with what this node lacks of those who remember something, and says whether it may begin.
func (b *boot) mergedAllPeers() bool {
	if b.joinRank().state != clusterState {
		return true // nor does anybody else remember more
	}
	for _, p := range b.members.sorted {
		if !b.mergedPeer(p) {
			return false
		}
	}
	began := b.started
	if b.coldStart.lastReadyPeer.After(began) {
		began = b.coldStart.lastReadyPeer
	}
	return b.now.Sub(began) >= b.cfg.ReadyWait || !b.hasAbsentMembers()
}

// mergedPeer takes what a member has, and says whether there is nothing more to wait for.
func (b *boot) mergedPeer(p *peer) bool {
	g := &b.coldStart
	if _, done := g.done[p.actor]; done || p.joinRank().state != clusterState {
		return true
	}
	if g.from != p.actor {
		g.from, g.answered = p.actor, b.now
	}
	if b.now.Sub(g.answered) >= coldStartRetry {
		b.repair.forgetTransfers(func(t *transfer) bool { return t.peer == p.actor && b.now.Sub(t.asked) >= coldStartRetry })
	}
	b.donor = p.actor
	hasAll := b.pulledAll()
	if !hasAll && b.now.Sub(g.answered) < b.cfg.ReadyWait {
		return false
	}
	if hasAll && b.retirement.hasMissedNothing(p) {
		b.retirement.retireDeferred(p.actor)
	}
	if g.done == nil {
		g.done = map[clock.Actor]struct{}{}
	}
	g.done[p.actor] = struct{}{}
	return true
}

// noteAnswer gives a member more time that sends what it is asked for.
func (b *boot) noteAnswer(from clock.Actor) {
	if from == b.coldStart.from {
		b.coldStart.answered = b.now
	}
}

// hasAbsentMembers says whether a member that the catalogue knows is not connected.
func (b *boot) hasAbsentMembers() bool {
	b.store.mu.RLock()
	defer b.store.mu.RUnlock()
	for name := range b.store.facts.Members {
		isIt := func(p *peer) bool { return p.hello.Name == name }
		if name != b.cfg.Name && !slices.ContainsFunc(b.members.sorted, isIt) {
			return true
		}
	}
	return false
}
