package systemtest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// TestShardsFollowTheirPolicy shares one cluster between its cases, which mostly wait for the planner.
func TestShardsFollowTheirPolicy(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	cluster := startCalcCluster(t)
	for name, run := range map[string]func(shardedTable){
		"new-table-has-one-shard":                newTableHasOneShard,
		"splits-until-under-the-limit":           splitsUntilUnderTheLimit,
		"stays-between-minimum-and-maximum":      staysBetweenMinimumAndMaximum,
		"stays-between-the-thresholds":           staysBetweenTheThresholds,
		"no-limits-no-splits":                    noLimitsNoSplits,
		"one-key-or-group-does-not-split":        oneKeyOrGroupDoesNotSplit,
		"splits-at-the-median-of-its-bytes":      splitsAtTheMedianOfItsBytes,
		"queries-of-absent-keys-count-as-load":   queriesOfAbsentKeysCountAsLoad,
		"dropped-table-comes-back-empty":         droppedTableComesBackEmpty,
		"tables-with-equal-keys-are-independent": tablesWithEqualKeysAreIndependent,
		"watch-has-the-values-before-and-after":  watchHasTheValuesBeforeAndAfter,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(shardedTable{t, cluster.clients[len(name)%3], name})
		})
	}
}

func newTableHasOneShard(s shardedTable) {
	ctx := testContext(s.T)
	retryUntil(s.T, kv.ErrNoTable, func() error { return errOf(s.client.Shards(ctx, s.name)) })
	require.ErrorIs(s, errOf(s.client.CreateTable(ctx, s.name, sharded(kv.ShardPolicy{Min: 3, Max: 2}))), kv.ErrBadOption)
	s.create(kv.ShardPolicy{Min: 2, Max: 4})
	s.requireStable(s.awaitSizes(0))
	require.True(s, must(s.client.CreateTable(ctx, s.name, sharded(kv.ShardPolicy{Min: 2, Max: 4}))).Existed)
	retryUntil(s.T, kv.ErrTableExists, func() error { return errOf(s.client.CreateTable(ctx, s.name, sharded(kv.ShardPolicy{Max: 8}))) })
}

// The sizes show that each key is in exactly one shard, and the second half that an altered policy applies.
func splitsUntilUnderTheLimit(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 16, Keys: 12})
	want := s.fill(40, "v")
	s.requireStable(s.awaitSizes(10, 10, 10, 10))
	s.requireContents(want)
	s.alter(kv.ShardPolicy{Keys: 1000})
	s.awaitSizes(40)
	s.requireContents(want)
}

func staysBetweenMinimumAndMaximum(s shardedTable) {
	s.create(kv.ShardPolicy{Min: 2, Max: 4, Keys: 2})
	s.fill(40, "v")
	s.requireStable(s.await(func(all []kv.Shard) bool { return len(all) == 4 && strings.Contains(all[0].Activity, "its maximum") }))
	s.retry(func(ctx context.Context) error { return s.client.ClearTable(ctx, s.name) })
	s.requireStable(s.awaitSizes(0, 0))
}

func staysBetweenTheThresholds(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 4, Keys: 10})
	s.fill(20, "v")
	before := s.awaitSizes(10, 10)
	s.requireStable(before)
	s.alter(kv.ShardPolicy{Keys: 40})
	s.requireStable(before)
	s.alter(kv.ShardPolicy{Keys: 41})
	s.awaitSizes(20)
}

func noLimitsNoSplits(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 4, Bytes: 100})
	s.alter(kv.ShardPolicy{Bytes: kv.NoShardLimit})
	s.requireStable(s.awaitSizes(0)) // the planner has seen the change
	s.fill(500, "v")
	s.requireStable(s.awaitSizes(500))
}

func oneKeyOrGroupDoesNotSplit(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 4, Bytes: 1, Separator: "k"})
	for _, n := range []int{1, 10} {
		s.fill(n, "value")
		s.requireStable(s.awaitSizes(int64(n)))
		s.await(func(all []kv.Shard) bool { return strings.Contains(all[0].Activity, "in one key group") })
	}
}

func splitsAtTheMedianOfItsBytes(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 4, Bytes: 3000})
	s.fill(20, "v")
	s.fill(4, strings.Repeat("v", 1000))
	s.awaitSizes(2, 18)
}

