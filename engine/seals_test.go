package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
)

// restartFinalized lets time pass, and boots the next incarnations of nodes that were closed by others.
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

// restartsOfBoth are those of two nodes that have closed each other: one each, and one more if their
// random actors let that one be ready first which counts as further behind.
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

// Each side has something of an incarnation that the other side lacks, and both have closed it.
func TestWhatEitherSideOfASplitHadOfTheDeadStaysWhenBothHaveFinalizedThem(t *testing.T) {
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

// writeHalves lets dead write two keys of one partition, of which a gets one and b the other, and leaves these two cut off from each other.
func writeHalves(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	for _, step := range []struct{ key, to, lacks string }{{"k3", "a", "b"}, {"k5", "b", "a"}} {
		c.Net().Heal()
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Net().CutLink("dead", step.lacks)
		c.Net().CutLink("a", "dead") // nobody can ask for what is missing
		c.Net().CutLink("b", "dead")
		put(t, c.Node("dead"), "carts", step.key, "v", engine.WithAck(engine.AckLocal))
		c.Pass(20 * time.Millisecond)
		require.Equal(t, "v", c.Node(step.to).Value(t.Context(), "carts", step.key))
		require.Equal(t, "(key not found)", c.Node(step.lacks).Value(t.Context(), "carts", step.key))
	}
}

// The others do not know what the token names, and the member makes it again before it learns that it was replaced.
func TestWhatAForgottenMemberHadComesBackAlsoWhereATokenReplacedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "union", "a", "b", "c")
		away(c, "c")
		put(t, c.Node("c"), "carts", "k", "mine")
		read := token(t, c.Node("c"), "carts", "k")
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(time.Minute)
		put(t, c.Node("a"), "carts", "k", "over it", engine.WithContext(read))
		c.Net().Heal()
		require.Equal(t, 1, restartFinalized(t, c, 30*time.Second))
		c.Converge()
		everywhere(t, c, "k", "mine,over it")
	})
}

// What others have replaced still stands at a member that was away when its writer was over: what was read elsewhere does not name it.
func TestConditionFromElsewhereIsRefusedWhereAReplacedVersionIsStillCurrent(t *testing.T) {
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
		_, err := c.Node("c").Put(t.Context(), "carts", []engine.KV{{Key: "k", Value: []byte("x")}}, engine.IfUnchanged(read), engine.WithAck(engine.AckLocal))
		require.ErrorIs(t, err, engine.ErrConflict)
		require.Equal(t, "old", c.Node("c").Value(t.Context(), "carts", "k"))
	})
}
