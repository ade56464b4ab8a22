package sim_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/test/testsize"
	"github.com/kvnode/kvnode/internal/util/private"
)

//nolint:gochecknoglobals // a flag of the test binary.
var modelFlag = flag.Uint64("sim.model", testsize.Pick[uint64](2, enoughModelHistories), "number of histories inside the fault model")

// enoughModelHistories is the number of histories of each kind that must reach all faults of the model.
const enoughModelHistories = 40

func insideModel(o sim.Options) sim.Options {
	private.Of(&o).LimitToModel()
	return o
}

func modelEditOptions(seed uint64) sim.Options { return insideModel(editOptions(seed)) }

func modelDeviceOptions(seed uint64) sim.Options { return insideModel(deviceOptions(seed)) }

func modelFaults() []string {
	return []string{"disk that is lost", "link that returns for a moment", "restore of a backup with receipts", sim.CountPowerCut, sim.CountJoin}
}

func TestInsideTheModelEveryEditCountsOnceAndNoKeyFails(t *testing.T) {
	reached := sim.Counts{}
	for name, options := range map[string]func(uint64) sim.Options{"edits": modelEditOptions, "devices": modelDeviceOptions} {
		t.Run(name, func(t *testing.T) {
			if seed := onlySeed(t); seed != 0 {
				o := options(seed)
				o.Trace = t.Output()
				_, err := sim.Run(t.Context(), o)
				require.NoError(t, err)
				return
			}
			counts, err := playAll(t.Context(), *firstFlag, *modelFlag, options)
			require.NoError(t, err, "replay with: go test ./engine/sim -run TestInsideTheModel/%s -v -sim.seed N", name)
			require.Equal(t, int(*modelFlag), counts["history inside the fault model"])
			reached.Add(counts)
		})
	}
	if *modelFlag >= enoughModelHistories && reached["history inside the fault model"] == 2*int(*modelFlag) {
		require.GreaterOrEqual(t, reached["edit that must count at the end"], 20*int(*modelFlag))
		for _, what := range modelFaults() {
			require.Positive(t, reached[what], "the histories do not reach: %s", what)
		}
	}
}

func TestHistoriesInsideTheModelWithRareCases(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for name, o := range map[string]sim.Options{
		"a push arrives after a restore, when its receipt has been dropped": modelDeviceOptions(310000640),
		"a lost creation is repeated after an edit has removed its field":   modelDeviceOptions(310000331),
		"a device edits an erased value whose creation has been repeated":   modelEditOptions(320000001),
		"only another member's log has the creation of an erased value":     modelEditOptions(322000643),
		"an edit arrives before its parent":                                 modelEditOptions(153),
	} {
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err, name)
	}
}
