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

func TestSizeOfATableIsRightAfterExpiryADropASnapshotAndARecovery(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		has := func(at, keys int, bytes int64) {
			info, err := s.at(at).Table(ctx, "t")
			require.NoError(t, err)
			require.Equal(t, []any{keys, bytes}, []any{info.Keys, info.Bytes})
			require.NoError(t, checkSizes(ctx, s.nodes[at].client()))
		}
		s.fill("t", "a", "bb", "ccc")
		require.NoError(t, errOf(s.at(1).Put(ctx, "t", []kv.KV{{Key: "a", Value: []byte("1234")}}, kv.WriteOptions{TTL: new(time.Second)})))
		require.NoError(t, errOf(s.at(1).Delete(ctx, "t", []string{"bb", "absent"}, kv.WriteOptions{})))
		has(2, 2, 8)
		s.sleep(2 * time.Second)
		has(2, 1, 3)

		require.NoError(t, s.at(0).DropTable(ctx, "t"))
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		has(0, 0, 0)
		require.NoError(t, s.at(0).Tidy(ctx))
		s.fill("t", "dddd")

		late := s.addNode(strong.Config{})
		late.start()
		s.reseat(ctx, append(s.seats, shard.Seat{Address: s.address(late)}))
		s.converge()
		has(late.index, 1, 4)

		for _, n := range s.nodes[:late.index] {
			n.crash()
		}
		s.sleep(time.Second)
		require.NoError(t, late.Call(ctx, strong.Call{Recovery: &strong.Recovery{}}).Err)
		has(late.index, 1, 4)
	})
}
