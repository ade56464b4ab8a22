package systemtest_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestShardSplitIsAnEventAndAMetric(t *testing.T) {
	t.Parallel()
	cfg, registry, splits := configWithDir(t, "a", t.TempDir()), prometheus.NewRegistry(), make(chan string, 8)
	cfg.Metrics, cfg.Events = registry, func(e kvnode.Event) {
		if e.Kind == kvnode.EventShardSplit {
			splits <- e.Table
		}
	}
	ctx, n := testContext(t), open(t, cfg)
	shardedTable{t, clientOf(t, n), "t"}.create(kv.ShardPolicy{Min: 2, Max: 2})
	require.NoError(t, n.SplitShard(ctx, "t", "m"))
	await(t, func() bool {
		got := gather(t, registry)
		return len(splits) == 1 && valueOf(got["kvnode_shard_splits_total"]) == 1 && valueOf(got["kvnode_shard_copies"]) == 2
	})
	require.Equal(t, "t", <-splits)
}
