package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/redis"
)

func TestAHomeReturnsAShardedMessageAsSuch(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, _, other *simNode) {
		w.asClient(other, func(c *simClient) {
			b := &redis.Batch{Commands: encodeCommands("INCR n", "SPUBLISH news text"), Writes: true, MayPublish: true}
			require.NoError(w.t, RedisTables(other.engine).Run(c.newCall(), simTable, b, &c.result))
			require.Len(w.t, c.result.Messages, 1)
			require.True(w.t, c.result.Messages[0].IsSharded())
		})
	})
}
