package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// A sharded workload keeps all its keys in one table, so that every split and merge affects several
// checks. The accounts form one key group, and every other key is a group by itself.
const (
	shardedTable = "sharded"
	bankGroup    = "bank/"
	maxShards    = 5
	// fewKeys is a limit that makes the policy split the table.
	fewKeys = 8
	// reshardInterval is the time between two requests to change the shards.
	reshardInterval = 500 * time.Millisecond
	// reshardCalls is about how many calls between nodes a split or merge takes to begin.
	reshardCalls = 8
	shardVoters  = 3
)

var errShardAtRisk = errors.New("a shard could not survive the loss of a disk")

// layout says where a workload keeps its keys.
type layout struct{ isSharded bool }

// table returns the table that has the keys of registerTable, bankTable or ticketTable.
func (l layout) table(name string) string {
	if l.isSharded {
		return shardedTable
	}
	return name
}

func (l layout) tables() ([]string, kv.TableOptions) {
	if l.isSharded {
		return []string{shardedTable}, kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: maxShards, Separator: "/"}}
	}
	return []string{registerTable, bankTable, ticketTable}, kv.TableOptions{Consistency: kv.Strong}
}

func (l layout) accountPrefix() string {
	if l.isSharded {
		return bankGroup
	}
	return ""
}

func (l layout) accountNames() (names []string) {
	for i := range numAccounts {
		names = append(names, l.accountPrefix()+string(rune('a'+i)))
	}
	return names
}

func (l layout) isAccount(key string) bool { return strings.HasPrefix(key, l.accountPrefix()) }

// reshard asks for a split or merge at a key that is in use, or changes the limit by which the nodes
// decide on their own. It does not wait for long, so handovers overlap.
func (w *Workload) reshard(ctx context.Context, c caller) error {
	ctx, cancel := context.WithTimeout(ctx, reshardInterval+reshardCalls*w.cfg.Latency)
	defer cancel()
	defer func() { <-ctx.Done() }()
	key := pick(c.rand, pick(c.rand, w.accountNames()...), counterKey, pick(c.rand, w.registers.all...).key)
	switch chance := c.rand.Float64(); {
	case chance < 0.5:
		return c.api.SplitShard(ctx, shardedTable, key)
	case chance < 0.9:
		return c.api.MergeShard(ctx, shardedTable, key)
	}
	policy := kv.ShardPolicy{Keys: pick[int64](c.rand, fewKeys, kv.NoShardLimit, kv.NoShardLimit)}
	_, err := c.api.AlterTable(ctx, shardedTable, kv.TableOptions{Shards: policy})
	return err
}

// CheckShards returns an error unless a node finds that every shard of a sharded workload could
// survive the loss of a disk.
func CheckShards(ctx context.Context, api *rest.Client) error {
	shards, err := api.Shards(ctx, shardedTable)
	if i := slices.IndexFunc(shards, isAtRisk); i >= 0 {
		return fmt.Errorf("%w: %+v", errShardAtRisk, shards[i])
	}
	return err
}

func isAtRisk(s kv.Shard) bool {
	isUnfit := func(c kv.ShardCopy) bool { return !c.Votes || !c.Connected }
	return s.Problem != "" || len(s.Copies) != shardVoters || slices.ContainsFunc(s.Copies, isUnfit)
}
