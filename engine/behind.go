package engine

import (
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// A member that was away may have values of incarnations that are over, which all others have replaced. It takes everything anew from one that has removed these
// incarnations, and then removes them too. One that has missed the same is no help: if the others are gone for good, its values may be the last ones. So every
// hello tells how far its sender is behind, and whoever is repaired from a member removes no more than that one has.

// lagDigest is the name under which a hello tells it, as a table that nobody can create (see releaseDigest).
const lagDigest = "/behind"

// lag is how far a node is behind: the number of incarnations that are over and that it could not remove yet, and which they are. Of two nodes the one with more takes
// everything from the other, and has fewer afterwards.
type lag struct{ missed, which uint64 }

func (l lag) compare(other lag) int {
	return cmp.Or(cmp.Compare(l.missed, other.missed), cmp.Compare(l.which, other.which))
}

// lag is how far this node is behind.
func (rt *retirement) lag() lag {
	if len(rt.deferred) == 0 {
		return lag{}
	}
	which := xxh3.New()
	for _, a := range rt.deferred {
		id := a.Bytes()
		_, _ = which.Write(id[:]) // it never fails
	}
	return lag{missed: uint64(len(rt.deferred)), which: which.Sum64()}
}

// withLag adds to the digests of a hello how far its sender is behind.
func (b *boot) withLag(digests []tableDigest) []tableDigest {
	if l := b.retirement.lag(); l.missed > 0 && b.cfg.Release >= releaseThree {
		return append(digests, tableDigest{Table: lagDigest, Epoch: l.missed, Clocks: l.which})
	}
	return digests
}

// lag is how far the sender of a hello is behind.
func (h helloFrame) lag() lag {
	for _, d := range h.Tables {
		if d.Table == lagDigest {
			return lag{missed: d.Epoch, which: d.Clocks}
		}
	}
	return lag{}
}

// anyPeerLagsLess says whether a connected member knows what this node has missed.
func (b *boot) anyPeerLagsLess() bool {
	ours := b.retirement.lag()
	return slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return b.mayDonate(p) && p.hello.lag().compare(ours) < 0 })
}

// hasMissedNothing says whether a member, ready or not, has removed every incarnation that is known here to be over: one hello has told that it has the same records,
// and is not behind.
func (rt *retirement) hasMissedNothing(p *peer) bool {
	rt.store.mu.RLock()
	isAllRecorded := len(rt.store.facts.Told) == 0
	rt.store.mu.RUnlock()
	return isAllRecorded && rt.hasSameCatalogue(p) && p.hello.release() >= releaseThree && p.hello.lag().missed == 0
}

// namedBy are the incarnations that a member has not removed, as far as its clocks have told.
func (rt *retirement) namedBy(member clock.Actor) map[clock.Actor]struct{} {
	named := map[clock.Actor]struct{}{}
	for _, p := range rt.everyPartition() {
		p.view(func(r *replica.Replica) {
			for _, a := range r.Named(member) {
				named[a] = struct{}{}
			}
		})
	}
	return named
}
