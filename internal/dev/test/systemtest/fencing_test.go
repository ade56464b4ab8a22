package systemtest_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestFencingTokensGrowAcrossADropAndARestoreIntoAnOlderCluster(t *testing.T) {
	t.Parallel()
	ctx, older, n := testContext(t), open(t, configWithDir(t, "a", t.TempDir())), open(t, configWithDir(t, "b", t.TempDir()))
	require.NoError(t, createBank(ctx, older)) // so its versions start earlier
	var last uint64
	requireGreaterToken := func(at *kvnode.Node) {
		l := must(at.Lock(ctx, "locks", "k", kv.LockOptions{}))
		require.Greater(t, l.Token(), last)
		require.NoError(t, l.Release())
		last = l.Token()
	}
	must(n.CreateTable(ctx, "locks", kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 2}}))
	requireGreaterToken(n)
	require.NoError(t, n.DropTable(ctx, "locks"))
	must(n.CreateTable(ctx, "locks", kv.TableOptions{Consistency: kv.Strong}))
	requireGreaterToken(n)

	var file bytes.Buffer
	require.NoError(t, n.Backup(ctx, &file))
	requireGreaterToken(n)
	must(older.Restore(ctx, bytes.NewReader(file.Bytes())))
	requireGreaterToken(older)
}
