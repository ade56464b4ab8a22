package systemtest_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// slowHandovers makes each step of a split or merge last long enough for a test to see it.
func slowHandovers() sharddelay.Delays {
	d := shortShardDelays()
	d.Step = 300 * time.Millisecond
	return d
}

// awaitStep splits and merges a table of ten keys in turn, until the activity of a shard contains
// a text. It returns that shard, and the sizes that the handover will lead to.
func (s shardedTable) awaitStep(text string) (found kv.Shard, sizes []int64) {
	s.Helper()
	for leaderOf(found) == "" {
		limit := int64(5)
		if sizes = []int64{5, 5}; len(s.shards()) == 2 {
			limit, sizes = kv.NoShardLimit, []int64{10}
		}
		s.alter(kv.ShardPolicy{Keys: limit})
		s.await(func(all []kv.Shard) bool {
			if i := slices.IndexFunc(all, func(x kv.Shard) bool { return strings.Contains(x.Activity, text) }); i >= 0 {
				found = all[i]
			}
			return leaderOf(found) != "" || len(all) == len(sizes) && copiesByNode(all) != nil
		})
	}
	return found, sizes
}

func TestAHandoverIsFinishedAfterItsLeaderIsKilledAtAnyStep(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	p := startShardProcesses(t, slowHandovers(), "a", "b", "c")
	p.table("t").create(kv.ShardPolicy{Max: 2})
	for _, step := range []string{
		"preparing a split", "receiving", `"k005" (0 keys copied)`, "neighbour (5 keys copied)", `"k005" (the last step`, "neighbour (the last step", "deleting",
	} {
		want := p.table("t").fill(10, step)
		shard, sizes := p.table("t").awaitStep(step)
		p.kill(leaderOf(shard))
		p.table("t").requireContents(want) // after a fence, this needs a successor to activate the range
		p.start(leaderOf(shard))
		p.table("t").await(func(all []kv.Shard) bool { return len(all) == len(sizes) && copiesByNode(all) != nil })
		p.table("t").awaitSizes(sizes...)
		p.table("t").at(p.running[leaderOf(shard)].Client).requireContents(want)
	}
}

func TestARequestThatAHandoverOutlastsNamesTheShardAndWritesNothing(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx := testContext(t)
	n := must(kvnode.Open(ctx, withShardDelays(local(t, "a"), slowHandovers())))
	defer closeNode(t, n)
	s := shardedTable{t, clientOf(t, n), "t"}
	s.create(kv.ShardPolicy{Min: 2, Max: 2})
	source, split := s.awaitSizes(0)[0], make(chan error, 1)
	go func() { split <- n.SplitShard(ctx, "t", "k") }()
	var refused []string
	for i := 0; len(split) == 0; i++ {
		soon, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		if err := n.Set(soon, "t", shardKey(i), nil); errors.Is(err, kv.ErrNotReady) {
			require.ErrorContains(t, err, "of table t")
			require.True(t, len(refused) > 0 || strings.Contains(err.Error(), source.ID), err)
			refused = append(refused, shardKey(i))
		}
		<-soon.Done()
		cancel()
	}
	require.NoError(t, <-split)
	require.NotEmpty(t, refused)
	for _, key := range refused {
		require.ErrorIs(t, errOf(n.Get(ctx, "t", key)), kv.ErrNotFound)
	}
}

func TestADropDuringASplitHarmsNoOtherTable(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	s := startShardProcesses(t, slowHandovers(), "a", "b", "c").table("t")
	other := s.named("other")
	other.create(kv.ShardPolicy{Min: 2, Max: 2})
	for _, step := range []string{"preparing a split", "keys copied", "the last step"} {
		s.create(kv.ShardPolicy{Max: 2})
		s.requireContents("")
		s.fill(10, step)
		want := other.fill(10, step)
		s.awaitStep(step)
		s.drop()
		other.requireContents(want)
	}
	other.splitAt("k005")
	other.awaitSizes(5, 5)
	require.Len(t, must(s.client.Tables(t.Context())), 2)
}

func TestOnlyTheShardsOfAKilledLeaderPause(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, p := testContext(t), startShardProcesses(t, shortShardDelays(), "a", "b", "c")
	s := p.table("t")
	s.create(kv.ShardPolicy{Min: 2, Max: 2})
	s.splitAt("m")
	before := s.await(func(all []kv.Shard) bool { return copiesByNode(all) != nil && leaderOf(all[0]) != leaderOf(all[1]) })
	p.kill(leaderOf(before[0]))
	s = p.table("t")
	for _, key := range []string{"z", "a"} { // one attempt each
		require.EqualValues(t, 1, must(s.client.Incr(ctx, "t", key, 1)).Number)
	}
	require.Equal(t, leaderOf(before[1]), leaderOf(s.shards()[1]))
}

