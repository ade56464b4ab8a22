package strong

// Recovery after a lost majority.
//
// A group that has permanently lost a majority of its voters can never commit again, not even a
// configuration change. An operator can then force a new cluster. The surviving replica with the
// most advanced log (seats.PlanRecovery) becomes the only member of a new generation of both groups
// (shard/recovery.go). Other nodes are then added as usual. Writes that only the lost voters had
// are gone.
//
// The danger is that the lost voters come back and continue as a second cluster. So every message
// names its generation, and different generations ignore each other. A node that sees a later
// generation of its own groups in a greeting durably withdraws, and never votes again. It compares
// its log with the point from which the recovery started:
//
//   - If it has nothing beyond that point, it is Obsolete. Package member then replaces its store
//     with an empty one, and it rejoins as a new disk.
//   - Otherwise it is Orphaned. It keeps its data and serves local reads, so that the operator can
//     save what the new generation lacks.
//
// Members of the old generation that still form a majority, and cannot reach the new one, are not
// stopped by this. That is why the operator must name the lost voters.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Recovery asks a node to continue alone from its own replicas, as a new generation of the groups.
// Writes that only the other members had are lost, and those members stop when they learn of the
// recovery.
type Recovery struct {
	// From is the generation that has lost its majority. The call fails if the node is in another
	// one.
	From shard.Generation
}

// StalePeer reports a disk that seems to have missed a recovery. The core greets it, which tells it
// of the new generation.
type StalePeer struct{ shard.Address }

func (s StalePeer) applyTo(c *Core) { c.outbox.add(s.Address, LaneQuick, c.greeting()) }

// Sight passes a [StalePeer] to the core.
func (n *Node) Sight(ctx context.Context, a shard.Address) { n.enqueue(StalePeer{a}, ctx.Done()) }

// GenerationStatus says whether a node's replicas have been superseded by a recovery.
type GenerationStatus uint8

// The generation statuses. Their numbers are stored on disk.
const (
	// Current replicas belong to the latest generation that the node knows of.
	Current GenerationStatus = iota
	// Obsolete replicas belong to an earlier generation, and hold nothing that the later one lacks.
	Obsolete
	// Orphaned replicas belong to an earlier generation, and may hold writes that the later one
	// lacks. They still serve local reads, so that those writes can be exported.
	Orphaned
)

// recover starts the next generation of both groups, in one atomic batch.
func (c *Core) recover(request Recovery) error {
	meta, data := c.group(Meta), c.group(Data)
	switch {
	case !c.isActive() || !meta.isServing() || !data.isServing():
		return fmt.Errorf("%w: this node has no complete copy to recover from", kv.ErrNotReady)
	case data.status().Group.Generation != request.From:
		return fmt.Errorf("%w: the strong tables have already been recovered", kv.ErrUnsupported)
	case meta.status().Reign.Leader != 0 && data.status().Reign.Leader != 0:
		return ErrHasMajority
	}
	next := request.From.Next(c.host.Rand)
	// Drop the meta group's unapplied entries. An acknowledged table change has already reached the
	// data group, and any other may have been overruled.
	meta.replica.DropRest()
	meta.replica.Refound(next)
	data.replica.Refound(next)
	return nil
}

// maybeSupersede permanently withdraws the node from its groups if a greeting reports a later
// generation.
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

// refusal returns the error for calls that need other nodes.
func (s GenerationStatus) refusal() error {
	if s == Orphaned {
		return ErrSuperseded
	}
	return fmt.Errorf("%w (it is rejoining the strong tables after their recovery)", kv.ErrNotReady)
}

// statusAgainst decides whether the replica is Obsolete or Orphaned, given a later generation that
// was recovered from a log ending at recoveryPoint.
func (g *group) statusAgainst(later shard.Generation, recoveryPoint shard.LogPosition) GenerationStatus {
	switch own := g.status().Reach; {
	case own.Index == 0, own.Generation == later:
		return Obsolete
	case own.Generation != recoveryPoint.Generation, own.Compare(recoveryPoint) > 0:
		return Orphaned
	}
	return Obsolete
}
