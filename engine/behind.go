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

// behindDigest is the name under which a hello tells it, as a table that nobody can create (see releaseDigest).
const behindDigest = "/behind"

// lag is how far a node is behind: the number of incarnations that are over and that it could not remove yet, and which they are. Of two nodes the one with more takes
// everything from the other, and has fewer afterwards.
type lag struct{ missed, which uint64 }

func (l lag) compare(other lag) int {
	return cmp.Or(cmp.Compare(l.missed, other.missed), cmp.Compare(l.which, other.which))
}

// lag is how far this node is behind.
func (c *closing) lag() lag {
	if len(c.postponed) == 0 {
		return lag{}
	}
	which := xxh3.New()
	for _, a := range c.postponed {
		id := a.Bytes()
		_, _ = which.Write(id[:]) // it never fails
	}
	return lag{missed: uint64(len(c.postponed)), which: which.Sum64()}
}

// withLag adds to the digests of a hello how far its sender is behind.
func (b *boot) withLag(digests []tableDigest) []tableDigest {
	if l := b.closing.lag(); l.missed > 0 && b.cfg.Release >= releaseThree {
		return append(digests, tableDigest{Table: behindDigest, Epoch: l.missed, Clocks: l.which})
	}
	return digests
}

// lag is how far the sender of a hello is behind.
func (h helloFrame) lag() lag {
	for _, d := range h.Tables {
		if d.Table == behindDigest {
			return lag{missed: d.Epoch, which: d.Clocks}
		}
	}
	return lag{}
}

// anyAhead says whether a connected member knows what this node has missed.
func (b *boot) anyAhead() bool {
	ours := b.closing.lag()
	return slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return b.mayGive(p) && p.hello.lag().compare(ours) < 0 })
}

// hasMissedNothing says whether a member, ready or not, has removed every incarnation that is known here to be over: one hello has told that it has the same records,
// and is not behind.
func (c *closing) hasMissedNothing(p *peer) bool {
	c.space.mu.RLock()
	isAllRecorded := len(c.space.facts.Told) == 0
	c.space.mu.RUnlock()
	return isAllRecorded && c.hasSameCatalogue(p) && p.hello.release() >= releaseThree && p.hello.lag().missed == 0
}

// namedBy are the incarnations that a member has not removed, as far as its clocks have told.
func (c *closing) namedBy(member clock.Actor) map[clock.Actor]struct{} {
	named := map[clock.Actor]struct{}{}
	for _, p := range c.everyPartition() {
		p.look(func(r *replica.Replica) {
			for _, a := range r.Named(member) {
				named[a] = struct{}{}
			}
		})
	}
	return named
}
