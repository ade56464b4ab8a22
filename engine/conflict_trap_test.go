package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// whoRestarts waits for the nth restart and names the node that goes down.
func whoRestarts(t *testing.T, c *enginetest.Cluster, nth int) string {
	t.Helper()
	c.Await("a restart", func() bool { return c.Count(engine.EventRestart) >= nth })
	return eventsOf(c, "", engine.EventRestart)[nth-1].Node
}

// restart waits for the nth restart and boots the next incarnation.
func restart(t *testing.T, c *enginetest.Cluster, nth int) *enginetest.Node {
	t.Helper()
	n := c.Restarted(whoRestarts(t, c, nth))
	require.NoError(t, n.AwaitReady(t.Context()))
	return n
}

// quarantined expects that all nodes show siblings because of a trap.
func quarantined(t *testing.T, c *enginetest.Cluster, key string) {
	t.Helper()
	for _, name := range c.Names() {
		e := get(t, c.Node(name), key)
		require.Equal(t, kv.Quarantined, e.State, name)
		require.NotEmpty(t, e.Reason, name)
		require.Greater(t, len(e.Siblings), 1, name)
	}
}

func TestQuarantineIsKnownEverywhereBeforeTheMergerGoesDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		fork(t, c.Node("a"), "k", "1", "2")
		who := whoRestarts(t, c, 1)
		why := <-c.Node(who).Ended()
		require.True(t, why.Restart)
		require.Equal(t, "unreachable", why.Reason)
		quarantined(t, c, "k")
		require.Equal(t, 1, c.Count(engine.EventTrap), "nobody ran it again")
		for _, name := range c.Names() {
			entry := journal(t, c.Node(name))[0]
			require.Equal(t, kv.Quarantined, entry.State)
			require.Equal(t, "trap", entry.Verdict)
			require.Equal(t, who, entry.Restarted)
			require.True(t, entry.Open)
		}
	})
}

func TestRestartKeepsTheReplicasAndTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		put(t, c.Node("a"), "carts", "plain", "v")
		fork(t, c.Node("a"), "k", "1", "2")
		who := whoRestarts(t, c, 1)
		old := actor(t, c.Node(who))
		var others []*enginetest.Node
		for _, name := range c.Names() {
			if name != who {
				others = append(others, c.Node(name))
			}
		}
		stop := keepReading(t, "plain", []string{"v"}, others...)
		n := restart(t, c, 1)
		stop()
		require.NotEqual(t, old, actor(t, n))
		require.Equal(t, "v", n.Value(t.Context(), "carts", "plain"))
		quarantined(t, c, "k")
		require.Equal(t, 1, member(t, n, who).Restarts)
		c.Converge()
		require.Equal(t, 1, member(t, others[0], who).Restarts)
		put(t, n, "carts", "plain", "w")
		everywhere(t, c, "plain", "w")
		c.Pass(time.Minute)
		require.Equal(t, 1, c.Count(engine.EventRestart))
	})
}

// rawKeys are keys that are not valid UTF-8.
func rawKeys() []string { return []string{"\xff", "k\x00\xc3", "\xed\xa0\x80"} }

func TestVerdictsOnKeysOfRawBytesReachAllJournals(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, key := range rawKeys() {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "union", "a", "b", "c")
			c.Pass(3 * time.Second)
			fork(t, c.Node("a"), key, "1", "2")
			c.Await("the merger to run the handler", func() bool { return c.Count(engine.EventResolved) == 1 })
			c.Pass(time.Second)
			for _, name := range c.Names() {
				entry := journal(t, c.Node(name))[0]
				require.Equal(t, key, entry.Key, name)
				require.Equal(t, "value", entry.Verdict, name)
				require.Equal(t, "1,2", string(entry.Value), name)
			}
			require.Empty(t, eventsOf(c, "", engine.EventError))
		})
	}
}

