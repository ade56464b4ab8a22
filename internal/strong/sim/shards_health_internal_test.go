package sim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

func (s *shardScenario) createScratchTable(ctx context.Context) {
	require.NoError(s.t, s.store().CreateTable(ctx, scratchTableName, kv.TableOptions{Shards: kv.ShardPolicy{Max: 4}}))
}

// stopLastNode leaves two of three nodes, so that a new shard gets only two voters.
func (s *shardScenario) stopLastNode() *shardHost {
	h := s.cluster.all[2]
	h.crash()
	s.sleep(5 * time.Second)
	return h
}

func (h *shardHost) problems() string {
	health := h.cluster.Health()
	return strings.Join(slices.Concat(health.Unavailable, health.AtRisk), "\n")
}

func TestHealthCoversATableBeforeItIsPublished(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		type creator struct{}
		absent, isSeated, isHeld := s.stopLastNode(), false, true
		s.cluster.beforeCall = func(ctx context.Context, _ *shardHost, call *strong.Call) {
			if ctx.Value(creator{}) != nil {
				s.within(timeLimit, func() bool { return !isSeated || !isHeld })
				isSeated = isSeated || call.Shard != 0
			}
		}
		creation := s.spawn(func() { s.createScratchTable(context.WithValue(ctx, creator{}, true)) })
		require.True(t, s.within(time.Second, func() bool { return isSeated }))
		absent.start()
		s.sleep(2 * time.Second)
		for _, h := range s.cluster.all {
			require.Nil(t, h.cluster.Table(scratchTableName))
			require.Contains(t, h.problems(), "table "+scratchTableName)
			require.Equal(t, 1, h.cluster.Stats().AtRisk)
		}
		isHeld = false
		s.join(creation)
		require.True(t, s.within(5*time.Second, s.cluster.isGreen))
	})
}

func TestHealthCoversATableAsSoonAsItIsCreated(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.stopLastNode()
		s.createScratchTable(ctx)
		require.Contains(t, s.via.problems(), "table "+scratchTableName)
	})
}

func TestHealthIgnoresADroppedTable(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.stopLastNode()
		require.NoError(t, s.store().DropTable(ctx, shardedTable))
		s.sleep(2 * shardStepInterval)
		require.Empty(t, s.via.problems())
	})
}

func TestHealthStopsWaitingForATableThatARecoveryHasLost(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.forgetInMain(ctx, func() { s.createScratchTable(ctx) })
		require.True(t, s.within(time.Minute, func() bool { return s.via.problems() == "" }), s.via.problems())
	})
}
