package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestMergeModeChangesOnlyWhileAllMembersAreConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"})
		a := c.Node("a")
		table, err := a.Table(t.Context(), "carts")
		require.NoError(t, err)
		switchTo := func(mode kv.MergeMode) error {
			_, err := a.ActivateAs(t.Context(), "carts", table.Active.SHA256, mode)
			return err
		}
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(10 * time.Second)
		require.ErrorIs(t, switchTo(kv.MergeSiblings), kv.ErrNoQuorum)
		require.NoError(t, switchTo(kv.MergeThreeWay), "it keeps the mode")
		heal(c)
		require.NoError(t, switchTo(kv.MergeSiblings))

		c.Crash("b")
		c.Pass(10 * time.Second)
		require.ErrorContains(t, switchTo(kv.MergeThreeWay), "not connected: b")
		forget(t, a, "b")
		c.Pass(time.Second)
		require.NoError(t, switchTo(kv.MergeThreeWay))
	})
}
