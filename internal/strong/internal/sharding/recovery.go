package sharding

// Recovery of sharded tables.
//
// An operator names the nodes that are gone permanently. Every other listed disk must answer.
//
//  1. The lost disks are recorded in the main shard, and all nodes stop listening to them. A shard that
//     was lost entirely has no later generation to stop it, and would serve beside its replacement.
//  2. Each shard without a majority is recovered from its most advanced copy. That suspends it, because
//     the copy may predate a handover.
//  3. The table's ranges are repaired, and its shards resume (repair.go).
//
// A recovery can be repeated after a failure at any step.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// recoveryTimeout bounds each wait of a recovery, if the caller sets no deadline.
const recoveryTimeout = 30 * time.Second

// RecoveryPlan is what a recovery would do.
type RecoveryPlan struct {
	// Lost lists the disks that do not answer.
	Lost []shard.Address
	// IsNeeded says that some table needs a repair.
	IsNeeded bool
	Ranges   []kv.RecoveredRange
}

// PlanRecovery finds out what a recovery would do. It needs no majority.
func (c *Cluster) PlanRecovery(ctx context.Context) (plan RecoveryPlan, err error) {
	m, err := c.freshMap(ctx)
	if err != nil {
		return plan, fmt.Errorf("%w (not all connected nodes have listed their shards: %w)", kv.ErrNotReady, err)
	}
	main := c.mainState.Load()
	for _, d := range main.disks {
		if d.status != lost && m.node(d.Disc) == nil {
			plan.Lost = append(plan.Lost, d.Address)
		}
	}
	for _, t := range main.tables {
		if m.needsRepair(t.ID) {
			plan.IsNeeded, plan.Ranges = true, append(plan.Ranges, recoveredRanges(t.Name, tiles(m.byTable[t.ID]))...)
		}
	}
	return plan, nil
}

func (m *shardMap) needsRepair(table uint64) bool {
	all := m.byTable[table]
	ts := tiles(all)
	isBroken := func(t tile) bool {
		s := t.owner
		return s == nil || !s.hasMajority() || s.hasPeer() && (m.byID[s.peer] == nil || !m.byID[s.peer].hasMajority())
	}
	return slices.ContainsFunc(ts, isBroken) || slices.ContainsFunc(all, func(s *info) bool { return s.phase != emptied && s.awaitsRepair() })
}

// hasPeer reports whether the shard cannot leave its handover without an answer from the other one.
func (s *summary) hasPeer() bool { return s.phase == fenced || s.phase == receiving }

func (s *info) mostAdvanced() replica {
	return slices.MaxFunc(s.replicas, func(a, b replica) int { return a.Reach.Compare(b.Reach) })
}

// recoveredRanges returns the ranges that may lack writes after a repair.
func recoveredRanges(table string, all []tile) (ranges []kv.RecoveredRange) {
	for _, t := range all {
		r := kv.RecoveredRange{Table: table, From: t.keys.From, To: t.keys.To}
		switch s := t.owner; {
		case s == nil:
		case s.isSuspended || !s.hasMajority():
			r.Node = s.mostAdvanced().at.Node
		case t.isFenced(): // its destination may have served these keys
			r.From, r.Node = s.moving.From, s.mostAdvanced().at.Node
		default:
			continue
		}
		ranges = append(ranges, r)
	}
	return ranges
}

// Recover continues without the given disks. The main shard must have a majority.
func (c *Cluster) Recover(ctx context.Context, gone []shard.Address) (ranges []kv.RecoveredRange, err error) {
	if err := c.recordLost(ctx, gone); err != nil {
		return nil, fmt.Errorf("record the lost nodes: %w", err)
	}
	id, err := c.main.Write(ctx, nil, shard.Write{Key: markerTable.Key("repair"), Value: []byte{format}})
	if err != nil {
		return nil, err
	}
	main, m, err := c.completeMap(ctx)
	if err != nil {
		return nil, err
	}
	version, err := c.nextVersion(ctx) // once, or each table would jump above the one before
	if err != nil {
		return nil, err
	}
	for _, t := range main.tables {
		if !m.needsRepair(t.ID) {
			continue
		}
		repaired, err := (&repair{cluster: c, id: id, table: t.Definition, version: version}).run(ctx)
		if ranges = append(ranges, repaired...); err != nil {
			return ranges, fmt.Errorf("table %s: %w", t.Name, err)
		}
	}
	return ranges, nil
}

// UnpublishedDefinitions returns the definitions of available tables that some shard has and the main
// shard lacks. Each is about to be published, unless a recovery of the main shard has lost it.
func (c *Cluster) UnpublishedDefinitions() (all []Definition) {
	for _, t := range c.mainState.Load().tables {
		latest := t.Definition
		for _, s := range c.shards.Load().byTable[t.ID] {
			latest = newer(latest, s.Table)
		}
		if latest.Revision > t.Revision && c.IsAvailable(t.ID) {
			all = append(all, latest)
		}
	}
	return all
}

func (c *Cluster) recordLost(ctx context.Context, gone []shard.Address) error {
	main, err := c.confirmedMain(ctx)
	for i := 0; err == nil && i < len(gone); i++ {
		d := first(main.disks, func(d disk) bool { return d.Disc == gone[i].Disc })
		err = c.saveDisk(ctx, disk{gone[i], lost, d.version})
	}
	return err
}

// completeMap returns a fresh map with every replica on every disk that is not lost, made after their
// nodes have stopped listening to the lost ones.
func (c *Cluster) completeMap(ctx context.Context) (*mainState, *shardMap, error) {
	for b := c.newBackoff(ctx, recoveryTimeout); ; {
		m, stale := c.freshMap(ctx)
		main, err := c.confirmedMain(ctx) // afterwards, so that it has every disk that could have a copy
		if err != nil || stale != nil && !errors.Is(stale, errTimeout) {
			return nil, nil, errors.Join(err, stale)
		}
		missing := m.unconfirmed(main)
		if stale == nil && len(missing) == 0 {
			return main, m, nil
		}
		if b.pause = maxPause; !b.wait(ctx) {
			return nil, nil, fmt.Errorf("not all nodes have listed their shards (%s): %w", strings.Join(missing, ", "), errTimeout)
		}
	}
}

func (m *shardMap) unconfirmed(main *mainState) (nodes []string) {
	numLost := len(lostDisks(main.disks))
	for _, d := range main.disks {
		i := slices.IndexFunc(m.nodes, func(n *multiraft.Inventory) bool { return n.Disc == d.Disc })
		isConfirmed := i >= 0 && !m.nodes[i].IsIncomplete && m.notes[i].numLost >= numLost
		if d.status == lost && i >= 0 || d.status != lost && !isConfirmed {
			nodes = append(nodes, d.Node)
		}
	}
	return nodes
}
