package sim_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // flags of the test binary.
var (
	seedFlag      = flag.Uint64("sim.seed", 0, "replay this history alone, with a trace; 0 for all. The environment variable SIM_SEED does the same")
	firstFlag     = flag.Uint64("sim.first", 1, "the first seed")
	historiesFlag = flag.Uint64("sim.histories", testsize.Pick[uint64](3, 60), "number of histories")
)

// enoughHistories is the number of histories that must achieve the coverage in reached. The long
// step "histories" runs this many.
const enoughHistories = 300

func TestHistories(t *testing.T) {
	if seed := onlySeed(t); seed != 0 {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed, Trace: t.Output()})
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, *historiesFlag, func(seed uint64) sim.Options { return sim.Options{Seed: seed} })
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[what], what)
	}
	require.NoError(t, err, "replay with: go test ./engine/sim -run TestHistories -v -sim.seed N")
	require.NoError(t, counts.CheckUnfinished(int(*historiesFlag)))
	if *historiesFlag < enoughHistories {
		return // too few to check coverage
	}
	for what, least := range reached() {
		require.GreaterOrEqual(t, counts[what], least, "the histories hardly reach: %s", what)
	}
}

// maxViolations is the number of failures after which a run stops.
const maxViolations = 10

// playAll runs histories on all processors and adds up their counts.
func playAll(ctx context.Context, first, histories uint64, options func(seed uint64) sim.Options) (sim.Counts, error) {
	var (
		mu     sync.Mutex // guards counts and failed
		counts = sim.Counts{}
		failed []error
	)
	forEachSeed(first, histories, func(seed uint64) (enough bool) {
		r, err := sim.Run(ctx, options(seed))
		mu.Lock()
		defer mu.Unlock()
		counts.Add(r.Counts)
		if err != nil {
			failed = append(failed, err)
		}
		return len(failed) >= maxViolations
	})
	return counts, errors.Join(failed...)
}

// forEachSeed calls play on all processors, until it has had enough.
func forEachSeed(first, histories uint64, play func(seed uint64) (enough bool)) {
	var (
		played atomic.Uint64
		wait   sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		wait.Go(func() {
			for n := played.Add(1); n <= histories; n = played.Add(1) {
				if playWatched(first+n-1, play) {
					return
				}
			}
		})
	}
	wait.Wait()
}

// hangAfter is about a hundred times what a history takes.
const hangAfter = 2 * time.Minute

// playWatched prints the seed and all stacks if a history seems to hang. That is no failure, since the machine may be busy.
func playWatched(seed uint64, play func(seed uint64) (enough bool)) (enough bool) {
	watchdog := time.AfterFunc(hangAfter, func() {
		_, _ = fmt.Fprintf(os.Stderr, "seed %d has not finished after %v: replay it with -sim.seed\n", seed, hangAfter)
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
	})
	defer watchdog.Stop()
	return play(seed)
}

// reached returns the minimum count, over a whole run, of each fault and each of its consequences.
func reached() map[string]int {
	return map[string]int{
		sim.CountFrameLost: 5_000, sim.CountFrameTwice: 2_500, sim.CountOverflow: 500, sim.CountLost: 250, sim.CountGarbage: 250,
		sim.CountCut: 250, sim.CountMute: 80, sim.CountPause: 100, sim.CountSlow: 100, sim.CountSetClock: 250,
		sim.CountCrash: 250, sim.CountJoin: 100, sim.CountOrderly: 100, sim.CountTrapRestart: 250, sim.CountExit: 10,
		sim.CountAbsence: 50, sim.CountForget: 25, sim.CountReturn: 15, sim.CountRetire: 10, string(engine.EventForgotten): 5,
		sim.CountCollected: 5, sim.CountTwin: 10, sim.CountTwinRefused: 10, string(engine.EventNameTaken): 10,
		sim.CountFull: 2_500, sim.CountFullRemoved: 2, sim.CountDelta: 2_500, sim.CountAborted: 600, sim.CountDropInRepair: 100,
		string(engine.EventConflict): 10_000, sim.CountMergerRun: 1_000, sim.CountMergerChange: 15, string(engine.EventTrap): 500,
		string(engine.EventRestartsPaused): 10, sim.CountRollBack: 100, string(engine.EventOptionsDiffer): 50,
		sim.CountAcked + " at one": 2_500, sim.CountAcked + " at quorum": 2_500, sim.CountAcked + " at all": 2_500, sim.CountNotAcked: 500,
		sim.CountReaped: 900, sim.CountBoth: 1_000, sim.CountBehind: 50, sim.CountUpgrade: 50,
		sim.CountRebuild: 10, sim.CountMoved: 20, sim.CountStandalone: 100, sim.CountStandaloneFound: 100, sim.CountStandaloneWrite: 250,
		sim.CountBase: 3_000, sim.CountLateBase: 500, sim.CountNew: 1_000,
		sim.CountAtHome: 2_500, sim.CountUnanswered: 50, sim.CountUpdate: 2_500, sim.CountCommand: 500, sim.CountCommandWithoutWrite: 500,
		sim.CountMatch: 1_000, sim.CountWatch: 500, sim.CountChange: 2_500, sim.CountMove: 4_000, sim.CountReset: 1_000,
	}
}

