package strong

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

// Recovery asks a node to go on alone with its replicas, as a new generation of the groups. What only
// the other members had is gone, and these stop when they hear of it.
type Recovery struct {
	// From is the generation that has lost its majority. The call is refused in any other.
	From shard.Generation
}

// StalePeer is a disc that seems to have missed a recovery. It is greeted, and so hears of it.
type StalePeer struct{ shard.Address }

func (s StalePeer) applyTo(c *Core) { c.outbox.add(s.Address, LaneQuick, c.greeting()) }

// Sight tells the core of such a disc.
func (n *Node) Sight(ctx context.Context, a shard.Address) { n.enqueue(StalePeer{a}, ctx.Done()) }

// GenerationStatus is whether a node's replicas still count.
type GenerationStatus uint8

// The standings. Their numbers are on disc.
const (
	// Current replicas are of the latest generation that the node has heard of.
	Current GenerationStatus = iota
	// Obsolete ones are of an earlier generation, and have nothing that the later one has not taken over.
	Obsolete
	// Orphaned ones may have more. They serve local reads, so that it can be saved.
	Orphaned
)

// recover founds the next generation of all groups in one batch.
func (c *Core) recover(request Recovery) error {
	meta, data := c.group(Meta), c.group(Data)
	switch {
	case !c.isActive() || !meta.isServing() || !data.isServing():
		return fmt.Errorf("%w: this node has no whole copy to go on with", kv.ErrNotReady)
	case data.status().Group.Generation != request.From:
		return fmt.Errorf("%w: the consistent tables were recovered meanwhile", kv.ErrUnsupported)
	case meta.status().Reign.Leader != 0 && data.status().Reign.Leader != 0:
		return ErrHasMajority
	}
	next := request.From.Next(c.host.Rand)
	meta.replica.DropRest() // a decision that was answered is in effect in the data; another may have been overruled
	meta.replica.Refound(next)
	data.replica.Refound(next)
	return nil
}

// maybeSupersede takes the node out of its groups for good if a greeting tells of a later generation.
func (c *Core) maybeSupersede(reports []shard.Report) {
	i := slices.IndexFunc(reports, func(r shard.Report) bool { return r.Group.Shard == Data })
	if i < 0 {
		return
	}
	for _, g := range c.groups {
		if recoveryPoint, ok := reports[i].Succeeds(g.status().Group); ok {
			c.supersede(c.group(Data).statusAgainst(reports[i].Group.Generation, recoveryPoint))
			return
		}
	}
}

func (c *Core) supersede(s GenerationStatus) {
	c.bootstrap.supersede(s)
	c.abandon(allWaiters, s.refusal())
	if s == Obsolete {
		c.emit(Superseded, nil)
		return
	}
	if data := c.group(Data); data.isServing() {
		data.replica.Conclude()
	}
	c.emit(LeftBehind, nil)
}

// refusal is what calls get that need the others.
func (s GenerationStatus) refusal() error {
	if s == Orphaned {
		return ErrSuperseded
	}
	return fmt.Errorf("%w (it joins the consistent tables anew after their recovery)", kv.ErrNotReady)
}

// statusAgainst says what a replica is worth beside a later generation that has taken over a log up to somewhere.
func (g *group) statusAgainst(later shard.Generation, recoveryPoint shard.LogPosition) GenerationStatus {
	switch own := g.status().Reach; {
	case own.Index == 0, own.Generation == later:
		return Obsolete
	case own.Generation != recoveryPoint.Generation, own.Compare(recoveryPoint) > 0:
		return Orphaned
	}
	return Obsolete
}
