package sim_test

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var sitesFlag = flag.Uint64("sim.sites", testsize.Pick[uint64](6, 30), "number of histories with sites")

// siteOptions selects a history with sites: in turn one of edits, one of updates and an ordinary one.
func siteOptions(seed uint64) sim.Options {
	return sim.Options{Seed: seed, Sites: true, Edits: seed%3 == 1, Updates: seed%3 == 2, Discs: seed%4 == 0}
}

func TestSitesKeepAllGuarantees(t *testing.T) {
	if seed := onlySeed(t); seed != 0 {
		o := siteOptions(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, *sitesFlag, siteOptions)
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[what], what)
	}
	require.NoError(t, err, "replay with: go test ./engine/sim -run TestSitesKeep -v -sim.seed N")
	reached := []string{sim.CountAcked + " at remote", sim.CountUpdate, "edit made at the home node"}
	if *sitesFlag >= 30 {
		reached = append(reached, "site cut off", "link between sites stalled", "site destroyed", "node moved to another site", "scope altered")
	}
	for _, what := range reached {
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}
