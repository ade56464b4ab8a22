package engine_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// importResolver takes a module's bytes for the name of its one import.
type importResolver struct{ enginetest.Handlers }

func (importResolver) Check(_ context.Context, module []byte, _ kv.Limits) (engine.ModuleInfo, error) {
	return engine.ModuleInfo{Imports: []string{string(module)}}, nil
}

func TestModuleThatAnOldMemberCannotLoadWaitsForItsUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(importResolver{})
		require.NoError(t, c.Start("old", previousRelease).AwaitReady(t.Context()))
		require.NoError(t, c.Start("a", thisRelease).AwaitReady(t.Context()))
		install := func(module string) error {
			_, err := c.Node("a").InstallPlugin(t.Context(), "mail", []byte(module), kv.Limits{})
			return err
		}
		added := []string{"wasi_snapshot_preview1.path_open", "wasi_snapshot_preview1.sock_accept", "env.Date.now"}
		require.NoError(t, install("wasi_snapshot_preview1.fd_write"))
		for _, name := range added {
			err := install(name)
			require.ErrorIs(t, err, kv.ErrOldMembers)
			require.ErrorContains(t, err, name)
		}
		finishUpgrade(t, c)
		for _, name := range added {
			require.NoError(t, install(name))
		}
	})
}
