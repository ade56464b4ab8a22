package sim

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

func TestReadersWhoShareAViewEachFindTheirOwnTable(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *stage) {
		const numTables = 12 // more than a view keeps in memory
		name := func(i int) string { return "t" + strconv.Itoa(i%numTables) }
		for i := range numTables {
			require.NoError(t, s.at(0).CreateTable(ctx, name(i), kv.TableOptions{}))
			s.fill(name(i), name(i))
		}
		s.together(3*numTables, func(i int) { require.NoError(t, errOf(s.at(0).Get(ctx, name(i), name(i)))) })
	})
}
