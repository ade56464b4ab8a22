package content_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
)

func TestMemberWithoutSlotsIsEmptyOnlyOnceItHasNoChunks(t *testing.T) {
	for _, hasChunk := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, a, b := newPair()
			if hasChunk {
				_, finish := a.upload(t, 200)
				require.NoError(t, finish())
			}
			a.placements[1].Slots = source.NoSlots
			cfg := a.process.cfg
			cfg.Scheduler = content.Goroutines{}
			n := content.NewNode(cfg)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			n.Run(ctx, time.Hour, time.Hour)
			require.Equal(t, !hasChunk, n.IsEmpty(a.process.Members()[1]))
			w.start(b)
			require.False(t, n.IsEmpty(a.process.Members()[1]), "it has restarted since")
		})
	}
}
