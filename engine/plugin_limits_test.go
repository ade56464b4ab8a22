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

func TestRestoreKeepsTheLimitsPerByteAlsoIfTheyAreZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, from := emptyNode(t), tagCluster(t, 2, "a").Node("a")
		create(t, old, "carts", "union")
		restoreAt(t, from, old)
		require.Zero(t, info(t, from, "carts").Active.Limits)

		reinstall(t, from, engine.Limits{FuelPerByte: 7})
		to := tagCluster(t, 3, "a").Node("a")
		restoreAt(t, to, from)
		require.Equal(t, engine.Limits{FuelPerByte: 7, MemoryPerByte: 48}, info(t, to, "carts").Active.Limits)
	})
}
