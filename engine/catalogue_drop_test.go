package engine_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// startOn starts a node on a disk, with tables on disk by default, and waits until it is ready.
func startOn(t *testing.T, c *enginetest.Cluster, name string, d *enginetest.Disk, change ...func(*engine.Config)) {
	t.Helper()
	onDisk := func(cfg *engine.Config) { cfg.Storage = kv.OnDisk }
	require.NoError(t, c.Start(name, append(change, d.Use, onDisk)...).AwaitReady(t.Context()))
}

// rebuilt runs a cluster of a, b and c in which old changes the table carts, and stops it. Then it
// starts a and b on empty disks and creates the table again, with the key k. It returns the disks;
// that of c is the old one.
func rebuilt(t *testing.T, old func(c *enginetest.Cluster), change ...func(*engine.Config)) (*enginetest.Cluster, map[string]*enginetest.Disk) {
	t.Helper()
	c, disks := enginetest.NewCluster(t, 1), map[string]*enginetest.Disk{"a": {}, "b": {}, "c": {}}
	for _, name := range []string{"a", "b", "c"} {
		startOn(t, c, name, disks[name], change...)
	}
	create(t, c.Node("a"), "carts", "")
	put(t, c.Node("a"), "carts", "old", "1")
	old(c)
	c.Pass(time.Second)
	for _, name := range c.Names() {
		c.Crash(name)
	}
	for _, name := range []string{"a", "b"} {
		disks[name] = &enginetest.Disk{}
		startOn(t, c, name, disks[name], change...)
	}
	create(t, c.Node("a"), "carts", "")
	put(t, c.Node("a"), "carts", "k", "restored")
	return c, disks
}

func drop(t *testing.T, n *enginetest.Node) {
	t.Helper()
	require.NoError(t, n.DropTable(t.Context(), "carts"))
}

// hasKeys expects exactly these keys in carts at all nodes, and no conflict.
func hasKeys(t *testing.T, c *enginetest.Cluster, keys ...string) {
	t.Helper()
	for _, name := range c.Names() {
		require.Equal(t, keys, slices.Sorted(slices.Values(matched(t, c.Node(name), "carts", kv.Pattern{}))), name)
		require.Zero(t, info(t, c.Node(name), "carts").Conflicts, name)
	}
}

func isDropped(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	for _, name := range c.Names() {
		_, err := c.Node(name).Table(t.Context(), "carts")
		require.ErrorIs(t, err, kv.ErrNoTable, name)
	}
}

func TestOldNodeDoesNotDropTheTableOfARestoredCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) })
		startOn(t, c, "c", disks["c"])
		c.Converge()
		hasKeys(t, c, "k")
		require.ErrorContains(t, eventsOf(c, "a", engine.EventAlarm)[0].Err, "did not know this table")

		for _, name := range c.Names() {
			c.Crash(name)
		}
		for _, name := range []string{"b", "c", "a"} {
			startOn(t, c, name, disks[name])
			everywhere(t, c, "k", "restored")
		}
		drop(t, c.Node("c"))
		c.Converge()
		isDropped(t, c)
	})
}

func TestTableThatAnOldNodeHasReplacedMergesWithTheRestoredOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(c *enginetest.Cluster) {
			drop(t, c.Node("a"))
			create(t, c.Node("a"), "carts", "")
			put(t, c.Node("a"), "carts", "replaced", "1")
		})
		startOn(t, c, "c", disks["c"])
		c.Converge()
		hasKeys(t, c, "k", "replaced")
	})
}

func TestDropInARestoredClusterLeavesTheTableOfAnOldNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(*enginetest.Cluster) {})
		drop(t, c.Node("a"))
		startOn(t, c, "c", disks["c"])
		c.Converge()
		hasKeys(t, c, "old")
	})
}

func TestTableThatSurvivesADropKeepsItsOptionsAndHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		activate := func(n *enginetest.Node, module string) {
			_, err := n.InstallPlugin(t.Context(), module, []byte(module), kv.Limits{})
			require.NoError(t, err)
			_, err = n.Activate(t.Context(), "carts", module)
			require.NoError(t, err)
		}
		c, disks := rebuilt(t, func(c *enginetest.Cluster) {
			activate(c.Node("a"), "keep")
			activate(c.Node("a"), "latest")
			drop(t, c.Node("a"))
			require.NoError(t, c.Node("a").RemovePlugin(t.Context(), "keep"))
		})
		activate(c.Node("a"), "keep")
		want, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Ack: kv.AckOne})
		require.NoError(t, err)
		startOn(t, c, "c", disks["c"])
		c.Converge()
		for _, name := range c.Names() {
			got := info(t, c.Node(name), "carts")
			require.Equal(t, want.Options, got.Options, name)
			require.Equal(t, want.Active, got.Active, name)
		}
	})
}

