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

// enoughDeviceHistories is the number of histories with devices that must reach the rarer cases.
const enoughDeviceHistories = 48

// numDeviceHistories returns -sim.histories, which has a lower default here.
func numDeviceHistories() uint64 {
	n := testsize.Pick[uint64](3, enoughDeviceHistories)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "sim.histories" {
			n = *historiesFlag
		}
	})
	return n
}

// deviceOptions selects a history with devices. In every other one the nodes have disks.
func deviceOptions(seed uint64) sim.Options {
	return sim.Options{Seed: seed, Devices: true, Discs: seed%2 == 0}
}

func TestDevicesDeliverEveryEditExactlyOnce(t *testing.T) {
	if seed := onlySeed(t); seed != 0 {
		o := deviceOptions(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, numDeviceHistories(), deviceOptions)
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[what], what)
	}
	require.NoError(t, err, "replay with: go test ./engine/sim -run TestDevicesDeliver -v -sim.seed N")
	if numDeviceHistories() < enoughDeviceHistories {
		return
	}
	require.Less(t, uncheckedShare(counts), 0.1)
	require.Less(t, counts["edit of the stock at the end that may count again"], counts["edit of the stock at the end"]/10)
	for _, what := range []string{
		"contest of prices", "edit that a device has combined with the next", "save that a device merges itself", "deleted document that is put back",
		"pushed write that is applied again", "pushed write that is refused: diverged", "pushed write that is refused: table_replaced",
		"write applied to the successor of its table", "edit that must count exactly after a restore", "key of a device that must stay deleted",
		"device whose earlier receipts must be gone", "crash of a device before it stores an answer", "days that pass at once",
		"save of an entry that the device no longer shows", "save that is pushed without a context", "save that a device recognizes",
		"save that is queued by its repetition", "repeated save that a device cannot decide",
		"write that is rebased after a discard", "creation that a delete undoes at a device", "edit time that a device must correct",
		"write that is delivered in the encoding 1", "write that is delivered in the encoding 2", "write that is delivered in the encoding 3",
		"write that a core cannot expand", "patch of a device that is damaged",
		sim.CountCrash, string(engine.EventRetired),
	} {
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}

func TestHistoriesOfDevicesWithRareCases(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for name, seed := range map[string]uint64{
		"an old cluster returns with the whole history":                      94100176,
		"a save follows a write to a separate cluster":                       94100291,
		"a device alternates between two clusters":                           94100531,
		"a cluster begins again with the same secret":                        94100683,
		"a deleted document is put back in another cluster":                  94100841,
		"a lost write is both edited and repeated":                           94100990,
		"a repeated creation is dated after its delete":                      98100063,
		"a partial write overtakes the creation of its key":                  98100383,
		"a starting node brings a key of another cluster":                    98100875,
		"a lost write is edited after its actor has retired":                 97100815,
		"a replay overtakes the import of its value":                         94100819,
		"a save follows a delivery to a restored table":                      94100987,
		"a field is removed in another cluster than its key":                 91100369,
		"a crash loses an edit before a second cluster begins":               91100605,
		"a save reaches a node that has missed a drop":                       92100306,
		"a repeated push relies on what its feed has confirmed":              90100582,
		"a device restarts before it sends a restore":                        90100636,
		"a save revives a key with an edit that was lost":                    90100503,
		"a form of the present table is saved in a dropped one":              90100254,
		"a stock is carried between clusters with one secret":                90100332,
		"one write lets seven actors retire":                                 90100688,
		"a restore has an edit that is discarded later":                      89100109,
		"a creation is carried between sides that have forgotten each other": 89100474,
		"a deleted document is put back in a replaced table":                 509,
	} {
		_, err := sim.Run(t.Context(), deviceOptions(seed))
		require.NoError(t, err, name)
	}
}
