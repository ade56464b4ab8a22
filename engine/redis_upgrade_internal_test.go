package engine

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestLaterRedisCommandsAreRightOrRefusedWhileAMemberIsOfTheLastRelease(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		w := newSimWorld(t, 1, simProfile{}, map[string]int{})
		defer w.close()
		w.configure = func(cfg *Config) {
			if len(w.nodes) == 0 {
				cfg.Release = releaseThirteen - 1
			}
		}
		w.startCluster()
		home, other := w.nodes[2], w.nodes[1]
		home.do("SADD s a")
		require.ErrorIs(t, other.submit("INCR n", "SMOVE s t a"), kv.ErrOldMembers)
		w.asClient(other, func(c *simClient) { require.Equal(t, []string{"a"}, c.read("SUNION s t")) })
		require.Equal(t, "1", home.do("SMOVE s t a"))
		w.asClient(home, func(c *simClient) {
			require.NoError(t, c.submit("INCRBYFLOAT n 0.5"))
			require.Contains(t, string(c.result.Replies), "-UNAVAILABLE float increments")
		})
		require.Equal(t, "0", home.do("EXISTS n"))
	})
}

func TestPopsThatAreForwardedChooseDifferentMembers(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, _, other *simNode) {
		outcomes := map[string]bool{}
		for range 8 {
			outcomes[other.do("DEL s", "SADD s a b c d e f g h", "SPOP s 7")] = true
		}
		require.Greater(w.t, len(outcomes), 6)
	})
}