func TestNodeThatHearsLateOfAnUnseenDropBringsNoOldValuesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) })
		put(t, c.Node("a"), "carts", "deleted", "1")
		isolate(c)
		put(t, c.Node("b"), "carts", "only at b", "1")
		c.Crash("b")
		c.Net().Heal()
		startOn(t, c, "c", disks["c"])
		c.Converge()
		put(t, c.Node("c"), "carts", "k", "newer")
		_, err := c.Node("c").Delete(t.Context(), "carts", []string{"deleted"})
		require.NoError(t, err)
		startOn(t, c, "b", disks["b"])
		c.Converge()
		hasKeys(t, c, "k", "only at b")
		everywhere(t, c, "k", "newer")
	})
}

func TestDropOnOneSideOfASplitLeavesTheTableThatTheOtherSideCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		isolate(c)
		for _, name := range []string{"a", "b"} {
			create(t, c.Node(name), "carts", "")
			put(t, c.Node(name), "carts", name, "1")
		}
		drop(t, c.Node("a"))
		c.Converge()
		hasKeys(t, c, "b")
	})
}

func TestTableThatWasCreatedAloneSurvivesADropOfTheOneThatItHasJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		a := startAlone(t, c)
		c.Net().Cut([]string{"b"}, []string{"c"})
		c.Pass(2 * time.Second)
		drop(t, c.Node("c"))
		create(t, a, "carts", "")
		put(t, a, "carts", "k", "restored")
		c.Net().Heal()
		c.Net().Cut([]string{"a", "b"}, []string{"c"})
		c.Pass(10 * time.Second)
		require.Equal(t, "restored", c.Node("b").Value(t.Context(), "carts", "k"))
		c.Converge()
		hasKeys(t, c, "k")
	})
}

func TestTableThatIsReplacedWithinAMillisecondSurvivesAnUnseenDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		isolate(c)
		for _, name := range []string{"a", "b", "b"} {
			create(t, c.Node(name), "carts", "")
			drop(t, c.Node(name))
		}
		create(t, c.Node("a"), "carts", "")
		put(t, c.Node("a"), "carts", "k", "1")
		c.Converge()
		hasKeys(t, c, "k")
	})
}

// The side that has forgotten the table's creator writes the table's record again, under a live actor.
func TestDropWinsOverACopyOfTheRecordThatItHasSeen(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		isolate(c)
		drop(t, c.Node("a"))
		put(t, c.Node("b"), "carts", "k", "1")
		require.NoError(t, c.Node("b").Forget(t.Context(), "a"))
		c.Pass(3 * time.Minute)
		require.NotZero(t, c.Count(engine.EventRetired))
		c.Net().Heal()
		restart(t, c, 1)
		c.Converge()
		isDropped(t, c)
	})
}

func TestRestoredNodesKeepTheirDataWhenAnOldNodeHasForgottenMoreThanTheyKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shortMemory := func(cfg *engine.Config) { cfg.KeepRetired, cfg.CloseAfter = 1, time.Second }
		c, disks := rebuilt(t, func(c *enginetest.Cluster) {
			for range 3 {
				require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
				c.Pass(5 * time.Second)
			}
		}, shortMemory)
		for _, name := range c.Names() {
			require.NoError(t, c.Restart(name).AwaitReady(t.Context()))
		}
		c.Start("c", disks["c"].Use)
		for range 10 { // nodes restart when they learn of incarnations that were retired without them
			c.Pass(time.Second)
			for _, name := range c.Names() {
				if len(c.Node(name).Ended()) > 0 {
					c.Restart(name)
				}
			}
		}
		require.Zero(t, c.Count(engine.EventAlarm))
		c.Converge()
		hasKeys(t, c, "k", "old")
	})
}

// The others retire actors after the move, so their records do not mention the table's earlier epoch.
func TestForgottenNodeThatMissedAMoveBringsNoOldValuesBack(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		quickly := func(cfg *engine.Config) { cfg.CloseAfter = 10 * time.Second }
		c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) }, quickly)
		put(t, c.Node("a"), "carts", "deleted", "1")
		put(t, c.Node("a"), "carts", "deleted at b", "1")
		isolate(c)
		put(t, c.Node("b"), "carts", "only at b", "1")
		_, err := c.Node("b").Delete(t.Context(), "carts", []string{"deleted at b"})
		require.NoError(t, err)
		c.Pass(time.Second)
		c.Crash("a")
		c.Crash("b")
		c.Net().Heal()
		startOn(t, c, "a", disks["a"], quickly)
		startOn(t, c, "c", disks["c"], quickly)
		c.Converge()
		put(t, c.Node("c"), "carts", "k", "newer")
		_, err = c.Node("c").Delete(t.Context(), "carts", []string{"deleted"})
		require.NoError(t, err)
		require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
		c.Pass(2 * time.Minute)

		c.Start("b", quickly, disks["b"].Use)
		c.Pass(time.Minute)
		c.Converge()
		hasKeys(t, c, "k", "only at b")
		everywhere(t, c, "k", "newer")
	})
}

