package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func TestPagesWriteRunsOnceAllMembersAndTheHandlerKnowThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const exportsRuns = "\x00asm\x01\x00\x00\x00\x07\x0e\x01\x0amerge_runs\x00\x00"
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(checkedSums{})
		require.NoError(t, c.Start("c", ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		c.StartAll("a", "b")
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{})
		require.NoError(t, err)
		runRules := func() string {
			rules, isAwaited := engine.RunRules(a.Engine, "carts")
			require.False(t, isAwaited)
			return rules
		}
		activateAs(t, a, "new", exportsRuns)
		require.Empty(t, runRules())

		c.Crash("c")
		require.NoError(t, c.Start("c").AwaitReady(t.Context()))
		c.Pass(time.Minute)
		require.Equal(t, "{}", runRules())

		activateAs(t, a, "old", exportsCheck)
		require.Empty(t, runRules())
	})
}
