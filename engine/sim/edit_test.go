package sim_test

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var editsFlag = flag.Uint64("sim.edits", testsize.Pick[uint64](4, 100), "number of histories of edits")

// enoughEditHistories is the number of histories of edits that must reach the rarer cases.
const enoughEditHistories = 100

// editOptions selects a history of edits. In one of four the nodes have disks.
func editOptions(seed uint64) sim.Options {
	return sim.Options{Seed: seed, Edits: true, Discs: seed%4 == 0}
}

func TestEveryEditCountsExactlyOnce(t *testing.T) {
	if seed := onlySeed(t); seed != 0 {
		o := editOptions(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, *editsFlag, editOptions)
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[what], what)
	}
	require.NoError(t, err, "replay with: go test ./engine/sim -run TestEveryEdit -v -sim.seed N")
	histories := int(*editsFlag)
	for what, perHistory := range map[string]int{"edit that must count at the end": 20, "read of merged edits": 10, "edit recognized by its ID": 1, "save acknowledged": 1} {
		require.GreaterOrEqual(t, counts[what], perHistory*histories, "the histories hardly reach: %s", what)
	}
	if histories < enoughEditHistories {
		return
	}
	// Of thousands of histories that is 22 %, but a sample of 100 can have a third.
	require.Less(t, counts["history of edits in which a key may fail"], histories*2/5)
	require.Less(t, uncheckedShare(counts), 0.1)
	// Most are lost to a form that was opened before the key existed, which is far more common here than in real use.
	require.Less(t, counts["contest of prices that the older change wins"], counts["contest of prices"]/10)
	for _, what := range []string{
		"edit stored again", "edit repeated after its acknowledgement", "edit made at the home node", "edit with the context of a write", "key settled by an operator",
		"deleted document that is put back", "edit that would have to revive the last value", "patch damaged", "save acknowledged with its base", "save acknowledged after the faults",
		"read of unresolved edits: quarantined", "read of unresolved edits: disabled", "read of unresolved edits: unavailable",
		sim.CountCrash, sim.CountReopened, sim.CountJoin, sim.CountReturn, sim.CountUpgrade, sim.CountStandaloneFound, string(engine.EventRetired),
	} {
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}

func TestHistoriesOfEditsWithRareCases(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for name, seed := range map[string]uint64{
		"the horizon overtakes the records of retirements":    93000172,
		"a context overtakes the switch of the mode":          93000543,
		"a value overtakes a mark from a fast clock":          93000711,
		"a context of another cluster has no ID":              93001219,
		"a home node answers a repetition with siblings":      93001551,
		"a condition overtakes a new handler":                 93001853,
		"a creation follows a losing delete":                  99001888,
		"a losing delete is taken back across a split":        98000785,
		"a write without an ID is no import":                  98000786,
		"versions overtake the record of a meeting":           96000101,
		"a push overtakes a mark from a fast clock":           96000820,
		"a creation is repeated after an erasure":             96000924,
		"the clocks jump before a creation is repeated":       99001328,
		"a standalone node asks for an attempt":               99001886,
		"a node stops before its registration has arrived":    99002098,
		"a table overtakes its handler":                       99000814,
		"an old form is saved after two clusters have joined": 91001996,
		"a handler is activated while a write is forwarded":   92000761,
		"a repeated push overtakes the mark before it":        92001398,
		"a price is repeated after it has lost":               92001928,
		"a value beside a hidden delete is edited elsewhere":  90001711,
		"a restore finds its document, which is then edited":  89001422,
		"a read at another cluster is fetched in vain":        97000033,
	} {
		t.Run(name, func(t *testing.T) {
			_, err := sim.Run(t.Context(), editOptions(seed))
			require.NoError(t, err)
		})
	}
}
