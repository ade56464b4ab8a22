package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// forgetInMain makes a change, and then recovers the main shard from a copy that lacks it. The table's
// shard is recovered with the change.
func (s *shardScenario) forgetInMain(ctx context.Context, change func()) {
	before := s.via.disk.synced()
	change()
	s.sleep(time.Second)
	s.lose(except(s.cluster.all, s.via)...)
	s.via.swapDisk(before, false)
	s.recover(s.via.node)
	s.repair(ctx)
}

func TestAlterTakesEffectAfterTheMainShardHasLostEarlierOnes(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.forgetInMain(ctx, func() {
			s.alterTTL(ctx, time.Hour)
			s.alterTTL(ctx, 2*time.Hour)
		})
		s.alterTTL(ctx, 3*time.Hour)
		require.Equal(t, 3*time.Hour, s.appliedTTL(ctx))
	})
}

func TestShardsGiveUpOptionsThatTheMainShardHasLost(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.forgetInMain(ctx, func() { s.alterTTL(ctx, time.Hour) })
		meta := strong.Client{Node: s.via.process, Shard: strong.Meta} // its log may end before the creation
		_, err := meta.Write(ctx, nil, shard.Write{Key: shard.Table(0).Key(shardedTable), Delete: true})
		require.NoError(t, err)
		s.sleep(3 * time.Second)
		require.Zero(t, s.appliedTTL(ctx))
	})
}

func TestDropThatTheMainShardHasLostIsRepeated(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.forgetInMain(ctx, func() { require.NoError(t, s.store().DropTable(ctx, shardedTable)) })
		s.sleep(3 * time.Second)
		require.NoError(t, s.store().CreateTable(ctx, shardedTable, kv.TableOptions{Shards: kv.ShardPolicy{Max: 4}}))
		require.Empty(t, s.dump(ctx))
	})
}

func TestLastCopyOfADroppedTableIsDeleted(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		id, copies := s.shardAt(ctx, 0)
		stale := copies[0]
		s.via = copies[1]
		s.net.isolate(stale.node, time.Hour)
		s.sleep(3 * time.Second)
		require.NoError(t, s.store().DropTable(ctx, shardedTable))
		s.lose(copies[1:]...)
		s.sleep(3 * time.Second)
		s.net.isolate(stale.node, 0)
		s.via = stale
		s.repair(ctx)
		require.True(t, s.within(10*time.Second, func() bool { return stale.shards.status(id).Applied == 0 }))
	})
}