func TestANodeThatWasAwayFindsTheNewShards(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, dir := testContext(t), t.TempDir()
	l := lab(t, func(c *kvnode.Config) { c.DataDir = map[string]string{"a": dir}[c.Name] }, "a", "away")
	s := shardedTable{t, clientOf(t, l.Node("a")), "t"}
	s.create(kv.ShardPolicy{Max: 4, Keys: 10})
	want := s.fill(10, "old")
	s.splitAt("k005")
	s.at(clientOf(t, l.Node("away"))).requireContents(want)
	l.Cut([]string{"a"}, []string{"away"})
	require.NoError(t, s.client.MergeShard(ctx, "t", "k005"))
	s.splitAt("k002", "k007")
	want = s.fill(10, "new")
	l.Heal()
	require.Equal(t, want, pairsOf(l.Node("away").Scan(ctx, "t", kv.Query{})))
}

func TestCopiesFollowTheNodesThatComeAndGo(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	delays := shortShardDelays()
	delays.Long = 4 * time.Second
	p := startShardProcesses(t, delays, "a", "b", "c")
	s := p.table("t", "b", "c")
	s.create(kv.ShardPolicy{Max: 4, Keys: 12})
	want := s.fill(40, "v")
	awaitEven := func(names ...string) {
		t.Helper()
		s.await(func(all []kv.Shard) bool {
			return !slices.ContainsFunc(names, func(name string) bool { return copiesByNode(all)[name] != 12/len(names) })
		})
		s.requireContents(want)
	}
	requireNoCopyAt := func(name string) {
		t.Helper()
		for _, shard := range s.shards() {
			require.False(t, slices.ContainsFunc(shard.Copies, func(c kv.ShardCopy) bool { return c.Node == name }), "%+v", shard)
		}
	}
	awaitEven("a", "b", "c")

	p.start("d")
	awaitEven("a", "b", "c", "d")
	p.kill("c")
	awaitEven("a", "b", "d")

	p.forgetOnLeave = true
	p.start("leaves")
	awaitEven("a", "b", "d", "leaves")
	p.stop("leaves")
	requireNoCopyAt("leaves")

	p.start("e")
	retryUntil(t, kv.ErrMemberConnected, func() error { return s.client.Forget(t.Context(), "d") })
	requireNoCopyAt("d")
	awaitEven("a", "b", "e")
	require.True(t, must(p.running["d"].Status(t.Context())).Consistent.Shards.IsLeaving)
	require.ErrorContains(t, s.client.Forget(t.Context(), "e"), "too few other nodes")
}

func TestAllNodesCanLeaveAtOnce(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, dir, names := testContext(t), t.TempDir(), []string{"a", "b", "c"}
	l := lab(t, func(c *kvnode.Config) { c.DataDir, c.ForgetOnLeave = filepath.Join(dir, c.Name), true }, names...)
	shardedTable{t, clientOf(t, l.Node("a")), "t"}.create(kv.ShardPolicy{Max: 1})
	require.NoError(t, atOnce(len(names), func(i int) error { return l.Node(names[i]).Close(ctx) }))
}

func TestTheLogSaysWhenShardsAreUnavailable(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	dir := t.TempDir()
	logger, log := captureLog()
	l := lab(t, func(c *kvnode.Config) { c.DataDir, c.Logger = map[string]string{"a": dir}[c.Name], logger }, "a", "b")
	shardedTable{t, clientOf(t, l.Node("b")), "t"}.create(kv.ShardPolicy{Max: 1})
	l.Cut([]string{"a"}, []string{"b"})
	await(t, func() bool { return strings.Contains(log(), "shards are unavailable") })
	l.Heal()
	await(t, func() bool { return strings.Contains(log(), "available again") })
}

func TestANodeCanBeRemovedAsSoonAsFewerVotersAreNamed(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, dir := testContext(t), t.TempDir()
	l := lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, "a", "b", "c")
	a := l.Node("a")
	shardedTable{t, clientOf(t, a), "t"}.create(kv.ShardPolicy{Max: 1})
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a"}) })
	require.ErrorIs(t, a.Forget(ctx, "c"), kv.ErrMemberConnected, "its copies have moved away")
}
