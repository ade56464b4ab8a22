package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// restartAll stops all nodes gracefully at once, and starts them again after meanwhile has returned.
func (s *scenario) restartAll(meanwhile func()) {
	s.together(len(s.nodes), func(i int) {
		s.nodes[i].leave()
		s.nodes[i].crash()
	})
	meanwhile()
	for _, n := range s.nodes {
		n.start()
	}
}

// requireExpiryAt checks that a key exists a tenth of a second before a time, and not slack after it.
func (s *scenario) requireExpiryAt(end, slack time.Duration, get func() error) {
	s.t.Helper()
	s.sleep(end - s.now - 100*ms)
	require.NoError(s.t, get())
	s.sleep(100*ms + slack)
	require.ErrorIs(s.t, get(), kv.ErrNotFound)
}

func TestGracefulRestartsOfAllNodesDoNotStopTime(t *testing.T) {
	t.Parallel()
	const ttl = 40 * time.Second
	for _, nodes := range []int{1, 3} {
		withShards(t, nodes, func(ctx context.Context, s *shardScenario) {
			require.NoError(t, s.store().CreateTable(ctx, "plain", kv.TableOptions{}))
			end := s.now + ttl
			for _, table := range []string{"plain", shardedTable} {
				require.NoError(t, s.store().Set(ctx, table, "k", nil, kv.WriteOptions{TTL: new(ttl)}))
			}
			for range 4 {
				s.sleep(6 * time.Second)
				s.restartAll(func() { s.sleep(time.Second) })
			}
			s.together(2, func(i int) {
				s.requireExpiryAt(end, time.Second, func() error { return errOf(s.store().Get(ctx, []string{"plain", shardedTable}[i], "k")) })
			})
		})
	}
}

func TestDowntimeCountsOnlyIfTheUptimeProvesIt(t *testing.T) {
	t.Parallel()
	const ttl, downtime = 30 * time.Second, 5 * time.Second
	for _, c := range []struct {
		boots      int
		skew, lost time.Duration
	}{
		{skew: time.Hour},
		{boots: 1, lost: downtime},
		{boots: 1, skew: time.Hour, lost: downtime},
	} {
		withNodes(t, []strong.Config{{}}, func(s *scenario) {
			s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
			require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
			end := s.now + ttl
			s.putExpiring(ttl, 0, "k")
			s.sleep(6 * time.Second)
			s.restartAll(func() {
				s.sleep(downtime)
				s.nodes[0].boots, s.nodes[0].skew = c.boots, c.skew
			})
			s.requireExpiryAt(end+c.lost, 300*ms, func() error { return errOf(s.at(0).Get(t.Context(), "t", "k")) })
		})
	}
}

func TestAgeFromAnEarlierStopShortensNoLaterTimeToLive(t *testing.T) {
	t.Parallel()
	const ttl = 20 * time.Second
	withNodes(t, slices.Repeat([]strong.Config{{}}, 3), func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
		s.putExpiring(time.Hour, 0, "other")
		s.restartAll(func() { s.sleep(time.Minute) })
		s.converge()
		end := s.now + ttl
		s.putExpiring(ttl, 0, "k")
		for _, n := range s.nodes {
			n.crash()
			n.skew = time.Hour
			n.start()
		}
		s.requireExpiryAt(end, 2*time.Second, func() error { return errOf(s.at(0).Get(t.Context(), "t", "k")) })
	})
}
