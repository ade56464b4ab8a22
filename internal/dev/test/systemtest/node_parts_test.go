package systemtest_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"

	"github.com/kvnode/kvnode/engine"
)

func openWithTables(t *testing.T, tables map[string]kvnode.TableOptions) *kvnode.Node {
	t.Helper()
	n, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0", DataDir: t.TempDir(), ReadyWait: time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	for name, o := range tables {
		_, err := n.CreateTable(t.Context(), name, o)
		require.NoError(t, err, name)
	}
	return n
}

func TestOnlyARestoreOfAllTablesIsAnnouncedToReadReplicas(t *testing.T) {
	t.Parallel()
	n := openWithTables(t, map[string]kvnode.TableOptions{"one": {}, "other": {}})
	restoredAt := func(backedUp, restored []string) uint64 {
		var backup bytes.Buffer
		require.NoError(t, n.Backup(t.Context(), &backup, kvnode.BackupTables(backedUp...)))
		_, err := n.Restore(t.Context(), bytes.NewReader(backup.Bytes()), kvnode.RestoreTables(restored...), kvnode.RestoreAs(kvnode.RestoreReplace))
		require.NoError(t, err)
		_, at := engine.Lineage(nodetest.Parts(n).Engine())
		return at
	}
	require.Zero(t, restoredAt(nil, []string{"one"}), "a restore of one table")
	require.Zero(t, restoredAt([]string{"one"}, nil), "a backup of one table")
	require.NotZero(t, restoredAt(nil, nil))
}

func TestTheHTTPServerKnowsEveryKindOfTableWithoutDescribingIt(t *testing.T) {
	t.Parallel()
	tables := map[string]kvnode.TableOptions{
		"eventual": {}, "local": {Local: true}, "owned": {Owned: "1s"}, "content": {Copies: 1},
		"strong": {Consistency: kvnode.Strong}, "sharded": {Consistency: kvnode.Strong, Shards: kvnode.ShardPolicy{Min: 1, Max: 2}},
	}
	store := nodetest.Parts(openWithTables(t, tables))
	for name := range tables {
		require.Eventually(t, func() bool { return !store.SeemsToLack(name) }, time.Minute, time.Millisecond, name)
	}
	require.True(t, store.SeemsToLack("missing"))
}

func TestShardsSplitAndMergeByTheirNumberOfKeys(t *testing.T) {
	t.Parallel()
	ctx, delays := t.Context(), sharddelay.Default()
	delays.Cooldown = 100 * time.Millisecond
	n := must(kvnode.Open(ctx, withShardDelays(kvnode.Config{Route: "127.0.0.1:0"}, delays)))
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(ctx))) })
	must(n.CreateTable(ctx, "orders", kvnode.TableOptions{Consistency: kvnode.Strong, Shards: kvnode.ShardPolicy{Max: 16, Keys: 100, Separator: "/"}}))
	awaitShards := func(want ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			shards, err := n.Shards(ctx, "orders")
			var got []string
			for _, shard := range shards {
				got = append(got, fmt.Sprintf("%d keys from %q to %q", shard.Keys, shard.From, shard.To))
			}
			return err == nil && slices.Equal(want, got)
		}, time.Minute, 100*time.Millisecond, "the shards are not %q", want)
	}
	var orders []kvnode.KV
	for i := range 200 {
		orders = append(orders, kvnode.KV{Key: fmt.Sprintf("%03d", i), Value: []byte("apples")})
	}
	must(n.Put(ctx, "orders", orders))
	awaitShards(`100 keys from "" to "100"`, `100 keys from "100" to ""`)
	require.NoError(t, n.ClearTable(ctx, "orders"))
	awaitShards(`0 keys from "" to ""`)
}

func withShardDelays(cfg kvnode.Config, delays sharddelay.Delays) kvnode.Config {
	cfg.Internal.ShardDelays = delays
	return cfg
}
