package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

func TestEveryNodeShowsTheOnlyCallOfATrapAndTheMergerShowsSeveral(t *testing.T) {
	for _, edits := range [][]int{{1, -676}, {1, 2, -676}} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{})
			original := get(t, c.Node("a"), "k")
			for _, n := range edits {
				edit(t, c.Node("a"), original, n)
			}
			c.Await("a restart", func() bool { return c.Count(engine.EventRestart) > 0 })
			merger := eventsOf(c, "", engine.EventRestart)[0].Node
			c.Restarted(merger)
			c.Converge()
			for _, name := range c.Names() {
				shown, err := c.Node(name).Conflict(t.Context(), get(t, c.Node(name), "k").Conflict)
				require.NoError(t, err)
				require.Equal(t, merger, shown.Merger)
				if len(edits) > 2 && name != merger {
					require.Empty(t, shown.Calls, "%s must not invent the result of the first call", name)
					continue
				}
				require.Len(t, shown.Calls, len(edits)-1, name)
				last := shown.Calls[len(shown.Calls)-1]
				require.Equal(t, kv.VerdictTrap, last.Verdict)
				require.Equal(t, "10", string(last.Base.Value))
				require.Equal(t, "-666", string(last.Versions[1].Value))
			}
		})
	}
}
