package meter_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/meter"
)

func startStandalone(t *testing.T, name string) guest {
	t.Helper()
	res, err := meter.Rewrite(testdata(t, name), meter.Config{IsStandalone: true})
	require.NoError(t, err)
	return instantiate(t, newRuntime(t, interpreter()), res.Module)
}

func TestAStandaloneModuleGrowsOnlyUpToItsGlobal(t *testing.T) {
	const refused = math.MaxUint32
	g, usual := startStandalone(t, "bulk"), start(t, interpreter(), "bulk")
	pages := g.call(t, plenty, "grow", 0).Results[0]
	g.set(meter.MaxPagesGlobal, pages+1)
	for _, tooMany := range []uint64{2, 1 << 16, math.MaxUint32} {
		require.Equal(t, uint32(refused), uint32(g.call(t, math.MaxInt64, "grow", tooMany).Results[0]), tooMany)
	}
	require.Equal(t, usual.call(t, plenty, "grow", 1), g.call(t, plenty, "grow", 1), "the result and the fuel are the same")
	require.Equal(t, uint32(refused), uint32(g.call(t, plenty, "grow", 1).Results[0]))
}

func TestAStandaloneModuleMayHaveGrowthInDeadCode(t *testing.T) {
	require.Equal(t, start(t, interpreter(), "control").call(t, plenty, "choose", 1), startStandalone(t, "control").call(t, plenty, "choose", 1))
}
