package engine

import (
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Whether a node may lack marks.
//
// An erasure waits only for the members that its node is connected to. One that was left out must store the creation
// times of its new keys, or the mark would remove them. But it may not know yet that it was left out: its process has
// just resumed after a pause, or its own failure timeout ends a little later.
//
// So leaving those times out needs a lease. The step renews that while it hears from all peers, and it ends before
// they can have given up on this node.

// doubtPeriod is the least time without a lease after a doubt. A node that resumes first gets outdated hellos.
const doubtPeriod = 5 * time.Second

// renewLease runs at each tick, before a pause of this node is excused.
func (er *eraser) renewLease() {
	peers, term := er.members.sorted, er.shared.cfg.SuspectAfter*3/4
	held, left := er.shared.store.markLease.Load(), term
	for _, p := range peers {
		left = min(left, term-er.now.Sub(p.heard))
	}
	wasPaused := er.now.Sub(er.lastTick) >= term
	missesThisNode := func(p *peer) bool { return p.hello.Ready && p.links.has(er.shared.cfg.Name, linkUnheard) }
	hasOtherCatalogue := func(p *peer) bool { return !er.members.retirement.hasSameCatalogue(p) }
	switch {
	case len(peers) == 0: // the view says whether any member is absent
		er.shared.store.markLease.Store(math.MaxUint64)
	case left <= 0, wasPaused, slices.ContainsFunc(peers, missesThisNode):
		er.doubtsUntil = er.now.Add(doubtPeriod)
		er.shared.store.markLease.Store(0)
	case er.now.Before(er.doubtsUntil):
	case held == 0 && slices.ContainsFunc(peers, hasOtherCatalogue):
	default:
		er.shared.store.markLease.CompareAndSwap(held, uint64(clock.TimestampOf(er.wall.Add(left))))
	}
}

// datesCreations reports whether new keys must store their creation time, because a member may have marks that this
// node lacks.
func (sh *sharedState) datesCreations(t *table, now clock.Timestamp) bool {
	v := sh.published.Load()
	hasReturned := func(p peerView) bool { return p.ready && !p.hasSharedCatalogue.Load() }
	hasLeaseEnded := len(v.peers) > 0 && uint64(now) >= sh.store.markLease.Load()
	wasApart := hasLeaseEnded || slices.ContainsFunc(v.peers, hasReturned)
	mayLackMarks := wasApart || v.hasForgotten || v.hasAbsentMembers()
	return mayLackMarks && t.isReplicated()
}
