package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestLimitPerByteHasItsDefaultUnlessTheFixedLimitIsGiven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "a", "b")
		create(t, c.Node("a"), "carts", "union")
		require.Equal(t, perByteDefaults(), info(t, c.Node("b"), "carts").Active.Limits)
		for _, step := range []struct{ asked, want kv.Limits }{
			{kv.Limits{Fuel: 5}, kv.Limits{Fuel: 5, MemoryPerByte: 48}},
			{kv.Limits{}, kv.Limits{Fuel: 5, MemoryPerByte: 48}},
			{kv.Limits{MemoryBytes: 5}, kv.Limits{MemoryBytes: 5, FuelPerByte: 1000}},
			{kv.Limits{Fuel: 5, FuelPerByte: 6, MemoryPerByte: 7}, kv.Limits{Fuel: 5, FuelPerByte: 6, MemoryPerByte: 7}},
			{kv.Limits{FuelPerByte: kv.ZeroPerByte}, kv.Limits{MemoryPerByte: 48}},
			{kv.Limits{Reset: kv.ResetStrict}, perByteDefaults()},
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

		reinstall(t, from, kv.Limits{FuelPerByte: 7})
		to := tagCluster(t, 3, "a").Node("a")
		restoreAt(t, to, from)
		require.Equal(t, kv.Limits{FuelPerByte: 7, MemoryPerByte: 48}, info(t, to, "carts").Active.Limits)
	})
}
