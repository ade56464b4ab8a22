package sim_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var modelFlag = flag.Uint64("sim.model", testsize.Pick[uint64](2, enoughModelHistories), "number of histories inside the fault model")

// enoughModelHistories is the number of histories of each kind that must reach all faults of the model.
const enoughModelHistories = 40

func insideModel(o sim.Options, level kv.AckLevel) sim.Options {
	o.LimitToModel(level)
	return o
}

func modelEditOptions(seed uint64) sim.Options { return insideModel(editOptions(seed), kv.AckAll) }

func modelDeviceOptions(seed uint64) sim.Options { return insideModel(deviceOptions(seed), kv.AckAll) }

func quorumEditOptions(seed uint64) sim.Options { return insideModel(editOptions(seed), kv.AckQuorum) }

func quorumDeviceOptions(seed uint64) sim.Options {
	return insideModel(deviceOptions(seed), kv.AckQuorum)
}

func modelFaults() []string {
	return []string{
		"disk that is lost", "link that returns for a moment", "restore of a backup with receipts", sim.CountPowerCut, sim.CountJoin,
		"acknowledged edit whose only disk is lost", "lost write that a device sends again",
	}
}

func TestInsideTheModelEveryEditCountsOnceAndNoKeyFails(t *testing.T) {
	reached := sim.Counts{}
	kinds := map[string]func(uint64) sim.Options{
		"all-edits": modelEditOptions, "all-devices": modelDeviceOptions, "quorum-edits": quorumEditOptions, "quorum-devices": quorumDeviceOptions,
	}
	for name, options := range kinds {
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
	if *modelFlag >= enoughModelHistories && reached["history inside the fault model"] == len(kinds)*int(*modelFlag) {
		require.GreaterOrEqual(t, reached["edit that must count at the end"], 20*int(*modelFlag))
		for _, what := range modelFaults() {
			require.Positive(t, reached[what], "the histories do not reach: %s", what)
		}
	}
}

func TestHistoriesInsideTheModelWithRareCases(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for name, o := range map[string]sim.Options{
		"a push arrives after a restore, when its receipt has been dropped":            quorumDeviceOptions(310000640),
		"a lost creation is repeated after an edit has removed its field":              quorumDeviceOptions(310000331),
		"a device edits an erased value whose creation has been repeated":              quorumEditOptions(320000001),
		"only another member's log has the creation of an erased value":                quorumEditOptions(322000643),
		"an edit arrives before its parent":                                            quorumEditOptions(153),
		"a repetition is answered from a receipt that a restore has given a new dot":   modelDeviceOptions(880035),
		"the same, with a dot that the table had before the restore":                   modelDeviceOptions(880047),
		"a repeated creation is answered after a node with a fast clock has made it":   modelEditOptions(9100720),
		"a key is created again at a node whose clock is hours behind":                 modelEditOptions(5101052),
		"a late delete has read late edits, which were merged":                         modelEditOptions(9200035),
		"a late delete has read a sibling that an earlier delete has missed":           modelEditOptions(9400742),
		"a lost write is sent again while its device may not write":                    modelDeviceOptions(9300780),
		"a push is repeated after another device has brought it into a restored table": modelDeviceOptions(9400359),
		"two attempts are settled while a delete reads one of them":                    modelDeviceOptions(9400896),
		"one node collects a delete that the other side has repeated":                  modelEditOptions(9600263),
	} {
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err, name)
	}
}
