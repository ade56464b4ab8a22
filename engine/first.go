package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// After a power cut nobody is ready, and everybody has a disc of another moment. Whoever begins would serve an old one, beside acknowledged writes that are on the
// discs of others. So the first to be ready takes what all have who remember something, one after the other, as it would from a ready member, and gives the known
// members the time to come that a lone node gives them.

// askAgain is the silence after which a member is asked once more: it may not have known this node yet when it was asked.
const askAgain = 500 * time.Millisecond

// gathering is how far a node is that would be the first to be ready.
type gathering struct {
	// done are those of whom it has everything, or no answer.
	done map[clock.Actor]struct{}
	// from is whom it asks now, and answered when that one last answered.
	from     clock.Actor
	answered time.Time
	// served is when somebody who is ready, or the network, was last there.
	served time.Time
}

// gatheredAll goes on with what this node lacks of those who remember something, and says whether it may begin.
func (b *boot) gatheredAll() bool {
	if b.standing().memory != sharedMemory {
		return true // nor does anybody else remember more
	}
	for _, p := range b.members.sorted {
		if !b.gathered(p) {
			return false
		}
	}
	began := b.started
	if b.gathering.served.After(began) {
		began = b.gathering.served
	}
	return b.now.Sub(began) >= b.cfg.ReadyWait || !b.missesMembers()
}

// gathered takes what a member has, and says whether there is nothing more to wait for.
func (b *boot) gathered(p *peer) bool {
	g := &b.gathering
	if _, done := g.done[p.actor]; done || p.standing().memory != sharedMemory {
		return true
	}
	if g.from != p.actor {
		g.from, g.answered = p.actor, b.now
	}
	if b.now.Sub(g.answered) >= askAgain {
		b.repair.forgetTransfers(func(t *transfer) bool { return t.peer == p.actor && b.now.Sub(t.asked) >= askAgain })
	}
	b.donor = p.actor
	hasAll := b.pulledAll()
	if !hasAll && b.now.Sub(g.answered) < b.cfg.ReadyWait {
		return false
	}
	if hasAll && b.closing.hasMissedNothing(p) {
		b.closing.retirePostponed(p.actor)
	}
	if g.done == nil {
		g.done = map[clock.Actor]struct{}{}
	}
	g.done[p.actor] = struct{}{}
	return true
}

// noteAnswer gives a member more time that sends what it is asked for.
func (b *boot) noteAnswer(from clock.Actor) {
	if from == b.gathering.from {
		b.gathering.answered = b.now
	}
}

// missesMembers says whether a member that the catalogue knows is not connected.
func (b *boot) missesMembers() bool {
	b.space.mu.RLock()
	defer b.space.mu.RUnlock()
	for name := range b.space.facts.Members {
		isIt := func(p *peer) bool { return p.hello.Name == name }
		if name != b.cfg.Name && !slices.ContainsFunc(b.members.sorted, isIt) {
			return true
		}
	}
	return false
}