func TestQuarantineOfAKeyOfRawBytesIsKnownEverywhereAndLaterToo(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, key := range rawKeys() {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "trap", "a", "b", "c")
			fork(t, c.Node("a"), key, "1", "2")
			restart(t, c, 1)
			c.Pass(time.Minute)
			require.NoError(t, c.Start("late").AwaitReady(t.Context()))
			c.Pass(time.Minute)
			quarantined(t, c, key)
			for _, name := range c.Names() {
				require.Equal(t, 1, engine.NumQuarantines(c.Node(name).Engine), name)
				entry := journal(t, c.Node(name))[0]
				require.Equal(t, key, entry.Key, name)
				require.Equal(t, kv.Quarantined, entry.State, name)
				require.Equal(t, eventsOf(c, "", engine.EventRestart)[0].Node, entry.Restarted, name)
			}
			require.Equal(t, 1, c.Count(engine.EventTrap), "nobody ran it again")
			require.Equal(t, 1, c.Count(engine.EventRestart))
			require.Empty(t, eventsOf(c, "", engine.EventError))
		})
	}
}

func TestNodeAloneRestartsAndKeepsItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a")
		put(t, c.Node("a"), "carts", "plain", "v")
		fork(t, c.Node("a"), "k", "1", "2")
		restart(t, c, 1)
		c.Pass(10 * time.Second)
		quarantined(t, c, "k")
		everywhere(t, c, "plain", "v")
		require.Equal(t, 1, c.Count(engine.EventRestart))
	})
}

func TestTrapRestartsTheMergerOnceWhoeverMeetsItFirst(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, readers := range [][]string{{"a"}, {"b"}, {"c"}, {"a", "b", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "trap", "a", "b", "c")
			fork(t, c.Node("a"), "k", "1", "2")
			for _, name := range readers {
				e := get(t, c.Node(name), "k")
				require.Equal(t, kv.Quarantined, e.State)
				require.Equal(t, "2", string(e.Value))
				require.Len(t, e.Siblings, 2)
			}
			who := restart(t, c, 1)
			c.Pass(10 * time.Second)
			quarantined(t, c, "k")
			require.Equal(t, journal(t, who)[0].Merger, who.Name)
			require.Equal(t, 1, c.Count(engine.EventRestart))
			require.Equal(t, 1, c.Count(engine.EventTrap))
		})
	}
}

func TestOpenWatchDoesNotKeepTheMergerFromRestarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		changes, states := c.Node("b").Watch(t.Context(), "carts", kv.Pattern{}), make(chan kv.State, 1)
		go func() {
			for change, err := range changes {
				if err != nil || len(change.Entry.Siblings) > 1 {
					states <- change.Entry.State
					return
				}
			}
		}()
		fork(t, c.Node("a"), "k", "1", "2")
		require.Equal(t, kv.Quarantined, <-states)
		restart(t, c, 1)
		quarantined(t, c, "k")
	})
}

func TestNewSiblingsLiftTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b")
		before := token(t, c.Node("a"), "carts", "k")
		fork(t, c.Node("a"), "k", "1", "2")
		require.Equal(t, kv.Quarantined, get(t, c.Node("b"), "k").State)
		restart(t, c, 1)
		c.Pass(5 * time.Second)
		put(t, c.Node("b"), "carts", "k", "3", kv.WithContext(before))
		restart(t, c, 2)
		require.Equal(t, 2, c.Count(engine.EventTrap))
		quarantined(t, c, "k")
	})
}

func TestNewRecordLiftsTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b")
		fork(t, c.Node("a"), "k", "1", "2")
		restart(t, c, 1)
		c.Converge()
		require.Equal(t, kv.Quarantined, get(t, c.Node("b"), "k").State)
		_, err := c.Node("a").InstallPlugin(t.Context(), "fixed", []byte("union"), kv.Limits{})
		require.NoError(t, err)
		_, err = c.Node("a").Activate(t.Context(), "carts", "fixed")
		require.NoError(t, err)
		c.Await("the merger to run the handler", func() bool { return c.Count(engine.EventResolved) > 0 })
		everywhere(t, c, "k", "1,2")
		require.Equal(t, 1, c.Count(engine.EventRestart))
	})
}

