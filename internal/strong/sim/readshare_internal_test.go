package sim

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/readshare"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

func TestPipelinedReadsShareOnlyALinearizableView(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // so that the view does not expire
		withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
			var batch readshare.Batch
			defer batch.Reset()
			require.NoError(t, errOf(putOne(ctx, s.at(0), "1")))
			node := &rounds{Caller: s.behind(func(leader *tables.Store) { require.NoError(t, errOf(putOne(ctx, leader, "2"))) }).process}
			at, version := tables.New(node), uint64(0)
			read := func(o kv.CallOptions) string {
				version, o.Report = 0, func(v kv.VersionInfo) { version = v.Version }
				value, written, err := at.Value(kv.WithCallOptions(readshare.NewContext(ctx, &batch), o), "t", "k")
				require.NoError(t, err)
				require.GreaterOrEqual(t, version, uint64(written))
				return string(value)
			}
			require.Equal(t, "1", read(kv.CallOptions{Local: true}))
			for range 3 {
				require.Equal(t, "2", read(kv.CallOptions{}))
			}
			require.Equal(t, "r", node.asked)
			require.NoError(t, errOf(putOne(ctx, s.at(0), "3")))
			require.Equal(t, "3", read(kv.CallOptions{AtLeast: version + 1}))
		})
	})
}
