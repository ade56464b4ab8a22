package strongkind

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/strong/member"
)

// ShardStats describes the sharded tables as one node sees them.
type ShardStats struct {
	member.ShardStats

	// Splits and Merges count those that this node has completed, and Moves those that it has begun.
	Splits, Merges, Moves uint64
}

// ShardStats waits for no other node.
func (k *Kind) ShardStats() ShardStats {
	s := ShardStats{Splits: k.splits.Load(), Merges: k.merges.Load(), Moves: k.moves.Load()}
	if m := k.slot.Member(); m != nil {
		s.ShardStats = m.ShardStats()
	}
	return s
}

func (k *Kind) shardEvent(kind, table, detail string) {
	switch kind {
	case "split":
		k.splits.Add(1)
	case "merged":
		k.merges.Add(1)
	default:
		k.moves.Add(1)
	}
	if k.cfg.ShardEvent != nil {
		k.cfg.ShardEvent(kind, table, detail)
	}
}

// LeaveShards moves this node's copies away before it leaves permanently, and reports whether it may.
func (k *Kind) LeaveShards(ctx context.Context) bool {
	m := k.slot.Member()
	if m == nil {
		return true
	}
	err := m.LeaveShards(ctx)
	if err != nil {
		k.alarm(fmt.Errorf("the node stays a member, because it could not move its shards away: %w", cmp.Or(context.Cause(ctx), err)))
	}
	return err == nil
}
