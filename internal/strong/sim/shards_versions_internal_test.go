package sim

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// nextToken writes the key x, and returns its version, as a lock does.
func (s *shardScenario) nextToken(ctx context.Context) uint64 {
	s.t.Helper()
	s.set(ctx, "x=1")
	token, err := strconv.ParseUint(s.entry(ctx, "x").Context, 10, 64)
	require.NoError(s.t, err)
	return token
}

// recreate drops the table, and creates it with at most so many shards, or without any.
func (s *shardScenario) recreate(ctx context.Context, shards int) {
	s.t.Helper()
	require.NoError(s.t, s.store().DropTable(ctx, shardedTable))
	require.NoError(s.t, s.store().CreateTable(ctx, shardedTable, kv.TableOptions{Shards: kv.ShardPolicy{Max: shards}}))
}

func (s *scenario) setClocks(skew time.Duration) {
	for _, n := range s.nodes {
		n.skew = skew
	}
}

func TestVersionsOfARecreatedTableNeverFall(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{0, -time.Hour} {
		withShards(t, 3, func(ctx context.Context, s *shardScenario) {
			s.setClocks(skew)
			for _, shards := range []int{0, 4, 4, 0} {
				for range 20 { // more than the main shard commits meanwhile
					s.nextToken(ctx)
				}
				before := s.nextToken(ctx)
				s.recreate(ctx, shards)
				require.Greater(t, s.nextToken(ctx), before, "%d shards, skew %v", shards, skew)
			}
		})
	}
}

func TestVersionsOfATableRecreatedAfterARecoveryNeverFall(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{0, 4} {
		withShards(t, 3, func(ctx context.Context, s *shardScenario) {
			s.forgetInMain(ctx, func() {})
			before := s.nextToken(ctx)
			s.recreate(ctx, shards)
			require.Greater(t, s.nextToken(ctx), before, "%d shards", shards)
		})
	}
}

func TestVersionsOfALostShardAreNotUsedAgainWhateverTheClockSays(t *testing.T) {
	t.Parallel()
	withShards(t, 5, func(ctx context.Context, s *shardScenario) {
		before := s.nextToken(ctx)
		_, copies := s.shardAt(ctx, 0)
		s.via = except(s.cluster.all, copies...)[0]
		s.setClocks(-365 * 24 * time.Hour)
		s.lose(copies...)
		s.lose(except(s.cluster.all, s.via)...)
		s.recover(s.via.node)
		s.repair(ctx)
		require.Greater(t, s.nextToken(ctx), before)
	})
}

func TestRecoveryFromACopyThatMissedARaiseKeepsVersionsGrowing(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		s.recreate(ctx, 0)
		s.sleep(10 * time.Second) // until the former shard has retired
		outdated := s.via.disk.synced()
		s.setClocks(365 * 24 * time.Hour)
		s.recreate(ctx, 4)
		s.recreate(ctx, 0)
		before := s.nextToken(ctx)
		s.lose(except(s.cluster.all, s.via)...)
		s.via.swapDisk(outdated, false)
		s.recover(s.via.node)
		require.Greater(t, s.nextToken(ctx), before)
	})
}

func TestVersionsContinueAfterARestoreIntoANewCluster(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{0, 4} {
		var file bytes.Buffer
		var before uint64
		withShards(t, 3, func(ctx context.Context, s *shardScenario) {
			s.forgetInMain(ctx, func() {})
			s.recreate(ctx, shards)
			s.nextToken(ctx)
			backup, err := s.store().Backup(ctx, nil)
			require.NoError(t, err)
			defer backup.Close()
			to, err := archive.NewWriter(&file, archive.Head{HasShards: backup.HasShards(), StrongVersion: backup.Version()})
			require.NoError(t, err)
			require.NoError(t, errors.Join(backup.Write(ctx, to), to.Close()))
			before = s.nextToken(ctx)
		})
		for _, mode := range []kv.RestoreMode{kv.RestoreReplace, kv.RestoreMerge} {
			withShards(t, 3, func(ctx context.Context, s *shardScenario) {
				s.split(ctx, "m")
				_, err := s.store().Restore(ctx, bytes.NewReader(file.Bytes()), kv.RestoreOptions{Mode: mode})
				require.NoError(t, err)
				require.Greater(t, s.nextToken(ctx), before, "%d shards, mode %v", shards, mode)
			})
		}
	}
}
