package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/redis"
)

func TestAHomeGivesNoShardedMessageToAnOlderNode(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, _, other *simNode) {
		publish := func(c *simClient) {
			b := &redis.Batch{Commands: encodeCommands("INCR n", "SPUBLISH news text"), Writes: true, MayPublish: true}
			require.NoError(w.t, RedisTables(other.engine).Run(c.newCall(), simTable, b, &c.result))
		}
		w.asClient(other, func(c *simClient) {
			publish(c)
			require.Len(w.t, c.result.Messages, 1)
			require.True(w.t, c.result.Messages[0].IsSharded())
		})
		other.core.cfg.Release = releaseThirteen - 1
		w.run(3 * time.Second)
		w.asClient(other, func(c *simClient) {
			publish(c)
			require.Empty(w.t, c.result.Messages)
			require.Contains(w.t, string(c.result.Replies), "has no SPUBLISH")
		})
	})
}
