package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

func TestLimitPerByteHasItsDefaultUnlessTheFixedLimitIsGiven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "a", "b")
		create(t, c.Node("a"), "carts", "union")
		require.Equal(t, perByteDefaults(), info(t, c.Node("b"), "carts").Active.Limits)
		for _, step := range []struct{ asked, want engine.Limits }{
			{engine.Limits{Fuel: 5}, engine.Limits{Fuel: 5, MemoryPerByte: 48}},
			{engine.Limits{}, engine.Limits{Fuel: 5, MemoryPerByte: 48}},
			{engine.Limits{MemoryBytes: 5}, engine.Limits{MemoryBytes: 5, FuelPerByte: 1000}},
			{engine.Limits{Fuel: 5, FuelPerByte: 6, MemoryPerByte: 7}, engine.Limits{Fuel: 5, FuelPerByte: 6, MemoryPerByte: 7}},
			{engine.Limits{FuelPerByte: kv.ZeroPerByte}, engine.Limits{MemoryPerByte: 48}},
			{engine.Limits{Reset: engine.ResetStrict}, perByteDefaults()},
		} {
			reinstall(t, c.Node("a"), step.asked)
			require.Equal(t, step.want, info(t, c.Node("b"), "carts").Active.Limits, "%+v", step.asked)
		}
	})
}

func TestInstallationUsesNothingThatAnOldMemberLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "old", "a")
		a, ctx := c.Node("a"), t.Context()
		create(t, a, "carts", "tag")
		require.Zero(t, info(t, a, "carts").Active.Limits)
		for _, l := range []engine.Limits{{FuelPerByte: 1}, {MemoryPerByte: 1}} {
			_, err := a.InstallPlugin(ctx, "other", []byte("union"), l)
			require.ErrorIs(t, err, kv.ErrOldMembers)
		}
		_, err := a.InstallPlugin(ctx, "other", []byte("heavy"), engine.Limits{})
		require.ErrorIs(t, err, kv.ErrOldMembers)

		c.Crash("old")
		require.NoError(t, c.Start("old").AwaitReady(ctx))
		c.Converge()
		require.Equal(t, perByteDefaults(), install(t, a, "other", "heavy").Limits)
		require.Zero(t, install(t, a, "carts", "tag").Limits, "an installed module keeps its limits")
	})
}

func TestRestoreKeepsTheLimitsPerByteAlsoIfTheyAreZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, from := tagCluster(t, 1, "old").Node("old"), tagCluster(t, 2, "a").Node("a")
		create(t, old, "carts", "union")
		restoreAt(t, from, old)
		require.Zero(t, info(t, from, "carts").Active.Limits)

		reinstall(t, from, engine.Limits{FuelPerByte: 7})
		to := tagCluster(t, 3, "a").Node("a")
		restoreAt(t, to, from)
		require.Equal(t, engine.Limits{FuelPerByte: 7, MemoryPerByte: 48}, info(t, to, "carts").Active.Limits)

		mixed := tagCluster(t, 4, "old", "a")
		restoreAt(t, mixed.Node("a"), from)
		require.Zero(t, info(t, mixed.Node("old"), "carts").Active.Limits)
		require.ErrorContains(t, eventsOf(mixed, "a", engine.EventAlarm)[0].Err, "--fuel-per-byte 7 --memory-per-byte 48")
	})
}
