package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// openRetiring returns nodes that retire dead actors after 20 s.
func openRetiring(t *testing.T, handler string, names ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range names {
		startRetiring(t, c, name)
	}
	create(t, c.Node(names[0]), "carts", handler)
	return c
}

func startRetiring(t *testing.T, c *enginetest.Cluster, name string) {
	t.Helper()
	c.Start(name, func(cfg *engine.Config) { cfg.CloseAfter, cfg.ForgetAfter = 20*time.Second, time.Hour })
	require.NoError(t, c.Node(name).AwaitReady(t.Context()))
}

// away cuts a node off from all others.
func away(c *enginetest.Cluster, name string) {
	for _, other := range c.Names() {
		if other != name {
			c.Net().Cut([]string{name}, []string{other})
		}
	}
	c.Pass(2 * time.Second)
}

// incarnations returns the greatest number of actors in any clock of a node.
func incarnations(t *testing.T, n *enginetest.Node) int {
	t.Helper()
	s, err := n.Status(t.Context())
	require.NoError(t, err)
	return s.Incarnations
}

func TestClocksForgetIncarnationsThatAreGoneAndReplaced(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		for range 5 {
			for i := range 50 {
				put(t, c.Node("c"), "carts", strconv.Itoa(i), "v")
			}
			c.Crash("c")
			startRetiring(t, c, "c")
		}
		require.Greater(t, incarnations(t, c.Node("a")), 5)
		for i := range 50 {
			put(t, c.Node("b"), "carts", strconv.Itoa(i), "v")
		}
		c.Pass(2 * time.Minute)
		for _, name := range c.Names() {
			require.LessOrEqual(t, incarnations(t, c.Node(name)), 4, name)
		}
		c.Converge()
		everywhere(t, c, "7", "v")
	})
}

func TestIncarnationWithCurrentValuesStaysInTheClocks(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		put(t, c.Node("c"), "carts", "k", "v")
		c.Crash("c")
		startRetiring(t, c, "c")
		c.Pass(2 * time.Minute)
		for _, name := range c.Names() {
			require.GreaterOrEqual(t, incarnations(t, c.Node(name)), 3, name)
		}
		everywhere(t, c, "k", "v")
	})
}

func TestGapThatADeadIncarnationLeftIsClosed(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b")
		startRetiring(t, c, "c")
		c.Pass(time.Second)
		local := kv.WithAck(kv.AckLocal)
		c.Net().CutLink("c", "a")
		c.Net().CutLink("c", "b")
		put(t, c.Node("c"), "carts", "0", "lost", local)
		c.Pass(engine.TickInterval)
		c.Net().Heal()
		c.Net().CutLink("a", "c") // nobody can ask for what is missing
		c.Net().CutLink("b", "c")
		put(t, c.Node("c"), "carts", "0", "kept", local)
		c.Pass(20 * time.Millisecond)
		c.Crash("c")
		c.Pass(2 * time.Second)
		everywhere(t, c, "0", "kept")
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(time.Minute)
		put(t, c.Node("a"), "carts", "0", "v")
		c.Pass(time.Minute)
		require.Equal(t, 2, incarnations(t, c.Node("a")))
		require.Equal(t, 2, incarnations(t, c.Node("b")))
		everywhere(t, c, "0", "v")
	})
}

// A member is forgotten while it keeps running behind a network split. It returns as a new
// incarnation, with everything that only it had.
func TestForgottenMemberComesBackWithWhatOnlyItHad(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "b", "c")
		put(t, c.Node("c"), "carts", "k", "x")
		put(t, c.Node("c"), "carts", "gone", "x")
		put(t, c.Node("c"), "carts", "dropped", "x")
		away(c, "c")
		put(t, c.Node("c"), "carts", "k", "c,x")
		put(t, c.Node("c"), "carts", "mine", "c")
		_, err := c.Node("c").Delete(t.Context(), "carts", []string{"dropped"})
		require.NoError(t, err)
		put(t, c.Node("a"), "carts", "k", "a,x")
		_, err = c.Node("b").Delete(t.Context(), "carts", []string{"gone"})
		require.NoError(t, err)
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(2 * time.Minute)
		c.Net().Heal()
		c.Restarted("c")
		require.NoError(t, c.Node("c").AwaitReady(t.Context()))
		c.Converge()
		everywhere(t, c, "k", "a,c,x")
		everywhere(t, c, "mine", "c")
		everywhere(t, c, "gone", "(key not found)")
		everywhere(t, c, "dropped", "(key not found)")
	})
}

