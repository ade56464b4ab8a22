package handlers_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// rig is a node with the table t. Its plugin uses about 6 units of fuel for each byte of the key "s".
type rig struct {
	t    *testing.T
	node *enginetest.Node
	host *plugins.Host
}

func withRig(t *testing.T, test func(*testing.T, rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		host, err := plugins.NewHost(plugins.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(handlers.Resolver{Host: host})
		n := c.Start("a")
		require.NoError(t, n.AwaitReady(t.Context()))
		_, err = n.CreateTable(t.Context(), "t", kv.TableOptions{})
		require.NoError(t, err)
		test(t, rig{t, n, host})
	})
}

func (r rig) activate(maxValue int, declared pluginlimits.Limits, asked kv.Limits) kv.Limits {
	module := pluginlimits.Declared{MaxValueBytes: maxValue, Limits: declared}.Embed(plugintest.Module(r.t, "greedy"))
	p, err := r.node.InstallPlugin(r.t.Context(), "t", module, asked)
	require.NoError(r.t, err)
	_, err = r.node.Activate(r.t.Context(), "t", p.SHA256)
	require.NoError(r.t, err)
	return p.Limits
}

func (r rig) putSiblings(count, bytes int) error {
	var siblings []kv.Version
	for i := range count {
		siblings = append(siblings, kv.Version{Value: slices.Repeat([]byte{'a' + byte(i)}, bytes)})
	}
	_, err := r.node.Put(r.t.Context(), "t", []kv.KV{{Key: "s", Siblings: siblings}})
	return err
}

func (r rig) get() kv.Entry {
	e, err := r.node.Get(r.t.Context(), "t", "s")
	require.NoError(r.t, err)
	return e
}

func TestLimitsTravelToTheNextVersion(t *testing.T) {
	withRig(t, func(t *testing.T, r rig) {
		t.Helper()
		for _, step := range []struct {
			what                  string
			version               int
			declared, asked, want uint64
		}{
			{"a flag", 1, 0, 5000, 5000},
			{"a version that declares nothing", 2, 0, 0, 5000},
			{"a declaration", 3, 3000, 0, 3000},
			{"a flag over a declaration", 3, 3000, 9000, 9000},
			{"the same module again", 3, 3000, 0, 9000},
			{"an unchanged declaration", 4, 3000, 0, 9000},
			{"a changed declaration", 5, 4000, 0, 4000},
			{"a removed declaration", 6, 0, 0, 1000},
			{"a flag that lowers a limit", 6, 0, 10, 10},
			{"the version after that", 7, 0, 0, 1000},
			{"an earlier module again", 2, 0, 0, 5000},
		} {
			got := r.activate(1000+step.version, pluginlimits.Limits{FuelPerByte: step.declared}, kv.Limits{FuelPerByte: step.asked})
			require.Equal(t, kv.Limits{FuelPerByte: step.want, MemoryPerByte: 48}, got, step.what)
		}
		require.EqualValues(t, 5000, pluginlimits.InheritedIn(t.Context(), r.node, "t", plugintest.Module(t, "greedy")).FuelPerByte)
	})
}

func TestClientsKnowTheDefaultLimits(t *testing.T) {
	require.Equal(t, handlers.Resolver{}.Defaults(), pluginlimits.Defaults())
}

func TestTheActiveModulesLimitsCountWhileANewerOneWaits(t *testing.T) {
	withRig(t, func(t *testing.T, r rig) {
		t.Helper()
		r.activate(1001, pluginlimits.Limits{}, kv.Limits{})
		waiting, err := r.node.InstallPlugin(t.Context(), "t", plugintest.Module(t, "greedy"), kv.Limits{})
		require.NoError(t, err)
		r.activate(1001, pluginlimits.Limits{}, kv.Limits{FuelPerByte: 7000})
		modules, err := r.node.Plugin(t.Context(), "t")
		require.NoError(t, err)
		require.Equal(t, waiting.SHA256, modules[len(modules)-1].SHA256, "raising a limit is not a revert")
		require.EqualValues(t, 7000, r.activate(1002, pluginlimits.Limits{}, kv.Limits{}).FuelPerByte)
	})
}

func TestAWriteAboveTheLargestValueIsRefusedUnlessTheKeyDoesNotGrow(t *testing.T) {
	withRig(t, func(t *testing.T, r rig) {
		t.Helper()
		set := func(key string, bytes int) error { return r.node.Set(t.Context(), "t", key, make([]byte, bytes)) }
		require.NoError(t, set("old", 5000))
		r.activate(2000, pluginlimits.Limits{}, kv.Limits{})
		require.NoError(t, set("new", 2000))
		require.NoError(t, set("old", 4000))
		_, updateErr := r.node.Update(t.Context(), "t", "new", func(kv.Entry) ([]byte, error) { return make([]byte, 2001), nil })
		for _, err := range []error{set("new", 2001), set("old", 4001), r.putSiblings(2, 2001), updateErr} {
			require.ErrorIs(t, err, kv.ErrValueTooLarge)
			require.ErrorContains(t, err, "raise max_value_bytes")
		}
		r.activate(3000, pluginlimits.Limits{}, kv.Limits{})
		require.NoError(t, set("new", 2001))
	})
}

func TestOversizeInputIsMergedOrFailsWithoutATrap(t *testing.T) {
	for _, siblings := range []struct{ count, bytes int }{{2, 5000}, {10, 1000}} {
		withRig(t, func(t *testing.T, r rig) {
			t.Helper()
			require.NoError(t, r.putSiblings(siblings.count, siblings.bytes))
			r.activate(1000, pluginlimits.Limits{Fuel: 30_000, FuelPerByte: 1}, kv.Limits{})
			require.Equal(t, kv.Failed, r.get().State)
			require.Contains(t, r.get().Reason, "raise max_value_bytes")
			r.activate(1000, pluginlimits.Limits{FuelPerByte: 20}, kv.Limits{})
			require.Equal(t, kv.Resolved, r.get().State)
		})
	}
}

func TestATrapStaysATrapWithinTheSize(t *testing.T) {
	withRig(t, func(t *testing.T, r rig) {
		t.Helper()
		require.NoError(t, r.putSiblings(2, 5000))
		r.activate(5000, pluginlimits.Limits{Fuel: 30_000, FuelPerByte: 1}, kv.Limits{})
		require.Equal(t, kv.Quarantined, r.get().State)
	})
}

func TestCallsNearALimitAreReportedUntilItIsRaised(t *testing.T) {
	withRig(t, func(t *testing.T, r rig) {
		t.Helper()
		near := func() []kv.NearLimit {
			require.Equal(t, kv.Resolved, r.get().State)
			return handlers.NearLimits(t.Context(), r.node.Plugins, r.host, nil)
		}
		require.NoError(t, r.putSiblings(2, 900))
		r.activate(1000, pluginlimits.Limits{}, kv.Limits{MemoryBytes: 128 << 10})
		ofValues := kv.NearLimit{Plugin: "t@1", Limit: "max_value_bytes", Percent: 90}
		require.Equal(t, []kv.NearLimit{ofValues, {Plugin: "t@1", Limit: "memory", Percent: 100}}, near())
		r.activate(1000, pluginlimits.Limits{}, kv.Limits{MemoryBytes: 1 << 20})
		require.Equal(t, []kv.NearLimit{ofValues}, near())
		r.activate(2000, pluginlimits.Limits{}, kv.Limits{})
		require.Empty(t, near())
	})
}
