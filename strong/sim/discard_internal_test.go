package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

func TestSlowWatchOfADroppedTableEndsWhereItsValuesAreGone(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		began := s.nodes[0].status(strong.Data).Version
		quick := s.follow(ctx, s.nodes[1], "*", kv.SinceNow, 0)
		slow := s.follow(ctx, s.nodes[2], "*", kv.SinceNow, time.Minute)
		s.fill("t", "a")
		s.sleep(time.Second) // the slow watcher has read a, and pauses
		s.fill("t", "b")
		require.NoError(t, s.at(0).DropTable(ctx, "t"))
		require.NoError(t, s.at(0).Tidy(ctx))
		s.sleep(70 * time.Second)

		require.Equal(t, []string{"synced", "a", "b"}, quick.seen)
		require.Equal(t, []string{"synced", "a"}, slow.seen)
		require.ErrorIs(t, quick.err, kv.ErrNoTable)
		require.ErrorIs(t, slow.err, kv.ErrNoTable)
		for _, n := range s.nodes {
			var discarded []string
			_, err := n.client().Changes(ctx, began, func(e shard.Entry) {
				if e.Fate == shard.Discarded {
					discarded = append(discarded, e.Key.Name())
				}
			})
			require.NoError(t, err)
			require.Equal(t, []string{"a", "b"}, discarded)
		}
	})
}