func TestWhileAMemberRestartsFurtherTrapsQuarantineOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		fork(t, c.Node("a"), "first", "1", "2")
		whoRestarts(t, c, 1)
		keys := []string{"first", "k2", "k3", "k4", "k5"}
		for _, key := range keys[1:] {
			fork(t, c.Node("a"), key, "1", "2")
		}
		c.Await("all traps", func() bool { return c.Count(engine.EventTrap) >= len(keys) })
		require.Equal(t, 1, c.Count(engine.EventRestart))
		restart(t, c, 1)
		c.Pass(10 * time.Second)
		for _, key := range keys {
			quarantined(t, c, key)
		}
		require.Equal(t, 1, c.Count(engine.EventRestart))
		require.Equal(t, len(keys), c.Count(engine.EventTrap))
	})
}

// manyTraps makes conflicts so that every node is a merger, and all run the handler at the same
// time.
func manyTraps(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	c.Net().SetFaults(bus.Faults{Delay: 5 * time.Millisecond})
	c.Pass(time.Second) // all know that all are ready
	for i := range 12 {
		fork(t, c.Node("a"), fmt.Sprint("k", i), "1", "2")
	}
	mergers := map[string]bool{}
	for _, entry := range journal(t, c.Node("a")) {
		mergers[entry.Merger] = true
	}
	require.Len(t, mergers, len(c.Names()))
	require.Zero(t, c.Count(engine.EventTrap))
}

func TestOfMergersThatTrapAtTheSameTimeOneRestarts(t *testing.T) {
	for _, delay := range []time.Duration{5 * time.Millisecond, 200 * time.Millisecond} { // with the longer one they trap before they hear of each other
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "trap", "a", "b", "c")
			manyTraps(t, c)
			c.Net().SetFaults(bus.Faults{Delay: delay})
			c.Pass(5 * time.Second)
			ended := 0
			for _, name := range c.Names() {
				ended += len(c.Node(name).Ended())
			}
			require.Equal(t, 1, ended)
		})
	}
}

func TestOfTwoNodesThatTrapAtTheSameTimeAtMostOneExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			c.Start(name, func(cfg *engine.Config) { cfg.OnTrap = engine.ExitProcess })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "trap")
		manyTraps(t, c)
		c.Pass(10 * time.Second)
		exits := 0
		for _, name := range c.Names() {
			if len(c.Node(name).Ended()) > 0 && (<-c.Node(name).Ended()).Exit {
				exits++
			}
		}
		require.LessOrEqual(t, exits, 1, "the data is in no memory any more")
	})
}

func TestOneConflictCostsOneRestartInEachIsland(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c", "d")
		fork(t, c.Node("a"), "k", "1", "2")
		islands := [][]string{{"a", "b"}, {"c", "d"}}
		c.Net().Cut(islands...)
		first := whoRestarts(t, c, 1)
		c.Restarted(first)
		second := whoRestarts(t, c, 2)
		c.Restarted(second)
		require.NotEqual(t, slices.Contains(islands[0], first), slices.Contains(islands[0], second))
		c.Converge()
		c.Pass(10 * time.Second)
		quarantined(t, c, "k")
		require.Equal(t, 2, c.Count(engine.EventRestart))
	})
}