func onlySeed(t *testing.T) uint64 {
	t.Helper()
	text := cmp.Or(os.Getenv("SIM_SEED"), "0")
	seed, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err, "SIM_SEED")
	return cmp.Or(*seedFlag, seed)
}

func TestHistoryHasNoOtherFaultsThanAsked(t *testing.T) {
	restarts := []string{sim.CountOrderly, sim.CountTrapRestart, sim.CountExit, sim.CountCrash}
	faults := map[sim.Faults][]string{
		sim.None: append(
			restarts, sim.CountFrameLost, sim.CountCut, sim.CountMute, sim.CountJoin, sim.CountPause, sim.CountSlow, sim.CountSetClock, sim.CountGarbage,
			sim.CountAbsence, sim.CountTwin, sim.CountFrameTwice, string(engine.EventTrap), string(engine.EventTableDropped),
		),
		sim.Loss:                 append(restarts, sim.CountCut, sim.CountMute, sim.CountJoin, sim.CountAbsence, sim.CountTwin),
		sim.Crash | sim.Cut:      {sim.CountJoin, sim.CountOrderly, sim.CountMute, sim.CountSlow, string(engine.EventTrap)},
		sim.Handler:              append(restarts, string(engine.EventTrap), string(engine.EventTableDropped)),
		sim.Asymmetric:           append(restarts, sim.CountCut, sim.CountJoin),
		sim.Drop | sim.Delay:     append(restarts, sim.CountFrameLost, sim.CountRollBack),
		sim.Pause | sim.Skew:     {sim.CountFrameLost, sim.CountCut, sim.CountRetire},
		sim.Trap | sim.Bulk:      {sim.CountCrash, sim.CountOrderly, string(engine.EventHandlerActive)},
		sim.Join | sim.Duplicate: append(restarts, sim.CountFrameLost),
		sim.Restart | sim.Slow:   {sim.CountFrameLost, sim.CountCrash, sim.CountCut, sim.CountTrapRestart},
		sim.Forget:               {sim.CountCrash, sim.CountOrderly, sim.CountTwin, sim.CountGarbage},
		sim.Garbage | sim.Twin:   append(restarts, sim.CountFrameLost, sim.CountAbsence),
	}
	for f, absent := range faults {
		t.Run(f.String(), func(t *testing.T) {
			t.Parallel()
			for seed := range testsize.Pick[uint64](1, 6) {
				r, err := sim.Run(t.Context(), sim.Options{Seed: seed, Faults: f, Length: 5 * time.Second, Nodes: 3})
				require.NoError(t, err)
				for _, what := range absent {
					require.Zero(t, r.Counts[what], "seed %d: %s", seed, what)
				}
			}
		})
	}
}

func TestHistoryHasAsManyNodesAndLastsAsLongAsAsked(t *testing.T) {
	r, err := sim.Run(t.Context(), sim.Options{Seed: 3, Nodes: 7, Length: time.Second, Faults: sim.None})
	require.NoError(t, err)
	require.Equal(t, 7, r.Nodes)
	require.GreaterOrEqual(t, r.Virtual, time.Second)
	require.NotZero(t, r.Trace)
}

// In this history a node stops during a restore, whose call then finds both its context done and the engine closed.
func TestInterruptedRestoreReplaysExactly(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	traces := map[uint64]bool{}
	for range 6 {
		r, err := sim.Run(t.Context(), sim.Options{Seed: 36, Devices: true})
		require.NoError(t, err)
		traces[r.Trace] = true
	}
	require.Len(t, traces, 1)
}

