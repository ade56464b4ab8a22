package sim_test

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kvnode/kvnode/engine/sim"
)

//nolint:gochecknoglobals // a flag of the test binary.
var surveyFlag = flag.Uint64("sim.survey", 0, "number of histories in TestSurvey")

// TestSurvey plays histories from -sim.first on, and does not stop at violations. It lists the seeds of the failed keys by
// cause, and how often the oracle has made each exception.
func TestSurvey(t *testing.T) {
	if *surveyFlag == 0 {
		t.Skip("set -sim.survey")
	}
	t.Run("edits", func(t *testing.T) { survey(t, editOptions, "TestEveryEdit") })
	t.Run("devices", func(t *testing.T) { survey(t, deviceOptions, "TestDevicesDeliver") })
	t.Run("model-edits", func(t *testing.T) { survey(t, modelEditOptions, "TestInsideTheModel/all-edits") })
	t.Run("model-devices", func(t *testing.T) { survey(t, modelDeviceOptions, "TestInsideTheModel/all-devices") })
	t.Run("quorum-edits", func(t *testing.T) { survey(t, quorumEditOptions, "TestInsideTheModel/quorum-edits") })
	t.Run("quorum-devices", func(t *testing.T) { survey(t, quorumDeviceOptions, "TestInsideTheModel/quorum-devices") })
}

func survey(t *testing.T, options func(seed uint64) sim.Options, replayTest string) {
	t.Helper()
	var mu sync.Mutex // guards counts and seeds
	counts, seeds := sim.Counts{}, map[string][]uint64{}
	forEachSeed(*firstFlag, *surveyFlag, func(seed uint64) bool {
		report, err := sim.Run(t.Context(), options(seed))
		if err != nil {
			t.Errorf("%v (replay with -run %s -sim.seed %d)", err, replayTest, seed)
		}
		mu.Lock()
		defer mu.Unlock()
		counts.Add(report.Counts)
		for what := range report.Counts {
			if strings.HasPrefix(what, "key that has failed at the end: ") {
				seeds[what] = append(seeds[what], seed)
			}
		}
		return false
	})
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		switch {
		case seeds[what] != nil:
			t.Logf("%8d %s, seeds %v", counts[what], what, slices.Sorted(slices.Values(seeds[what])))
		case strings.Contains(what, "at the end"), strings.Contains(what, "price"), slices.Contains(modelFaults(), what):
			t.Logf("%8d %s", counts[what], what)
		}
	}
	t.Logf("%.1f %% of the durable edits are unchecked", 100*uncheckedShare(counts))
}

// uncheckedShare returns the share of the durable edits that the final read may contain or not.
func uncheckedShare(counts sim.Counts) float64 {
	unchecked := counts["edit that may be absent at the end"]
	return float64(unchecked) / float64(unchecked+counts["edit that must count at the end"])
}