func TestThreeRestartsInAMinuteAreFollowedByNoneForAnHour(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a")
		for i := range 3 {
			fork(t, c.Node("a"), fmt.Sprint("k", i), "1", "2")
			put(t, restart(t, c, i+1), "carts", fmt.Sprint("k", i), "1,2") // the pause must outlast the conflicts
		}
		c.Pass(58 * time.Minute)
		fork(t, c.Node("a"), "k3", "1", "2")
		c.Await("the restarts to pause", func() bool { return c.Count(engine.EventRestartsPaused) > 0 })
		c.Pass(3 * time.Minute)
		quarantined(t, c, "k3")
		require.Equal(t, 3, c.Count(engine.EventRestart))
		fork(t, c.Node("a"), "k4", "1", "2")
		restart(t, c, 4)
		_, err := c.Node("a").InstallPlugin(t.Context(), "fixed", []byte("union"), kv.Limits{})
		require.NoError(t, err)
		_, err = c.Node("a").Activate(t.Context(), "carts", "fixed")
		require.NoError(t, err)
		for i := range 5 {
			everywhere(t, c, fmt.Sprint("k", i), "1,2")
		}
	})
}

func TestTrapsDuringAHealAffectNoOtherKey(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const numKeys = 60
		c := open(t, "some 25", "a", "b", "c")
		c.Net().Cut([]string{"a"}, []string{"b"}, []string{"c"})
		c.Pass(2 * time.Second)
		for _, name := range c.Names() {
			for i := range numKeys {
				put(t, c.Node(name), "carts", fmt.Sprint("k", i), name, kv.WithAck(kv.AckLocal))
			}
			c.Pass(time.Second) // so that c's version is the latest
		}
		c.Net().Heal()
		states := map[kv.State]int{}
		for round := range 40 {
			passRestarting(c, time.Second)
			clear(states)
			for _, name := range c.Names() {
				for i := 0; i < numKeys && c.Node(name).Ready(); i++ {
					e := get(t, c.Node(name), fmt.Sprint("k", i))
					states[e.State]++
					if isArriving := round == 0 && len(e.Siblings) < 3; !isArriving { // the first repair may still be running
						requireMergedUnlessItTraps(t, e, name)
					}
				}
			}
		}
		require.LessOrEqual(t, c.Count(engine.EventRestart), 3)
		require.Greater(t, states[kv.Quarantined], 3*4)
		require.Greater(t, states[kv.Resolved], 3*numKeys/2)
	})
}

// requireMergedUnlessItTraps checks a key that a, b and c have written under the handler "some 25".
func requireMergedUnlessItTraps(t *testing.T, e kv.Entry, node string) {
	t.Helper()
	if traps := xxh3.HashString(e.Key)%100 < 25; traps {
		require.Equal(t, kv.Quarantined, e.State, "%s at %s", e.Key, node)
		return
	}
	require.Contains(t, []kv.State{kv.Single, kv.Resolved}, e.State, "%s at %s", e.Key, node)
	require.Equal(t, "c", string(e.Value), "%s at %s", e.Key, node)
}

func TestRestartsMoreThanAMinuteApartDoNotPause(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b")
		for i := range 5 {
			fork(t, c.Node("a"), fmt.Sprint("k", i), "1", "2")
			restart(t, c, i+1)
			c.Pass(35 * time.Second)
		}
		require.Zero(t, c.Count(engine.EventRestartsPaused))
	})
}

// survivor names the one of a and b that has not gone down.
func survivor(c *enginetest.Cluster) string {
	if len(eventsOf(c, "a", engine.EventRestart)) > 0 {
		return "b"
	}
	return "a"
}

func TestQuarantinesThatForbidNothingGoAndThoseThatForbidStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b")
		fork(t, c.Node("a"), "gone", "1", "2")
		whoRestarts(t, c, 1)
		fork(t, c.Node(survivor(c)), "stays", "1", "2")
		c.Await("both traps", func() bool { return c.Count(engine.EventTrap) == 2 })
		restart(t, c, 1)
		put(t, c.Node("a"), "carts", "gone", "settled")
		c.Pass(3 * time.Minute)
		quarantined(t, c, "stays")
		require.Equal(t, 2, c.Count(engine.EventTrap))
		require.Equal(t, 1, c.Count(engine.EventRestart))
		require.Equal(t, 1, engine.NumQuarantines(c.Node("a").Engine))
		require.Equal(t, 1, engine.NumQuarantines(c.Node("b").Engine))
	})
}