func TestRunRefusesOptionsThatMakeNoSense(t *testing.T) {
	for _, o := range []sim.Options{{Nodes: -1}, {Nodes: sim.MaxNodes + 1}, {Length: -time.Second}} {
		_, err := sim.Run(t.Context(), o)
		require.ErrorContains(t, err, "give 0 to 9 nodes")
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := sim.Run(ctx, sim.Options{Seed: 1})
	require.ErrorIs(t, err, context.Canceled)
	_, isViolation := errors.AsType[*sim.Violation](err)
	require.False(t, isViolation)
}

func TestFaultsAreReadAsTheyAreWritten(t *testing.T) {
	for f := sim.Faults(0); f <= sim.None; f = max(1, f<<1) {
		read, err := sim.ParseFaults(f.String())
		require.NoError(t, err)
		require.Equal(t, f, read)
	}
	read, err := sim.ParseFaults("loss, cut")
	require.NoError(t, err)
	require.Equal(t, sim.Loss|sim.Cut, read)
	require.Equal(t, "loss,cut", read.String())
	require.True(t, sim.Faults(0).Has(sim.Crash))
	require.False(t, sim.None.Has(sim.Crash))
	_, err = sim.ParseFaults("loss,rain")
	require.ErrorContains(t, err, `fault "rain" is unknown; use all, or some of loss,`)
}

// someSeeds returns the first of the seeds at the default size, and all of them at full size.
func someSeeds(seeds ...uint64) []uint64 { return testsize.Pick(seeds[:1], seeds) }

// Nodes cannot know that a context would cover a lost write that it no longer mentions, nor how old
// a restart is if that node's clock has jumped since.
func TestOracleAsksNothingThatNodesCannotKnow(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	for _, seed := range []uint64{93581622, 93580858} {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err)
	}
}

// In one history a context covers a lost delete that its node never had. In the other, only one of
// two equal nodes knows the predecessors of a retired actor's delete.
func TestOracleGoesByWhatNodesHoldOfWritesThatAreLost(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	for _, seed := range []uint64{674513414, 674515755} {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err)
	}
}

// Two members lose their memory while the third is cut off. It returns with an erasure that they did not know.
func TestEditMayBeRefusedIfItsValueWasReadWhileAnErasureWasUnknown(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 2979393737})
	require.NoError(t, err)
}

func TestNodeThatKeepsLosingAPausedMemberMayRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 674517018})
	require.NoError(t, err)
}

// A member returns with the effect of a lost delete whose key it has not logged. The watcher moves
// there from a node that has just received that effect.
func TestWatcherThatMovesHearsOfARemovalThatNoMutationHadExplained(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 674519361})
	require.NoError(t, err)
}

// A member returns and is asked for its data before it learns of the retirement of an actor whose
// lost mutations it has.
func TestLostWritesOfARetiredActorReturnWithAMember(t *testing.T) {
	t.Parallel()
	for _, seed := range someSeeds(2750326743, 2750329053) {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err)
	}
}

// A key's home has learned from a member's context that the key is deleted, but has received
// neither the value nor the delete when another node is repaired from it.
func TestRepairFromNodeThatKnowsADeleteOnlyByContext(t *testing.T) {
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 3383854568})
	require.NoError(t, err)
}

// A forgotten member shows a retired actor's value as a sibling of its successor. The watcher moves
// from there to a node that does not.
func TestWatcherThatMovesFromANodeThatLagsForgetsWhatOnlyThatOneShowed(t *testing.T) {
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 3263153107})
	require.NoError(t, err)
}

// A reader's node quarantines a handler that is not active on the merger yet. The merger then
// announces the previous handler's verdict.
func TestConflictThatIsQuarantinedIsNotListedAsPending(t *testing.T) {
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 2544050388})
	require.NoError(t, err)
}

func TestDeleteOnLaggingNodeRemovesVersionOfRetiredActor(t *testing.T) {
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 1397231431})
	require.NoError(t, err)
}

func TestConditionHoldsAtANodeThatLagsAndStillShowsWhatWasRead(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 2906922920})
	require.NoError(t, err)
}

func TestOracleFollowsWhatComesLateOrFromNodesThatAreGone(t *testing.T) {
	t.Parallel()
	histories := map[uint64]string{
		296670516:  "frames of a node of the first release that was never ready are refused after its end",
		456346522:  "a standalone node writes its keys into a table, and hears of its drop in the same step",
		2455388432: "a token is read at a node that has forgotten all others, and used where a version that it no longer covers is current",
		2904557701: "a node finds others in vain, who crash or are cut off, and raises its alarm",
		2967244750: "a home refuses and goes, and the next one refuses too",
		3106964989: "a write in a rebuilt cluster does not replace the moved copies of retired writes",
	}
	for _, seed := range someSeeds(slices.Sorted(maps.Keys(histories))...) {
		report, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err, histories[seed])
		require.Zero(t, report.Counts[sim.CountBeyond], histories[seed])
	}
}

func TestMoreThanOneUnfinishedHistoryInAThousandFails(t *testing.T) {
	counts := sim.Counts{sim.CountBeyond: 10, sim.CountBeyond + ": only lagging members are left": 10}
	require.NoError(t, counts.CheckUnfinished(10_000))
	require.ErrorContains(t, counts.CheckUnfinished(9_000), "only lagging members are left (10)")
}
