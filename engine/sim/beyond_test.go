package sim_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
)

func TestMoreThanOneUnfinishedHistoryInAThousandFails(t *testing.T) {
	counts := sim.Counts{sim.CountBeyond: 10, sim.CountBeyond + ": only lagging members are left": 10}
	require.NoError(t, counts.CheckUnfinished(10_000))
	require.ErrorContains(t, counts.CheckUnfinished(9_000), "only lagging members are left (10)")
}
