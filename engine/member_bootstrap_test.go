package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func expectThree(cfg *engine.Config) { cfg.SetBootstrapExpect(3) }

func statusOf(t *testing.T, n *enginetest.Node) kv.Status {
	t.Helper()
	s, err := n.Status(t.Context())
	require.NoError(t, err)
	return s
}

// bootstrapStock returns the nodes a, b and c, which expect each other, and their disks. The key k of carts is 90.
func bootstrapStock(t *testing.T) (*enginetest.Cluster, map[string]*enginetest.Disk) {
	t.Helper()
	c, disks := enginetest.NewCluster(t, 1), map[string]*enginetest.Disk{"a": {}, "b": {}, "c": {}}
	for _, name := range []string{"a", "b", "c"} {
		c.Start(name, expectThree, disks[name].Use)
	}
	awaitAllReady(c)
	a := c.Node("a")
	_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Ack: kv.AckQuorum})
	require.NoError(t, err)
	activateAs(t, a, "sum", "sum")
	put(t, a, "carts", "k", "100")
	add(t, a, -10)
	c.Converge()
	return c, disks
}

func awaitAllReady(c *enginetest.Cluster) {
	for _, name := range c.Names() {
		c.Await(name+" is ready", c.Node(name).Ready)
	}
	c.Converge()
}

func TestEmptyNodesWaitUntilTheExpectedNumberHaveMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		a, b := c.Start("a", expectThree), c.Start("b", expectThree)
		c.Pass(time.Minute)
		require.False(t, a.Ready() || b.Ready())
		require.Contains(t, statusOf(t, a).Waiting, "only 2 of the 3 nodes")
		require.ErrorContains(t, a.AwaitReady(t.Context()), "only 2 of the 3 nodes")
		c.Start("c", expectThree)
		awaitAllReady(c)
		require.Empty(t, statusOf(t, a).Waiting)
		require.NoError(t, c.Start("d", expectThree).AwaitReady(t.Context()), "a later node needs only a member")
	})
}

func TestMemberThatHasLostItsDiskServesOnlyAfterItHasCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		c.Crash("a")
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		empty := &enginetest.Disk{}
		for range 2 { // the second start finds the node's own record on the disk
			a := c.Start("a", expectThree, empty.Use)
			c.Pass(time.Minute)
			require.False(t, a.Ready())
			require.Contains(t, statusOf(t, a).Waiting, "repair the network")
			c.Crash("a")
		}
		c.Net().Heal()
		c.Start("a", expectThree, empty.Use)
		awaitAllReady(c)
		everywhere(t, c, "k", "90")
	})
}

// interruptCopy gives a the catalogue on a new disk, but no keys, and crashes all nodes.
func interruptCopy(t *testing.T, c *enginetest.Cluster) *enginetest.Disk {
	t.Helper()
	c.Crash("a")
	c.Net().SetFaults(memory.Faults{Delay: 100 * time.Millisecond})
	partial := &enginetest.Disk{}
	a := c.Start("a", expectThree, partial.Use)
	c.Await("a has the catalogue", func() bool { return statusOf(t, a).Tables > 0 })
	c.Net().Cut([]string{"a"}, []string{"b", "c"})
	c.Pass(time.Minute)
	require.False(t, a.Ready())
	require.Zero(t, statusOf(t, a).Keys)
	for _, name := range c.Names() {
		c.Crash(name)
	}
	c.Net().SetFaults(memory.Faults{})
	c.Net().Heal()
	return partial
}

func TestInterruptedCopyNeitherServesNorLeadsAColdStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := bootstrapStock(t)
		a := c.Start("a", expectThree, interruptCopy(t, c).Use)
		others := []*enginetest.Node{c.Start("d", expectThree), c.Start("e", expectThree), c.Start("f", expectThree)}
		c.Pass(time.Minute)
		for _, n := range append(others, a) {
			require.False(t, n.Ready(), "%s knows that a cluster exists", n.Name)
			require.Contains(t, statusOf(t, n).Waiting, "no member that has all of the cluster's data: start one")
		}
		c.Start("b", expectThree, disks["b"].Use)
		awaitAllReady(c)
		everywhere(t, c, "k", "90")
	})
}

func TestMemberLeadsAColdStartWhateverTheActorOfAnInterruptedCopy(t *testing.T) {
	for numRestarts := range 4 { // each start has another actor
		synctest.Test(t, func(t *testing.T) {
			c, disks := bootstrapStock(t)
			partial := interruptCopy(t, c)
			for range numRestarts {
				c.Start("a", expectThree, partial.Use)
				c.Crash("a")
			}
			c.Start("a", expectThree, partial.Use)
			c.Start("b", expectThree, disks["b"].Use)
			awaitAllReady(c)
			everywhere(t, c, "k", "90")
		})
	}
}

func TestMemberWithItsDiskStillServesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := bootstrapStock(t)
		for _, name := range c.Names() {
			c.Crash(name)
		}
		require.NoError(t, c.Start("b", expectThree, disks["b"].Use).AwaitReady(t.Context()))
		everywhere(t, c, "k", "90")
	})
}

func TestSingleServerThatExpectsOthersIsNoQuorumUntilOneJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		a := c.Start("a", disk.Use)
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Ack: kv.AckQuorum})
		require.NoError(t, err)
		put(t, a, "carts", "k", "1")
		c.Crash("a")
		a = c.Start("a", expectThree, disk.Use)
		err = tryPut(t.Context(), a, "k", "2")
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		require.ErrorContains(t, err, "start the other nodes")
		c.Start("b", expectThree, new(enginetest.Disk).Use)
		awaitAllReady(c)
		put(t, a, "carts", "k", "2")
		everywhere(t, c, "k", "2")
	})
}

func TestMemberThatHasLostItsDiskDoesNotTakeEmptyNodesWithoutDisksForItsCluster(t *testing.T) {
	for _, inMemory := range [][]string{{"x"}, {"x", "y"}} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := bootstrapStock(t)
			for _, name := range c.Names() {
				c.Crash(name)
			}
			for _, name := range inMemory {
				require.NoError(t, c.Start(name).AwaitReady(t.Context()))
			}
			expectAll := func(cfg *engine.Config) { cfg.SetBootstrapExpect(3 + len(inMemory)) }
			a := c.Start("a", expectAll, new(enginetest.Disk).Use)
			c.Pass(time.Minute)
			require.False(t, a.Ready())
			require.Contains(t, statusOf(t, a).Waiting, "no member with a disk")
			c.Start("b", expectAll, disks["b"].Use)
			c.Start("c", expectAll, disks["c"].Use)
			awaitAllReady(c)
			everywhere(t, c, "k", "90")
		})
	}
}

func TestEmptyNodeCopiesFromAMemberWithoutADiskThatHasTheClustersData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		c.Start("x")
		awaitAllReady(c)
		for _, name := range []string{"a", "b", "c"} {
			c.Crash(name)
		}
		a := c.Start("a", expectThree, new(enginetest.Disk).Use)
		c.Await("a is ready", a.Ready)
		require.Equal(t, "90", string(get(t, a, "k").Value))
	})
}

func TestEmptyNodesJoinAClusterInMemoryOnceAllHaveMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "1")
		c.Start("c", expectThree, new(enginetest.Disk).Use)
		c.Start("b", expectThree, new(enginetest.Disk).Use)
		awaitAllReady(c)
		everywhere(t, c, "k", "1")
	})
}