// Values that the others have replaced are not resurrected by a member that was down until their
// writer had been retired.
func TestForgottenMemberDoesNotBringBackWhatWasReplaced(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "b", "c", "d")
		put(t, c.Node("d"), "carts", "k", "old")
		put(t, c.Node("d"), "carts", "gone", "old")
		away(c, "c")
		c.Crash("d")
		put(t, c.Node("a"), "carts", "k", "new")
		_, err := c.Node("b").Delete(t.Context(), "carts", []string{"gone"})
		require.NoError(t, err)
		for _, name := range []string{"c", "d"} {
			require.NoError(t, c.Node("a").Forget(t.Context(), name))
		}
		c.Pass(2 * time.Minute)
		require.Equal(t, 2, incarnations(t, c.Node("a")))
		require.Equal(t, "old", c.Node("c").Value(t.Context(), "carts", "k"))
		c.Net().Heal()
		c.Restarted("c")
		require.NoError(t, c.Node("c").AwaitReady(t.Context()))
		require.Equal(t, "new", c.Node("c").Value(t.Context(), "carts", "k"))
		c.Converge()
		everywhere(t, c, "k", "new")
		everywhere(t, c, "gone", "(key not found)")
	})
}

func TestValueComesBackWithAForgottenMemberWhenAllWhoKnewBetterHaveLostTheirMemory(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "c", "d")
		put(t, c.Node("d"), "carts", "k", "old")
		away(c, "c")
		c.Crash("d")
		put(t, c.Node("a"), "carts", "k", "new")
		for _, name := range []string{"c", "d"} {
			require.NoError(t, c.Node("a").Forget(t.Context(), name))
		}
		c.Pass(2 * time.Minute)
		read := token(t, c.Node("a"), "carts", "k") // it no longer names the old value's writer
		c.Crash("a")
		c.Net().Heal()
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		everywhere(t, c, "k", "old")
		put(t, c.Node("a"), "carts", "k", "newer", kv.WithContext(read))
		everywhere(t, c, "k", "newer,old")
	})
}

func TestNodeAloneForgetsItsOwnEarlierIncarnations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "v")
		c.Restart("a")
		put(t, c.Node("a"), "carts", "k", "w")
		c.Pass(2 * time.Minute)
		require.Equal(t, 1, incarnations(t, c.Node("a")))
		everywhere(t, c, "k", "w")
	})
}

func TestTokenThatNamesARetiredIncarnationStillCovers(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		put(t, c.Node("c"), "carts", "k", "v")
		c.Crash("c")
		startRetiring(t, c, "c")
		read := token(t, c.Node("a"), "carts", "k")
		put(t, c.Node("b"), "carts", "k", "w", kv.WithContext(read))
		c.Pass(2 * time.Minute)
		require.LessOrEqual(t, incarnations(t, c.Node("a")), 3)
		put(t, c.Node("a"), "carts", "k", "u", kv.WithContext(read))
		e, err := c.Node("b").Get(t.Context(), "carts", "k")
		require.NoError(t, err)
		require.Len(t, e.Siblings, 2)
		require.LessOrEqual(t, incarnations(t, c.Node("a")), 3)
	})
}

func TestIncarnationIsNotFinalizedWhileAKnownMemberIsDown(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		put(t, c.Node("c"), "carts", "k", "v")
		c.Crash("c")
		startRetiring(t, c, "c")
		away(c, "b")
		c.Pass(2 * time.Minute)
		require.Zero(t, c.Count(engine.EventClosed))
		c.Converge()
		c.Pass(30 * time.Second)
		require.NotZero(t, c.Count(engine.EventClosed))
	})
}

// restartFinalized lets time pass, and boots the next incarnations of nodes whose actors the others
// have finalized.
func restartFinalized(t *testing.T, c *enginetest.Cluster, d time.Duration) (restarts int) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); c.Pass(engine.TickInterval) {
		for _, name := range c.Names() {
			select {
			case why := <-c.Node(name).Ended():
				require.NoError(t, why.Err)
				c.Restart(name)
				restarts++
			default:
			}
		}
	}
	return restarts
}

// restartsOfBoth bounds the restarts of two nodes that have finalized each other: one each, and one
// more if their random actors make the one with more lag ready first.
func restartsOfBoth() []int { return []int{2, 3} }

// forgetEachOther makes a and b forget dead, and after a pause each other.
func forgetEachOther(t *testing.T, c *enginetest.Cluster, pause time.Duration) {
	t.Helper()
	c.Pass(2 * time.Second)
	for _, name := range []string{"a", "b"} {
		require.NoError(t, c.Node(name).Forget(t.Context(), "dead"))
	}
	c.Pass(pause)
	require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
	require.NoError(t, c.Node("b").Forget(t.Context(), "a"))
}

