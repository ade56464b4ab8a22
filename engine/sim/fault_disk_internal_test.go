package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestHistoriesDropTablesWhileDisksAreFull(t *testing.T) {
	played, drops, refusals := 0, 0, 0
	for seed := uint64(1); played < testsize.Pick(5, 20) || drops == 0 || refusals == 0; seed++ {
		require.Less(t, seed, uint64(200), "no history reaches it")
		o := Options{Seed: seed, Discs: true, Faults: Crash | Drop, Nodes: 1 + played%2} // with few nodes, all disks are often low at once
		if drawFull(o) == 0 {
			continue
		}
		report, err := Run(t.Context(), o)
		require.NoError(t, err, "seed %d", seed)
		played++
		drops += report.Counts[countDropOnFullDisk]
		refusals += report.Counts["refused: "+kv.ErrDiskFull.Error()]
	}
}