// The node restarts after it has heard of the retirements, but before it hears of the move.
func TestRestartedNodeThatMissedAMoveBringsNoOldValuesBack(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		quickly := func(cfg *engine.Config) { cfg.CloseAfter = 10 * time.Second }
		c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) }, quickly)
		put(t, c.Node("a"), "carts", "deleted", "1")
		c.Crash("b")
		c.Crash("a")
		startOn(t, c, "a", disks["a"], quickly)
		startOn(t, c, "c", disks["c"], quickly)
		c.Pass(10 * time.Second)
		_, err := c.Node("c").Delete(t.Context(), "carts", []string{"deleted"})
		require.NoError(t, err)
		require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
		c.Pass(2 * time.Minute)

		c.Net().SetFaults(bus.Faults{Delay: 50 * time.Millisecond})
		c.Start("b", quickly, disks["b"].Use)
		c.Await("the records", func() bool { return len(eventsOf(c, "b", engine.EventClosed)) > 0 })
		c.Restart("b")
		c.Pass(time.Minute)
		c.Converge()
		hasKeys(t, c, "k")
	})
}

// Nodes b and d are down and forgotten while a table moves. Then b hears of the retirements, and
// loses its peers before it hears of the move.
func TestRetirementsThatArriveBeforeAMoveBringNoOldValuesBack(t *testing.T) {
	testsize.SkipUnderRace(t)
	quickly := func(cfg *engine.Config) { cfg.CloseAfter = 10 * time.Second }
	for name, then := range map[string]func(*enginetest.Cluster, map[string]*enginetest.Disk){
		"b serves alone":      func(*enginetest.Cluster, map[string]*enginetest.Disk) {},
		"b restarts in place": func(c *enginetest.Cluster, _ map[string]*enginetest.Disk) { c.Restart("b") },
		"b restarts from its disk": func(c *enginetest.Cluster, disks map[string]*enginetest.Disk) {
			c.Crash("b")
			c.Start("b", quickly, disks["b"].Use)
		},
		"b passes the records to d": func(c *enginetest.Cluster, disks map[string]*enginetest.Disk) {
			c.Start("d", quickly, disks["d"].Use)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disks := movedWhileForgotten(t, quickly)
				c.Net().SetFaults(bus.Faults{Delay: 50 * time.Millisecond})
				c.Start("b", quickly, disks["b"].Use)
				c.Await("the records", func() bool { return len(eventsOf(c, "b", engine.EventClosed)) > 0 })
				c.Crash("a")
				c.Crash("c")
				then(c, disks)
				c.Pass(20 * time.Second)
				c.Start("a", quickly, disks["a"].Use)
				c.Start("c", quickly, disks["c"].Use)
				restartFinalized(t, c, 20*time.Second)
				c.Converge()
				hasKeys(t, c, "k")
			})
		})
	}
}

// movedWhileForgotten returns a cluster of a and c that has moved the table carts, deleted a key of
// it, and finalized the key's writer, but not yet the actor to which the move has renamed it. The
// disks of b and d are from before the move.
func movedWhileForgotten(t *testing.T, change func(*engine.Config)) (*enginetest.Cluster, map[string]*enginetest.Disk) {
	t.Helper()
	c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) }, change)
	disks["d"] = &enginetest.Disk{}
	startOn(t, c, "d", disks["d"], change)
	c.Converge()
	put(t, c.Node("a"), "carts", "deleted", "1")
	writer, err := c.Node("a").Status(t.Context())
	require.NoError(t, err)
	for _, name := range c.Names() {
		c.Crash(name)
	}
	startOn(t, c, "a", disks["a"], change)
	c.Pass(15 * time.Second)
	startOn(t, c, "c", disks["c"], change)
	c.Pass(time.Second)
	_, err = c.Node("c").Delete(t.Context(), "carts", []string{"deleted"})
	require.NoError(t, err)
	require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
	require.NoError(t, c.Node("a").Forget(t.Context(), "d"))
	isOfWriter := func(e enginetest.NodeEvent) bool { return e.Peer == writer.Actor.Short() }
	c.Await("the writer's record", func() bool { return slices.ContainsFunc(eventsOf(c, "c", engine.EventClosed), isOfWriter) })
	return c, disks
}

// The others retire an actor before the move, and the forgotten node moves the table without knowing that.
func TestForgottenNodeBringsNoValueOfARetiredActorThroughAMove(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(c *enginetest.Cluster) { drop(t, c.Node("a")) }, retiringSoon)
		put(t, c.Node("a"), "carts", "deleted", "1")
		c.Pass(time.Second)
		c.Crash("b")
		c.Crash("a")
		startOn(t, c, "a", disks["a"], retiringSoon)
		deleteCart(t, c.Node("a"), "deleted")
		put(t, c.Node("a"), "carts", "k", "newer")
		forget(t, c.Node("a"), "b")
		c.Pass(2 * finalizedAfter)

		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		startOn(t, c, "b", disks["b"], retiringSoon)
		startOn(t, c, "c", disks["c"], retiringSoon)
		passRestarting(c, 2*time.Second)
		healRestarting(c)
		hasKeys(t, c, "k")
		everywhere(t, c, "k", "newer")
	})
}
