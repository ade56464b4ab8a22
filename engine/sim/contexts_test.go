package sim_test

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var contextsFlag = flag.Uint64("sim.contexts", testsize.Pick[uint64](2, 24), "number of histories with abbreviated contexts")

// enoughContextHistories is the number of such histories that must reach the rarer cases.
const enoughContextHistories = 200

// playContexts plays histories in which contexts are often abbreviated. One in three is a history of edits,
// and in one of four the nodes have disks.
func playContexts(t *testing.T, histories uint64, faults sim.Faults) sim.Counts {
	t.Helper()
	options := func(seed uint64) sim.Options {
		return sim.Options{Seed: seed, Abbreviations: true, Faults: faults, Edits: seed%3 == 0, Discs: seed%4 == 0 && faults == 0}
	}
	if seed := onlySeed(t); seed != 0 {
		o := options(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		t.SkipNow()
	}
	counts, err := playAll(t.Context(), *firstFlag, histories, options)
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		if strings.Contains(what, "context") || strings.Contains(what, "in a frame") {
			t.Logf("%8d %s", counts[what], what)
		}
	}
	require.NoError(t, err, "replay with: go test ./engine/sim -run %s -v -sim.seed N", t.Name())
	require.Greater(t, counts["abbreviated context"], counts["context"]/10, "few contexts are abbreviated")
	require.Positive(t, counts["abbreviated clock in a frame"])
	return counts
}

func TestEveryExpandedContextEqualsTheFullOne(t *testing.T) {
	counts := playContexts(t, *contextsFlag, 0)
	if *contextsFlag < enoughContextHistories {
		return
	}
	for _, what := range []string{
		"write with an abbreviated context", "write with a partial context", "clock in a frame that a node cannot expand",
		"expansion of a context with an actor that is retired since", sim.CountCut, sim.CountReturn, sim.CountReopened, string(engine.EventRetired),
	} {
		require.GreaterOrEqual(t, counts[what], 10, "the histories hardly reach: %s", what)
	}
}

func TestNoContextStaysPartialUnlessRecordsAreLost(t *testing.T) {
	counts := playContexts(t, *contextsFlag/2, sim.Restart|sim.Cut|sim.Loss|sim.Delay|sim.Pause|sim.Skew|sim.Join)
	require.Zero(t, counts["expansion of a context that is still partial at the end"])
}

// One clock is a day off, and its node is left with too few members to outvote it.
func TestKeysExpireOnTimeWhenTheSidesForgetEachOther(t *testing.T) {
	t.Parallel()
	report, err := sim.Run(t.Context(), sim.Options{Seed: 2005, Abbreviations: true})
	require.NoError(t, err)
	require.Positive(t, report.Counts[sim.CountForget])
	require.Positive(t, report.Counts[sim.CountExpired])
}
