package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// contextsOf writes the key k of table t a few times at a node, and returns the contexts.
func (s *scenario) contextsOf(i int) (all []string) {
	s.t.Helper()
	for range 5 {
		written, err := s.at(i).Put(s.t.Context(), "t", []kv.KV{{Key: "k"}}, kv.WriteOptions{})
		require.NoError(s.t, err)
		all = append(all, written.Contexts...)
	}
	return all
}

// startOver wipes all disks, and bootstraps a new group with the table t.
func (s *scenario) startOver(ctx context.Context) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.crash()
	}
	for _, n := range s.nodes {
		n.swapDisk(store.NewMemory(), false)
	}
	s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
	require.NoError(s.t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
}

func TestNewGroupRepeatsNoVersionOfItsPredecessor(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		before := s.contextsOf(0)
		s.startOver(ctx)
		for _, now := range s.contextsOf(0) {
			require.NotContains(t, before, now)
		}
	})
}

func TestVersionsStayExactInJSONWhateverTheClockSays(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}}, func(s *scenario) {
		s.nodes[0].skew = 233 * 365 * 24 * time.Hour
		s.begin(shard.Rules{})
		require.Less(t, s.nodes[0].status(strong.Data).Version, shard.Version(1<<53-1<<49))
	})
}

func TestTwoRecoveriesFromEqualCopiesShareNoVersion(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		for _, n := range s.nodes {
			s.net.isolate(n, time.Minute)
		}
		s.sleep(3 * time.Second)
		for _, n := range s.nodes[:2] {
			require.NoError(t, n.Call(ctx, strong.Call{Recovery: &strong.Recovery{}}).Err)
		}
		s.sleep(time.Second)
		one := s.contextsOf(0)
		for _, other := range s.contextsOf(1) {
			require.NotContains(t, one, other)
		}
	})
}

// catchUp returns the marks and keys of a watch of t up to the first Synced mark, and that mark's
// token.
func (s *scenario) catchUp(ctx context.Context, since string) (seen []string, token string) {
	s.t.Helper()
	changes, err := s.at(0).WatchSince(ctx, "t", kv.Pattern{}, since)
	require.NoError(s.t, err)
	for c, err := range changes {
		if require.NoError(s.t, err); c.Mark == kv.Synced {
			return seen, c.Token
		}
		seen = append(seen, string(c.Mark)+c.Entry.Key)
	}
	return seen, ""
}

func TestResumeTokenOfAnotherGroupBeginsWithAReset(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
		var token string
		withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
			s.nodes[0].skew = skew
			s.startOver(ctx)
			s.contextsOf(0)
			s.sleep(time.Second)
			_, token = s.catchUp(ctx, kv.SinceNow)
			seen, _ := s.catchUp(ctx, token)
			require.Empty(t, seen)
		})
		withTable(t, 2, shard.Rules{}, func(ctx context.Context, s *scenario) {
			s.fill("t", "other")
			for _, callOpts := range []kv.CallOptions{{}, {Local: true}} {
				seen, _ := s.catchUp(kv.WithCallOptions(ctx, callOpts), token)
				require.Equal(t, []string{string(kv.Restarted), "other"}, seen)
			}
		})
	}
}
