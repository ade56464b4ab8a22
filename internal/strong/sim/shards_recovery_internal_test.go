package sim

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestCopyFromBeforeASplitTakesNoKeysFromAHealthyShard(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		_, copies := s.shardAt(ctx, 0)
		others := except(s.cluster.all, copies...)
		s.via = others[0]
		leader, finish := s.interrupt(isRangeChange, func() { s.split(ctx, "m") })
		stale := except(copies, leader)[0]
		s.net.isolate(stale.node, time.Hour)
		finish()
		id, _ := s.shardAt(ctx, 1)
		seating := shard.Seating{Epoch: leader.shards.status(id).Roster.Epoch}
		for _, h := range append(others, leader) {
			seating.Seats = append(seating.Seats, shard.Seat{Address: s.address(h.shards), Votes: true})
		}
		require.NoError(t, strong.Client{Node: shardCaller{leader.shards.process, leader}, Shard: id}.Reseat(ctx, seating))
		s.sleep(3 * time.Second)
		s.set(ctx, "a=1 x=1")
		s.lose(except(copies, stale)...)
		s.net.isolate(stale.node, 0)
		s.repair(ctx)
		require.Equal(t, "a=0 h=0 x=1", s.dump(ctx))
	})
}

func TestOvertakenRepairChangesNothing(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		_, copies := s.shardAt(ctx, 0)
		s.via = copies[0]
		s.lose(copies[1:]...)
		s.sleep(3 * time.Second)
		var err error
		isResuming := func(*strong.Call) bool { return s.counts["shards: recovered"] > 0 }
		_, finish := s.interrupt(isResuming, func() { _, err = s.via.recoverShards(ctx) })
		s.repair(ctx)
		s.split(ctx, "m")
		finish()
		require.Equal(t, "a=0 h=0 x=0", s.dump(ctx))
		require.ErrorContains(t, err, "another recovery has begun")
	})
}

func TestLastCopyOfAMergedShardIsDeleted(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		s.split(ctx, "m")
		s.sleep(5 * time.Second) // until the two shards share only one node
		_, left := s.shardAt(ctx, 0)
		id, right := s.shardAt(ctx, 1)
		stale := except(right, left...)[0]
		s.via = except(left, right...)[0]
		s.net.isolate(stale.node, time.Hour)
		s.sleep(3 * time.Second)
		s.merge(ctx)
		s.lose(except(right, stale)...)
		s.net.isolate(stale.node, 0)
		require.True(t, s.within(20*time.Second, func() bool { return stale.shards.status(id).Applied == 0 }))
		require.Equal(t, "a=0 h=0 x=0", s.dump(ctx))
	})
}

func TestRepeatedRepairCreatesNoFurtherShard(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		_, copies := s.shardAt(ctx, 0)
		s.via = except(s.cluster.all, copies...)[0]
		s.lose(copies...)
		s.recover(s.via.node)
		s.lose(except(s.cluster.all, s.via)...)
		s.sleep(3 * time.Second)
		_, finish := s.interrupt(isRangeChange, func() { _, _ = s.via.recoverShards(ctx) })
		s.repair(ctx)
		finish()
		replicas := s.via.shards.core.Status().Shards
		maps.DeleteFunc(replicas, func(_ shard.ID, r shard.Status) bool { return r.Applied == 0 })
		require.Len(t, replicas, 1)
		require.Empty(t, s.dump(ctx))
	})
}

func TestDropRetiresAShardThatAnUnfinishedRepairHasStopped(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		first, copies := s.shardAt(ctx, 0)
		s.via = copies[0]
		s.interrupt(isRangeChange, func() { _ = s.store().SplitShard(ctx, shardedTable, "m") })
		s.lose(copies[1:]...)
		s.sleep(3 * time.Second)
		isSecondResume := func(c *strong.Call) bool { return isRangeChange(c) && c.Shard != first }
		s.interrupt(isSecondResume, func() { _, _ = s.via.recoverShards(ctx) })
		require.NoError(t, s.store().DropTable(ctx, shardedTable))
		require.True(t, s.within(20*time.Second, func() bool { return len(s.via.shards.core.Status().Shards) == 0 }))
	})
}

func TestWatchStartsAgainIfAMergedShardIsLost(t *testing.T) {
	t.Parallel()
	withShards(t, 7, func(ctx context.Context, s *shardScenario) {
		var seats []shard.Seat
		for _, n := range s.nodes {
			seats = append(seats, shard.Seat{Address: s.address(n), Votes: true})
		}
		s.reseat(ctx, seats)
		s.split(ctx, "m")
		s.sleep(5 * time.Second) // until the two shards share no node
		_, right := s.shardAt(ctx, 1)
		s.via = except(s.cluster.all, right...)[0]
		_, token := s.changesSince(ctx, kv.SinceNow)
		s.merge(ctx)
		s.lose(right...)
		s.repair(ctx)
		changes, _ := s.changesSince(ctx, token)
		require.Contains(t, changes, "a=0 h=0 x=0")
	})
}

func TestDrainedNodeGetsCopiesAgainWhenItIsStarted(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		drained := s.cluster.all[2]
		s.sleep(3 * time.Second) // until its disk has its registration
		drained.leave()
		drained.crash()
		s.spawn(func() { _, _ = s.via.cluster.Drain(ctx, drained.name) })
		s.sleep(100 * ms)
		s.net.isolate(drained.node, 500*ms)
		drained.start()
		s.sleep(10 * time.Second)
		_, copies := s.shardAt(ctx, 0)
		require.Len(t, copies, 3)
	})
}

func TestMoveIsGivenUpIfItsRemainingVotersLackAMajority(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		others := except(s.cluster.all, s.cluster.all[s.leader().index])
		drained, lost := others[0], others[1]
		s.via = drained
		isMove := func(c *strong.Call) bool { return c.Request != nil && c.Request.Verb == shard.Reseat }
		_, finish := s.interrupt(isMove, func() { _, _ = s.via.cluster.Drain(ctx, drained.name) })
		s.lose(lost)
		s.repair(ctx)
		finish()
		s.sleep(70 * time.Second) // a disk counts as absent after a minute
		_, copies := s.shardAt(ctx, 0)
		require.Len(t, copies, 1)
	})
}
