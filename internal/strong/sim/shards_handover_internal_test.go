package sim

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestLateCopyStepOfAFormerLeaderChangesNothing(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		former, finish := s.interrupt(isCopyStep, func() { s.split(ctx, "m") })
		former.shards.enqueue(strong.Leave{})
		require.True(t, s.within(10*time.Second, func() bool { return s.counts["shards: split"] > 0 }))
		s.set(ctx, "x=1")
		finish()
		s.sleep(time.Second)
		require.Equal(t, "a=0 h=0 x=1", s.dump(ctx))
	})
}

func TestVersionsAndReceiptsSurviveASplit(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		version := func() uint64 {
			v, err := strconv.ParseUint(s.entry(ctx, "x").Context, 10, 64)
			require.NoError(t, err)
			return v
		}
		once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "once"})
		s.set(once, "x=1")
		before := version()
		s.split(ctx, "m")
		require.Equal(t, before, version())
		s.set(ctx, "x=2")
		require.Greater(t, version(), before)
		s.set(once, "x=1")
		require.Equal(t, "a=0 h=0 x=2", s.dump(ctx))
	})
}

func TestAlterDuringASplitReachesTheNewShard(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		_, finish := s.interrupt(isCopyStep, func() { s.split(ctx, "m") })
		s.alterTTL(ctx, time.Hour)
		s.cluster.beforeCall = func(_ context.Context, _ *shardHost, c *strong.Call) {
			if isControl(c) && !isRangeChange(c) && c.Request.Writes[0].Key == sharding.DescriptorKey {
				s.sleep(time.Minute) // the planner would make up for it, but too late
			}
		}
		finish()
		require.Equal(t, time.Hour, s.appliedTTL(ctx))
	})
}

func TestSlowActivationLosesNoKeyAndExpiresNoneTwice(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		require.NoError(t, s.store().Set(ctx, shardedTable, "y", []byte("0"), kv.WriteOptions{TTL: new(3 * time.Second)}))
		_, token := s.changesSince(ctx, kv.SinceNow)
		_, finish := s.interrupt(isActivation, func() { s.split(ctx, "m") })
		s.sleep(4 * time.Second)
		finish()
		s.sleep(time.Second)
		require.Equal(t, "a=0 h=0 x=0", s.dump(ctx))
		changes, _ := s.changesSince(ctx, token)
		require.Equal(t, "y=", changes)
	})
}

func TestMergeIsWithdrawnIfItsDestinationHasSplit(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.split(ctx, "m")
		var err error
		_, finish := s.interrupt(isControl, func() { err = s.store().MergeShard(ctx, shardedTable, "m") })
		s.split(ctx, "e")
		finish()
		require.Equal(t, "a=0 h=0 x=0", s.dump(ctx))
		require.ErrorIs(t, err, kv.ErrNotReady)
	})
}

func TestWatchKeepsTheOrderOfAKeyAcrossAMerge(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.split(ctx, "m")
		_, token := s.changesSince(ctx, kv.SinceNow)
		s.set(ctx, "x=1")
		s.merge(ctx)
		s.set(ctx, "x=2")
		changes, _ := s.changesSince(ctx, token)
		require.Equal(t, "x=1 x=2", changes)
	})
}

func TestWatchStartsAcrossAMergeAndASplitAtTheSameKey(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.split(ctx, "m")
		var token string
		right, _ := s.shardAt(ctx, 1)
		isRead := func(c *strong.Call) bool { return c.Shard == right && c.Command == nil && c.Read.Prefetch == "" }
		_, finish := s.interrupt(isRead, func() { _, token = s.changesSince(ctx, kv.SinceNow) })
		s.merge(ctx)
		s.split(ctx, "m")
		s.sleep(time.Second) // until the node's map has the new shard
		finish()
		s.set(ctx, "a=1 x=1")
		changes, _ := s.changesSince(ctx, token)
		require.Equal(t, "a=1 x=1", changes)
	})
}

func TestReceiptKeepsItsExpiryTimesInAShardWithAnotherClock(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		require.NoError(t, s.store().Set(ctx, shardedTable, "x", []byte("1"), kv.WriteOptions{TTL: new(3 * time.Hour)}))
		once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "once"})
		replace := func() {
			written, err := s.store().Put(once, shardedTable, []kv.KV{{Key: "x", Value: []byte("2")}}, kv.WriteOptions{})
			require.NoError(t, err)
			require.Equal(t, 3*time.Hour, written.Previous[0].TTL.Round(time.Minute))
		}
		replace()
		for _, n := range s.nodes {
			n.skew = time.Hour
		}
		s.split(ctx, "m")
		replace()
	})
}

func TestDestinationThatLosesItsOnlyVoterRetires(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		var id shard.ID
		creator, finish := s.interrupt(func(c *strong.Call) bool {
			id = c.Shard
			return c.Request != nil && c.Request.Verb == shard.Reseat
		}, func() { _ = s.store().SplitShard(ctx, shardedTable, "m") })
		s.spawn(finish)
		learner := except(s.cluster.all, creator)[0].shards
		for learner.status(id).Applied == 0 {
			s.sleep(ms)
		}
		s.lose(creator)
		require.True(t, s.within(30*time.Second, func() bool { return learner.status(id).Applied == 0 }))
	})
}