func queriesOfAbsentKeysCountAsLoad(s shardedTable) {
	s.create(kv.ShardPolicy{Max: 2, Load: 20})
	s.fill(10, "v") // a quarter of the limit, within a window of two seconds
	all := s.await(func(all []kv.Shard) bool {
		_ = atOnce(20, func(int) error { return errOf(s.client.CallQuery(s.Context(), s.name, calcCall("get", "k007-absent"))) })
		return len(all) == 2
	})
	require.Equal(s, "k007-absent", all[1].From, "the median of the load")
	s.awaitSizes(10)
}

func droppedTableComesBackEmpty(s shardedTable) {
	for range 3 {
		s.create(kv.ShardPolicy{Max: 4, Keys: 5})
		s.requireContents("")
		s.requireContents(s.fill(20, "v"))
		s.await(func(all []kv.Shard) bool { return len(all) > 1 })
		s.drop()
		require.False(s, slices.ContainsFunc(must(s.client.Tables(s.Context())), func(t kv.TableInfo) bool { return t.Name == s.name }))
	}
}

func tablesWithEqualKeysAreIndependent(s shardedTable) {
	twin := s.named(s.name + "-twin")
	s.create(kv.ShardPolicy{Max: 2, Keys: 5})
	twin.create(kv.ShardPolicy{Max: 2, Keys: 5})
	want, wantTwin := s.fill(10, "one"), twin.fill(8, "two")
	s.awaitSizes(5, 5)
	twin.awaitSizes(4, 4)
	twin.requireContents(wantTwin)
	twin.drop()
	s.requireContents(want)
}

func watchHasTheValuesBeforeAndAfter(s shardedTable) {
	options := sharded(kv.ShardPolicy{Max: 2})
	options.WatchPrevious = true
	s.retry(func(ctx context.Context) error { return errOf(s.client.CreateTable(ctx, s.name, options)) })
	s.fill(2, "0")
	changes := must(s.client.WatchSince(testContext(s.T), s.name, kv.Pattern{}, kv.SinceNow))
	for i, sizes := range [][]int64{{2}, {1, 1}, {2}} {
		s.alter(kv.ShardPolicy{Keys: []int64{100, 1, 100}[i]})
		s.awaitSizes(sizes...)
		s.retry(func(ctx context.Context) error {
			ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: shardKey(i)})
			return errOf(s.client.CallCommand(ctx, s.name, calcCall("add 1", "k001")))
		})
	}
	var seen []string
	for c, err := range changes {
		require.NoError(s, err)
		if c.Mark == "" {
			seen = append(seen, fmt.Sprintf("%s: %s to %s", c.Entry.Key, c.Previous.Value, c.Entry.Value))
		}
		if len(seen) == 3 {
			break
		}
	}
	require.Equal(s, []string{"k001: 0 to 1", "k001: 1 to 2", "k001: 2 to 3"}, seen)
}

// This test is not parallel, because its clients keep all processors busy.
func TestAThousandClientsNoticeNoSplitOrMerge(t *testing.T) {
	testsize.SkipUnlessFull(t)
	ctx, cluster := testContext(t), startCalcCluster(t)
	s := shardedTable{t, cluster.clients[0], "counters"}
	s.create(kv.ShardPolicy{Max: 4})
	s.fill(1000, "0")
	var isDone atomic.Bool
	defer isDone.Store(true)
	counts, result := make([]int64, 1000), make(chan error, 1)
	go func() {
		result <- atOnce(len(counts), func(i int) error {
			for !isDone.Load() {
				if _, err := cluster.nodes[i%3].Incr(ctx, s.name, shardKey(i), 1); err != nil {
					return err
				}
				counts[i]++
				if e, err := cluster.nodes[(i+1)%3].Get(ctx, s.name, shardKey(i)); err != nil || must(e.Number()) != counts[i] {
					return fmt.Errorf("%s is %s after %d increments: %w", shardKey(i), e.Value, counts[i], err)
				}
			}
			return nil
		})
	}()
	s.alter(kv.ShardPolicy{Keys: 300})
	s.awaitSizes(250, 250, 250, 250)
	s.alter(kv.ShardPolicy{Keys: kv.NoShardLimit})
	s.awaitSizes(1000)
	isDone.Store(true)
	require.NoError(t, <-result)
	var want []string
	for i, n := range counts {
		want = append(want, fmt.Sprintf("%s=%d", shardKey(i), n))
	}
	s.requireContents(strings.Join(want, " "))
}
