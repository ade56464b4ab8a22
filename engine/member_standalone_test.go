package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// startAlone stops node a, discarding its data, and starts it again without peers. The others do
// not find it until the network heals.
func startAlone(t *testing.T, c *enginetest.Cluster) *enginetest.Node {
	t.Helper()
	const name = "a"
	c.Crash(name)
	c.Pass(2 * time.Second)
	for _, other := range c.Names() {
		c.Net().Cut([]string{name}, []string{other})
	}
	n := c.Start(name, func(cfg *engine.Config) {
		cfg.ExpectPeers, cfg.CloseAfter, cfg.ForgetAfter = false, 20*time.Second, time.Hour
	})
	require.NoError(t, n.AwaitReady(t.Context()))
	return n
}

// restartsOf counts the restarts that a node has requested.
func restartsOf(c *enginetest.Cluster, name string) int {
	return len(eventsOf(c, name, engine.EventRestart))
}

func TestNodeWithoutMemoryThatServedAloneJoinsTheOthersAndReplaysItsWrites(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b")
		put(t, c.Node("b"), "carts", "k", "old")
		c.Crash("b")
		startRetiring(t, c, "b")
		put(t, c.Node("b"), "carts", "k", "new")
		put(t, c.Node("b"), "carts", "same", "v")
		c.Pass(2 * time.Minute)
		require.NotZero(t, c.Count(engine.EventRetired), "the incarnation that wrote the old value is over")
		a := startAlone(t, c)
		create(t, a, "carts", "")
		create(t, a, "mine", "")
		for i := range 20 {
			put(t, a, "carts", fmt.Sprint("alone", i), "v")
		}
		put(t, a, "mine", "k", "v")
		put(t, a, "carts", "k", "other")
		put(t, a, "carts", "same", "v")
		c.Converge()
		c.Pass(time.Minute)
		require.Equal(t, 1, restartsOf(c, "a"))
		for i := range 20 {
			everywhere(t, c, fmt.Sprint("alone", i), "v")
		}
		for _, name := range c.Names() {
			require.Equal(t, "v", c.Node(name).Value(t.Context(), "mine", "k"))
			siblings := get(t, c.Node(name), "k").Siblings
			require.Len(t, siblings, 2)
			require.ElementsMatch(t, []string{"new", "other"}, []string{string(siblings[0].Value), string(siblings[1].Value)})
			require.Len(t, get(t, c.Node(name), "same").Siblings, 1)
		}
	})
}

func TestTableCreatedAloneSurvivesADropOfLongAgo(t *testing.T) {
	for _, there := range []bool{false, true} {
		t.Run(fmt.Sprint("created again ", there), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := open(t, "", "a", "b")
				require.NoError(t, c.Node("b").DropTable(t.Context(), "carts"))
				if there {
					create(t, c.Node("b"), "carts", "")
					put(t, c.Node("b"), "carts", "theirs", "v")
				}
				a := startAlone(t, c)
				create(t, a, "carts", "")
				put(t, a, "carts", "ours", "v")
				c.Converge()
				everywhere(t, c, "ours", "v")
				if there {
					everywhere(t, c, "theirs", "v")
				}
			})
		})
	}
}

func TestDropMadeAloneTakesNothingFromTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		put(t, c.Node("b"), "carts", "theirs", "v")
		a := startAlone(t, c)
		for range 3 {
			create(t, a, "carts", "")
			require.NoError(t, a.DropTable(t.Context(), "carts"))
		}
		c.Converge()
		everywhere(t, c, "theirs", "v")
		require.Equal(t, uint64(1), info(t, c.Node("b"), "carts").Epoch)
	})
}

func TestHandlersOfTheOthersWinAndThoseOfTablesCreatedAloneComeAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		theirs := info(t, c.Node("b"), "carts").Active.SHA256
		a := startAlone(t, c)
		for _, table := range []string{"carts", "mine"} {
			create(t, a, table, "latest")
			_, err := a.InstallPlugin(t.Context(), "chosen", []byte("keep"), kv.Limits{})
			require.NoError(t, err)
			_, err = a.Activate(t.Context(), table, "chosen")
			require.NoError(t, err)
		}
		chosen := info(t, a, "mine").Active.SHA256
		c.Converge()
		for _, name := range c.Names() {
			require.Equal(t, theirs, info(t, c.Node(name), "carts").Active.SHA256)
			require.Equal(t, chosen, info(t, c.Node(name), "mine").Active.SHA256)
		}
	})
}

