package strongkind

import (
	"context"

	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// Stats describes the strong tables as one node sees them.
type Stats struct {
	// Tables has the sizes in the local replica. Those of sharded tables are estimates for all shards.
	Tables []kv.TableInfo
	// MainElections and ShardElections count the elections that this node has won.
	MainElections, ShardElections uint64
	// Receipts is nil without a readable replica.
	Receipts *tables.ReceiptStats
}

// Stats waits for no other node.
func (k *Kind) Stats(ctx context.Context) Stats {
	s := Stats{MainElections: k.mainElections.Load(), ShardElections: k.shardElections.Load()}
	if m := k.slot.Member(); m != nil {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		s.Tables, _ = m.LocalSizes(ctx) // Health reports a replica that cannot be read
		if receipts, err := m.ReceiptStats(ctx); err == nil {
			s.Receipts = &receipts
		}
	}
	return s
}

// IsSharded reports whether a table was recently known to be sharded. It never blocks.
func (k *Kind) IsSharded(table string) bool {
	m := k.slot.Member()
	return m != nil && m.IsSharded(table)
}

func (k *Kind) elected(isMain bool) {
	if isMain {
		k.mainElections.Add(1)
	} else {
		k.shardElections.Add(1)
	}
}
