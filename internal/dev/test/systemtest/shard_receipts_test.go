package systemtest_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// Right after a table is created, most nodes do not know yet that it is sharded.
func TestAShardedTableIgnoresTheIdempotencyKeysOfOtherTables(t *testing.T) {
	t.Parallel()
	ctx, dir, names := testContext(t), t.TempDir(), []string{"a", "b", "c"}
	l := lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, names...)
	a, options := l.Node("a"), kv.TableOptions{Consistency: kv.Strong}
	retryUntil(t, nil, func() error { return errOf(a.CreateTable(ctx, "plain", options)) })
	once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "once"})
	require.NoError(t, errOf(a.Incr(once, "plain", "k", 1)))

	options.Shards.Max = 2
	for _, name := range names {
		retryUntil(t, nil, func() error { return errOf(a.CreateTable(ctx, name, options)) })
		require.NoError(t, errOf(l.Node(name).Incr(once, name, "k", 1)))
		require.ErrorIs(t, errOf(l.Node(name).Incr(once, name, "k", 2)), kv.ErrBadTxn)
	}
	require.ErrorIs(t, errOf(a.Incr(once, "plain", "k", 2)), kv.ErrBadTxn)
}
