package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/plugintest"
	"github.com/kvnode/kvnode/rest"
)

// This test uses a module that returns its input frame as the merged value.
func TestModuleAndClientsSeeWhetherAConflictHasABase(t *testing.T) {
	n := open(t, local("a"))
	ctx := testContext(t)
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = n.InstallPlugin(ctx, "t", plugintest.Module(t, "echo"), kvnode.Limits{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	put := func(key, value, context string) {
		t.Helper()
		_, err := n.Put(ctx, "t", []kvnode.KV{{Key: key, Value: []byte(value)}}, kvnode.WithContext(context))
		require.NoError(t, err)
	}
	put("was there", "before", "")
	for key, want := range map[string]byte{"was there": abi.FlagBase, "is new": abi.FlagNew} {
		read, _ := n.Get(ctx, "t", key)
		put(key, "one", read.Context)
		put(key, "other", read.Context)
		e, err := client.Get(ctx, "t", key)
		require.NoError(t, err)
		require.Equal(t, want, e.Value[abi.OffFlags], key)
		require.Equal(t, want == abi.FlagNew, e.New)
		require.Equal(t, want == abi.FlagBase, e.Base != nil)
		conflict, err := client.Conflict(ctx, e.Conflict)
		require.NoError(t, err)
		require.Equal(t, want == abi.FlagNew, conflict.New)
	}
}
