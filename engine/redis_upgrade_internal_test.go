package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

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
