package model_test

import (
	"flag"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

const stepsPerHistory = 400

var (
	seed      = flag.Uint64("seed", 0, "replay this history alone; 0 for all")
	seeds     = flag.Uint64("histories", testsize.Pick[uint64](60, 400), "number of histories")
	seedFirst = flag.Uint64("first", 1, "the first of these")
)

func TestHistories(t *testing.T) {
	if *seed != 0 {
		require.NoError(t, newSim(*seed, bug{}).run())
		return
	}
	lanes := uint64(runtime.GOMAXPROCS(0))
	for lane := range lanes {
		t.Run(fmt.Sprintf("lane %d", lane), func(t *testing.T) {
			t.Parallel()
			for seed := *seedFirst + lane; seed < *seedFirst+*seeds; seed += lanes {
				require.NoError(t, newSim(seed, bug{}).run(), "replay with -run TestHistories -seed %d", seed)
			}
		})
	}
}

// TestRareHistories replays seeds with cases that thousands of others miss: a client read a version
// that reached the node after its successor, or never; a chunk of a stale transfer arrived twice;
// one sibling was older than versions that the ancestry of the other had omitted.
func TestRareHistories(t *testing.T) {
	for _, seed := range []uint64{5007011, 5010667, 5019831, 5053828, 77003249, 77003700, 1307410259, 3372046987} {
		require.NoError(t, newSim(seed, bug{}).run(), "replay with -run TestHistories -seed %d", seed)
	}
}

func TestSeedReplays(t *testing.T) {
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		s := newSim(seed, bug{})
		s.trace = trace
		require.NoError(t, s.run(), "seed %d", seed)
		s.traceState()
	})
}

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	debug.SetGCPercent(400) // these tests have a small heap and make much garbage
	m.Run()
}
