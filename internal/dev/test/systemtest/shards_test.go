package systemtest_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestAShardedTableWorksAtEveryNodeAcrossSplitsAndMerges(t *testing.T) {
	t.Parallel()
	ctx, dir, names := testContext(t), t.TempDir(), []string{"a", "b", "c", "d"}
	l := lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, names...)
	a := l.Node("a")
	// With this limit the policy neither splits the four keys nor merges them.
	options := kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 4, Separator: "/", Keys: 4}}
	retryUntil(t, nil, func() error { return errOf(a.CreateTable(ctx, "t", options)) })
	changes, err := l.Node("d").WatchSince(ctx, "t", kv.Pattern{}, kv.SinceNow)
	require.NoError(t, err)

	round := 0
	useEveryNode := func(numShards int) {
		t.Helper()
		round++
		for _, name := range names {
			require.NoError(t, l.Node(name).Transact(ctx, func(tx *kvnode.Tx) error {
				return errOf(tx.Incr("t", name+"/n", 1))
			}, kvnode.InKeyGroup("t", name+"/")))
		}
		for _, name := range names {
			want := fmt.Sprintf("a/n=%d b/n=%[1]d c/n=%[1]d d/n=%[1]d", round)
			require.Equal(t, want, pairsOf(l.Node(name).Scan(ctx, "t", kv.Query{})))
			require.Len(t, must(l.Node(name).Shards(ctx, "t")), numShards)
			require.Equal(t, 4, must(l.Node(name).Table(ctx, "t")).Keys)
		}
	}
	useEveryNode(1)
	before := must(a.Get(ctx, "t", "d/n"))
	require.NoError(t, a.SplitShard(ctx, "t", "c/x"))
	require.Equal(t, before.Context, must(a.Get(ctx, "t", "d/n")).Context)
	useEveryNode(2)
	require.NoError(t, a.MergeShard(ctx, "t", "d"))
	useEveryNode(1)

	seen, numSeen := map[string]int64{}, 0
	for c, err := range changes {
		require.NoError(t, err)
		if c.Mark == kv.Synced {
			break
		}
		seen[c.Entry.Key]++
		require.Equal(t, seen[c.Entry.Key], must(c.Entry.Number()))
		numSeen++
	}
	require.Equal(t, round*len(names), numSeen)
	require.NoError(t, a.DropTable(ctx, "t"))
	require.ErrorIs(t, l.Node("d").Set(ctx, "t", "k", nil), kv.ErrNoTable)
}