func TestTableWithoutAHandlerGetsNoneFromANodeThatWasAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		fork(t, c.Node("b"), "k", "1", "2")
		a := startAlone(t, c)
		create(t, a, "carts", "")
		_, err := a.InstallPlugin(t.Context(), "chosen", []byte("union"), kv.Limits{})
		require.NoError(t, err)
		_, err = a.Activate(t.Context(), "carts", "chosen")
		require.NoError(t, err)
		c.Converge()
		everywhere(t, c, "k", "2")
		require.Nil(t, info(t, c.Node("b"), "carts").Active)
	})
}

func TestLocalTableOfANodeThatWasAloneStaysWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := startAlone(t, c)
		_, err := a.CreateTable(t.Context(), "scratch", kv.TableOptions{Local: true})
		require.NoError(t, err)
		put(t, a, "scratch", "k", "v")
		c.Converge()
		require.Equal(t, "v", c.Node("a").Value(t.Context(), "scratch", "k"))
		require.Equal(t, "(key not found)", c.Node("b").Value(t.Context(), "scratch", "k"))
	})
}

func TestOfTwoNodesThatServedAloneTheOneWithMoreKeysKeepsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.Net().Cut([]string{"a"}, []string{"b"})
		for name, keys := range map[string]int{"a": 1, "b": 5} {
			n := c.Start(name, func(cfg *engine.Config) { cfg.ExpectPeers = false })
			require.NoError(t, n.AwaitReady(t.Context()))
			create(t, n, "carts", "")
			for i := range keys {
				put(t, n, "carts", fmt.Sprint(name, i), "v")
			}
		}
		c.Converge()
		require.Equal(t, 1, restartsOf(c, "a"))
		require.Zero(t, restartsOf(c, "b"))
		everywhere(t, c, "a0", "v")
		everywhere(t, c, "b4", "v")
	})
}

// The node has restarted three times to join others that it lost each time, and now backs off.
func TestNodeThatIsFoundAndLostAgainAndAgainTakesNobodyOutOfService(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		put(t, c.Node("b"), "carts", "theirs", "v")
		create(t, startAlone(t, c), "carts", "")
		for i := range 3 {
			c.Net().Heal()
			c.Await("a restart", func() bool { return restartsOf(c, "a") > i })
			c.Net().Cut([]string{"a"}, []string{"b", "c"})
			c.Pass(10 * time.Second)
		}
		c.Net().Heal()
		for range 10 {
			c.Pass(time.Second)
			for _, name := range c.Names() {
				put(t, c.Node(name), "carts", "by "+name, "v")
			}
		}
		require.Equal(t, 3, restartsOf(c, "a"), "it waits")
		c.Pass(time.Minute)
		c.Converge()
		everywhere(t, c, "theirs", "v")
		everywhere(t, c, "by a", "v")
		require.Zero(t, restartsOf(c, "b")+restartsOf(c, "c"))
	})
}

func TestNodeThatIsHeardOfAndDoesNotAnswerTakesNobodyOutOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := startAlone(t, c)
		c.Net().Heal()
		c.Net().CutLink("a", "b")
		c.Pass(10 * time.Second)
		require.True(t, member(t, a, "b").Connected)
		require.Zero(t, restartsOf(c, "a"))
		require.True(t, a.Ready())
	})
}

func TestNodeWithMemoryTakesNothingFromOneThatServesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		put(t, c.Node("b"), "carts", "theirs", "v")
		a := startAlone(t, c)
		create(t, a, "carts", "")
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		c.Net().Heal()
		c.Restart("b")
		c.Converge()
		everywhere(t, c, "theirs", "v")
		require.Equal(t, "first of a cluster that starts", eventsOf(c, "b", engine.EventReady)[1].Attrs[0].Value.String())
		require.Equal(t, 1, restartsOf(c, "a"))
	})
}

func TestNodeAloneKeepsItsMemoryWhenItRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := startAlone(t, c)
		create(t, a, "carts", "")
		put(t, a, "carts", "ours", "v")
		a = c.Restart("a")
		require.Equal(t, "v", a.Value(t.Context(), "carts", "ours"))
		put(t, a, "carts", "more", "v")
		c.Converge()
		everywhere(t, c, "ours", "v")
		everywhere(t, c, "more", "v")
	})
}
