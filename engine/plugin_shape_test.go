package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

func TestAPluginWithAShapeWaitsForTheUpgradeOfAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(importResolver{})
		require.NoError(t, c.Start("old", previousRelease).AwaitReady(t.Context()))
		require.NoError(t, c.Start("a", thisRelease).AwaitReady(t.Context()))
		// The first module of a name becomes active when it is installed.
		install := func() error {
			_, err := c.Node("a").InstallPlugin(t.Context(), "orders", rulesplugin.Shaped(2, "{}"), kv.Limits{})
			return err
		}
		err := install()
		require.ErrorIs(t, err, kv.ErrOldMembers)
		require.ErrorContains(t, err, "a plugin that upgrades documents")
		finishUpgrade(t, c)
		require.NoError(t, install())
	})
}