func TestTwoSidesOfASplitThatHaveForgottenEachOtherAreOneClusterAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "b", "dead")
		for _, key := range []string{"changed", "a has deleted", "b has deleted"} {
			put(t, c.Node("a"), "carts", key, "x")
		}
		c.Crash("dead")
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(2 * time.Second)
		for _, name := range []string{"a", "b"} {
			put(t, c.Node(name), "carts", "changed", "x,"+name)
			put(t, c.Node(name), "carts", "of "+name, "y")
			_, err := c.Node(name).Delete(t.Context(), "carts", []string{name + " has deleted"})
			require.NoError(t, err)
		}
		forgetEachOther(t, c, 0)
		c.Pass(time.Minute)
		c.Net().Heal()
		require.Contains(t, restartsOfBoth(), restartFinalized(t, c, 30*time.Second))
		c.Converge()
		everywhere(t, c, "changed", "a,b,x")
		everywhere(t, c, "of a", "y")
		everywhere(t, c, "of b", "y")
		everywhere(t, c, "a has deleted", "(key not found)")
		everywhere(t, c, "b has deleted", "(key not found)")
		require.Zero(t, c.Count(engine.EventDiverged))
	})
}

// Each side has mutations of an actor that the other side lacks, and both have finalized it.
func TestWhatEitherSideOfASplitHadOfTheDeadStaysWhenBothHaveFinalizedThem(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, closed := range map[string]struct {
		pause, apart time.Duration
		restarts     []int
	}{
		"and each other":     {apart: time.Minute, restarts: restartsOfBoth()},
		"but not each other": {pause: 10 * time.Second, apart: 15 * time.Second, restarts: []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openRetiring(t, "", "a", "b", "dead")
				c.Pass(time.Second)
				writeHalves(t, c)
				c.Crash("dead")
				forgetEachOther(t, c, closed.pause)
				c.Pass(closed.apart)
				require.NotZero(t, c.Count(engine.EventClosed))
				c.Net().Heal()
				require.Contains(t, closed.restarts, restartFinalized(t, c, 30*time.Second))
				c.Converge()
				everywhere(t, c, "k3", "v")
				everywhere(t, c, "k5", "v")
				require.Zero(t, c.Count(engine.EventDiverged))
			})
		})
	}
}

// writeHalves lets dead write two keys of one partition, of which a gets one and b the other, and
// leaves these two cut off from each other.
func writeHalves(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	for _, step := range []struct{ key, to, lacks string }{{"k3", "a", "b"}, {"k5", "b", "a"}} {
		c.Net().Heal()
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Net().CutLink("dead", step.lacks)
		c.Net().CutLink("a", "dead") // nobody can ask for what is missing
		c.Net().CutLink("b", "dead")
		put(t, c.Node("dead"), "carts", step.key, "v", kv.WithAck(kv.AckLocal))
		c.Pass(20 * time.Millisecond)
		require.Equal(t, "v", c.Node(step.to).Value(t.Context(), "carts", step.key))
		require.Equal(t, "(key not found)", c.Node(step.lacks).Value(t.Context(), "carts", step.key))
	}
}

// The others do not know the mutation that the token names, and the member reissues it before it
// learns that it was replaced.
func TestWhatAForgottenMemberHadComesBackAlsoWhereATokenReplacedIt(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "b", "c")
		away(c, "c")
		put(t, c.Node("c"), "carts", "k", "mine")
		read := token(t, c.Node("c"), "carts", "k")
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(time.Minute)
		put(t, c.Node("a"), "carts", "k", "over it", kv.WithContext(read))
		c.Net().Heal()
		require.Equal(t, 1, restartFinalized(t, c, 30*time.Second))
		c.Converge()
		everywhere(t, c, "k", "mine,over it")
	})
}

// A replaced version is still current at a member that was down when its writer was retired. A
// context read elsewhere does not name it.
func TestConditionFromElsewhereIsRefusedWhereAReplacedVersionIsStillCurrent(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c", "d")
		put(t, c.Node("d"), "carts", "k", "old")
		away(c, "c")
		c.Crash("d")
		put(t, c.Node("a"), "carts", "k", "new")
		for _, name := range []string{"c", "d"} {
			require.NoError(t, c.Node("a").Forget(t.Context(), name))
		}
		c.Pass(time.Minute)
		read := token(t, c.Node("b"), "carts", "k")
		_, err := c.Node("c").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("x")}}, kv.IfUnchanged(read), kv.WithAck(kv.AckLocal))
		require.ErrorIs(t, err, kv.ErrConflict)
		require.Equal(t, "old", c.Node("c").Value(t.Context(), "carts", "k"))
	})
}