// TestRestartCountsForAMinuteWhateverTheClockOfOneWhoJoins covers a node that learns of a restart
// during startup, and so dates it by a wall clock.
func TestRestartCountsForAMinuteWhateverTheClockOfOneWhoJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b")
		fork(t, c.Node("a"), "k", "1", "2")
		restart(t, c, 1)
		require.NoError(t, c.Node("b").DropTable(t.Context(), "carts"))
		create(t, c.Node("b"), "lists", "")
		put(t, c.Node("b"), "lists", "k", "v")
		c.Start("c", func(cfg *engine.Config) {
			cfg.Actor = clock.ActorFrom([clock.ActorSize]byte{15: 1}) // the smallest actor, so it does the housekeeping
			cfg.Now = func() time.Time { return time.Now().Add(7 * time.Hour) }
		})
		require.NoError(t, c.Node("c").AwaitReady(t.Context()))
		c.Pass(45 * time.Second)
		for _, name := range c.Names() {
			require.Equal(t, 1, engine.NumQuarantines(c.Node(name).Engine), name)
		}
		c.Pass(time.Minute)
		require.Zero(t, engine.NumQuarantines(c.Node("a").Engine))
	})
}

func TestExitWaitsForAPeerThatHasEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			c.Start(name, func(cfg *engine.Config) { cfg.OnTrap = engine.ExitProcess })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "trap")
		fork(t, c.Node("a"), "k", "1", "2")
		why := <-c.Node(whoRestarts(t, c, 1)).Ended()
		require.True(t, why.Exit)
		require.False(t, why.Restart)
	})
}

func TestExitOfANodeAloneBecomesARestartThatKeepsItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.Start("a", func(cfg *engine.Config) { cfg.OnTrap = engine.ExitProcess })
		require.NoError(t, c.Node("a").AwaitReady(t.Context()))
		create(t, c.Node("a"), "carts", "trap")
		fork(t, c.Node("a"), "k", "1", "2")
		restart(t, c, 1)
		quarantined(t, c, "k")
	})
}

func TestTrapInALocalTableRestartsOnceAndItsQuarantineStays(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Local: true})
		require.NoError(t, err)
		_, err = c.Node("a").InstallPlugin(t.Context(), "carts", []byte("poison"), kv.Limits{})
		require.NoError(t, err)
		c.Pass(3 * time.Second)
		fork(t, c.Node("b"), "poison", "1", "2")
		restart(t, c, 1)
		c.Pass(5 * time.Minute)
		require.Equal(t, 1, c.Count(engine.EventRestart))
		require.Empty(t, c.Node("b").Ended())
		require.Equal(t, kv.Quarantined, get(t, c.Node("b"), "poison").State)
		for _, name := range c.Names() {
			require.Equal(t, 1, engine.NumQuarantines(c.Node(name).Engine), name)
		}
	})
}

func TestRestartPolicyWithoutAHandlerDoesNotPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Unresolved: kv.RestartNode})
		require.NoError(t, err)
		for i := range 3 {
			fork(t, c.Node("a"), fmt.Sprint("k", i), "1", "2")
			restart(t, c, i+1)
		}
		fork(t, c.Node("a"), "k3", "1", "2")
		c.Await("the policy to be applied", func() bool { return c.Count(engine.EventTrap) == 4 })
		c.Pass(5 * time.Second)
		require.Equal(t, 3, c.Count(engine.EventRestart))
		require.Zero(t, c.Count(engine.EventRestartsPaused))
		for _, name := range c.Names() {
			require.Nil(t, info(t, c.Node(name), "carts").Active, name)
		}
		_, err = c.Node("b").InstallPlugin(t.Context(), "carts", []byte("union"), kv.Limits{})
		require.NoError(t, err)
		everywhere(t, c, "k3", "1,2")
	})
}
