package systemtest_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestStatusAndMetricsSayWhatUsesTheMemoryAndFollowAReload(t *testing.T) {
	t.Parallel()
	ctx, cfg, registry := testContext(t), local(t, "a"), prometheus.NewRegistry()
	cfg.Metrics, cfg.MaxMemory = registry, 256<<20
	n := open(t, cfg)
	must(n.CreateTable(ctx, "t", kvnode.TableOptions{}))
	createContent(t, n, "media", 1)
	must(n.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: make([]byte, 2<<20)}}))
	must(n.Put(ctx, "media", []kvnode.KV{{Key: "k", Value: make([]byte, 1<<20)}}))

	s := must(n.Status(ctx)).Memory
	require.Equal(t, []int64{256 << 20, 128 << 20}, []int64{s.Limit, s.DataLimit})
	require.InEpsilon(t, 2<<20, s.Uses["tables"], 0.25)
	require.InEpsilon(t, 1<<20, s.Uses["content"], 0.01)
	require.InEpsilon(t, 3<<20, s.DataBytes, 0.25)
	require.InEpsilon(t, 1<<20, valueOf(gather(t, registry)["kvnode_memory_used_bytes"], "content"), 0.01)

	for _, limit := range []int64{1 << 30, 0} {
		cfg.MaxMemory = limit
		require.Empty(t, must(n.Reload(ctx, cfg)))
		require.Equal(t, limit, must(n.Status(ctx)).Memory.Limit)
		require.InDelta(t, limit/2, valueOf(gather(t, registry)["kvnode_memory_data_limit_bytes"]), 0)
	}
}

func TestStatusNamesTheTablesThatANodeWithADiskKeepsOnlyInMemory(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	cfg.DataDir = ""
	diskless := open(t, cfg)
	for name, options := range map[string]kvnode.TableOptions{
		"carts": {}, "0": {Type: kv.Redis}, "views": {}, "presence": {Storage: kv.InMemory}, "cache": {Evict: kv.EvictLRU},
	} {
		must(diskless.CreateTable(ctx, name, options))
	}
	n := open(t, configWithDir(t, "c", t.TempDir(), diskless.RouteAddr()))
	awaitConverged(t, diskless, n)
	require.Equal(t, []string{"0", "carts", "views"}, must(n.Status(ctx)).MemoryTables)
	require.Empty(t, must(n.CreateTable(ctx, "carts", kvnode.TableOptions{})).Options.Storage, "a repeated creation accepts the table")
	must(n.AlterTable(ctx, "carts", kvnode.TableOptions{Storage: kv.OnDisk}))
	must(n.AlterTable(ctx, "views", kvnode.TableOptions{Storage: kv.InMemory}))
	require.Equal(t, []string{"0"}, must(n.Status(ctx)).MemoryTables)

	cfg = local(t, "b")
	cfg.DataDir = ""
	n = open(t, cfg)
	must(n.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	require.Empty(t, must(n.Status(ctx)).MemoryTables, "without a data directory, nobody expects more")
}
