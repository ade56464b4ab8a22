package systemtest_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestABadItemFailsABatchBeforeAnyShardIsWritten(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	s := shardedTable{t, clientOf(t, n), "t"}
	s.create(kv.ShardPolicy{Min: 2, Max: 2})
	s.splitAt("m")
	require.ErrorIs(t, errOf(n.Put(ctx, "t", []kv.KV{{Key: "a"}, {Key: "z", Values: [][]byte{{1}, {2}}}})), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(n.Put(ctx, "t", []kv.KV{{Key: "a"}, {Key: "z", Expires: time.Now().AddDate(1000, 0, 0)}})), kv.ErrBadTTL)
	s.requireContents("")
}

func TestClearingAShardedTableKeepsAllPreviousValues(t *testing.T) {
	t.Parallel()
	ctx, n, options := testContext(t), open(t, local(t, "a")), sharded(kv.ShardPolicy{Max: 1})
	options.WatchPrevious = true
	must(n.CreateTable(ctx, "t", options))
	for i := range 5 {
		require.NoError(t, n.Set(ctx, "t", shardKey(i), make([]byte, 1_000_000)))
	}
	changes, kept := must(n.WatchSince(ctx, "t", kv.Pattern{}, kv.SinceNow)), 0
	require.Equal(t, 5, must(n.DeleteMatching(ctx, "t", kv.Pattern{Key: "*"})))
	for c, err := range changes {
		if require.NoError(t, err); c.Mark == kv.Synced {
			break
		}
		kept += len(c.Previous.Value)
	}
	require.Equal(t, 5_000_000, kept)
}

// This test is not parallel, because it counts the allocations of the whole process.
func TestManyRemoteReadsOfALargeValueFetchItOnceEach(t *testing.T) {
	testsize.SkipUnderRace(t)
	testsize.SkipUnlessFull(t)
	const readers = 100
	ctx, dir, value := testContext(t), t.TempDir(), bytes.Repeat([]byte("v"), 2<<20)
	l := lab(t, func(c *kvnode.Config) { c.DataDir = map[string]string{"a": dir}[c.Name] }, "a", "remote")
	s := shardedTable{t, clientOf(t, l.Node("remote")), "t"}
	s.create(kv.ShardPolicy{Max: 1})
	s.fill(1, string(value))
	allocatedBy := func(readers int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.NoError(t, atOnce(readers, func(int) error {
			if e, err := l.Node("remote").Get(ctx, "t", shardKey(0)); !bytes.Equal(e.Value, value) {
				return errors.Join(errors.New("wrong value"), err)
			}
			return nil
		}))
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	one, all := allocatedBy(1), allocatedBy(readers)
	t.Log(one>>20, "MiB for one reader, and for all", all>>20)
	require.Less(t, all, 2*readers*one)
}

func TestARefusedCreationOpensNoStoreOfShards(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	n := open(t, configWithDir(t, "a", dir))
	require.NoError(t, createBank(ctx, n))
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "bank", sharded(kv.ShardPolicy{Max: 2}))), kv.ErrTableExists)
	require.Nil(t, must(n.Status(ctx)).Consistent.Shards)
	require.NoDirExists(t, filepath.Join(dir, "shards"))
}
