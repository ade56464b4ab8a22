package fire_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// runThroughSplits writes for about 18 s and splits the network twice, each time for long enough
// that the nodes notice.
func runThroughSplits(b *loadTest, parts ...[]string) {
	b.t.Helper()
	for range 2 {
		b.run(4 * time.Second)
		b.cluster.Net().Cut(parts...)
		b.run(3 * time.Second)
		b.cluster.Net().Heal()
	}
	b.run(4 * time.Second)
}

func TestOnePercentTrapsLoseNoWriteAtAnyLevel(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		b := startLoad(t, "some 1", "a", "b", "c")
		runThroughSplits(b, []string{"a"}, []string{"b", "c"})
		b.stopAndVerify()
		b.requireLoadAndRestarts()
		b.requireRestartLimits()
	})
}

func TestFiftyPercentTrapsPauseTheRestartsAndLoseNoWrite(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		b := startLoad(t, "some 50", "a", "b", "c", "d", "e")
		runThroughSplits(b, []string{"a", "b"}, []string{"c", "d", "e"})
		b.stopAndVerify()
		b.requireLoadAndRestarts()
		b.requireRestartLimits()
		b.requirePause()
	})
}

func TestTrapsOnEveryConflictAndNodeLoseNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startLoad(t, "some 100", "a", "b", "c")
		runThroughSplits(b, []string{"a"}, []string{"b"}, []string{"c"})
		b.stopAndVerify()
		b.requireLoadAndRestarts()
		b.requireRestartLimits()
		b.requirePause()
	})
}

func TestExitOnTrapLosesNoAcknowledgedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startLoadWith(t, "some 100", engine.ExitProcess, "a", "b", "c")
		b.run(20 * time.Second)
		b.stopAndVerify()
		b.requireLoadAndRestarts()
		b.requireRestartLimits()
		require.Equal(t, len(b.outages), b.exits, "a node that cannot exit restarts with its data")
	})
}

func TestEachModuleCausesAtMostThreeRestartsAMinute(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		b := startLoad(t, "some 100", "a", "b", "c")
		for range 4 {
			b.run(10 * time.Second)
			b.replaceModule()
		}
		b.stopAndVerify()
		b.requireRestartLimits()
		require.Greater(t, len(b.outages), 6)
	})
}
