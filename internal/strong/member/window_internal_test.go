package member

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestSmallNodeProposesOneLargestWriteAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeWindow{limit: memlimit.New(memlimit.MinBytes)}
		sizeOf := func(bytes int) int64 {
			return w.sizeOf(&shard.Request{Writes: []shard.Write{{Key: "k", Value: make([]byte, bytes)}}})
		}
		require.Zero(t, sizeOf(100))
		largest := sizeOf(kv.MaxValueBytes)
		require.NoError(t, w.acquire(t.Context(), largest))
		require.ErrorIs(t, w.acquire(t.Context(), largest), kv.ErrOverloaded)
		time.AfterFunc(windowTimeout/2, func() { w.bytes.Release(largest) })
		require.NoError(t, w.acquire(t.Context(), largest))

		w.limit.Set(8 << 30)
		require.Zero(t, sizeOf(kv.MaxValueBytes))
	})
}
