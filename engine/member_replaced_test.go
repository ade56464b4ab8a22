package engine_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// restoreOntoNewMachines backs up a cluster of the old nodes, and stops it. It restores the backup at the new ones, and deletes
// the key k there. The disk is that of the old node a.
func restoreOntoNewMachines(t *testing.T, old, next []string) (*enginetest.Cluster, *enginetest.Disk) {
	t.Helper()
	c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
	a := c.Start("a", disk.Use)
	require.NoError(t, a.AwaitReady(t.Context()))
	c.StartAll(old[1:]...)
	_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
	put(t, a, "carts", "k", "deleted later")
	var file bytes.Buffer
	require.NoError(t, a.Backup(t.Context(), &file))
	for _, name := range old {
		c.Crash(name)
	}
	for _, name := range next {
		require.NoError(t, c.Start(name, new(enginetest.Disk).Use).AwaitReady(t.Context()))
	}
	restore(t, c.Node("x"), bytes.NewReader(file.Bytes()))
	_, err = c.Node("x").Delete(t.Context(), "carts", []string{"k"})
	require.NoError(t, err)
	c.Pass(5 * time.Second)
	return c, disk
}

// serveOldMachine lets the old node become ready before it hears the others.
func serveOldMachine(t *testing.T, c *enginetest.Cluster, old *enginetest.Disk) *enginetest.Node {
	t.Helper()
	c.Net().Cut([]string{"a"}, c.Names())
	a := c.Start("a", old.Use)
	require.NoError(t, a.AwaitReady(t.Context()))
	c.Net().Heal()
	c.Pass(10 * time.Second)
	return a
}

func forEachMove(t *testing.T, test func(t *testing.T, c *enginetest.Cluster, old *enginetest.Disk)) {
	t.Helper()
	for name, nodes := range map[string][2][]string{
		"cluster to cluster": {{"a", "b"}, {"x", "y"}},
		"server to cluster":  {{"a"}, {"x", "y"}},
		"cluster to server":  {{"a", "b"}, {"x"}},
		"server to server":   {{"a"}, {"x"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disk := restoreOntoNewMachines(t, nodes[0], nodes[1])
				test(t, c, disk)
				everywhere(t, c, "k", "(key not found)")
			})
		})
	}
}

func TestOldMachineThatStartsAfterARestoreStopsAndCanJoinEmpty(t *testing.T) {
	forEachMove(t, func(t *testing.T, c *enginetest.Cluster, old *enginetest.Disk) {
		t.Helper()
		a := c.Start("a", old.Use)
		c.Pass(10 * time.Second)
		require.Len(t, a.Ended(), 1)
		require.ErrorContains(t, (<-a.Ended()).Err, "empty their data directories")
		c.Crash("a")
		c.Start("a", new(enginetest.Disk).Use)
		awaitAllReady(c)
	})
}

func TestOldMachineThatAlreadyServesIsIgnoredAfterARestore(t *testing.T) {
	forEachMove(t, func(t *testing.T, c *enginetest.Cluster, old *enginetest.Disk) {
		t.Helper()
		a := serveOldMachine(t, c, old)
		put(t, a, "carts", "k", "edited at the old machine")
		c.Pass(10 * time.Second)
		require.Contains(t, []string{"x", "y"}, statusOf(t, a).ReplacedBy)
		require.Len(t, statusOf(t, c.Node("x")).Members, len(c.Names())-1)
		c.Crash("a")
	})
}

func TestEmptyNodeThatHearsBothSidesDoesNotUniteThem(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Millisecond} {
		forEachMove(t, func(t *testing.T, c *enginetest.Cluster, old *enginetest.Disk) {
			t.Helper()
			serveOldMachine(t, c, old)
			c.Net().SetFaults(memory.Faults{Delay: delay})
			c.Start("z", new(enginetest.Disk).Use)
			c.Pass(20 * time.Second)
			c.Crash("z") // it may have copied from the old machine before it heard the others
			c.Crash("a")
		})
	}
}

func TestMemberOfARunningClusterRestartsBesideARestoredCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := bootstrapStock(t)
		c.Net().Cut([]string{"x"}, c.Names())
		x := c.Start("x", new(enginetest.Disk).Use)
		require.NoError(t, x.AwaitReady(t.Context()))
		restore(t, x, backUp(t, c.Node("a")))
		c.Crash("a")
		c.Net().Heal()
		a := c.Start("a", expectThree, disks["a"].Use)
		c.Pass(10 * time.Second)
		require.True(t, a.Ready())
		require.Equal(t, "x", statusOf(t, a).ReplacedBy)
	})
}

func TestReportOfARestoredClusterEndsWhenThatOneHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, old := restoreOntoNewMachines(t, []string{"a"}, []string{"x", "y"})
		a := serveOldMachine(t, c, old)
		for range 60 {
			c.Pass(time.Second)
			require.NotEmpty(t, statusOf(t, a).ReplacedBy)
		}
		c.Crash("x")
		c.Crash("y")
		c.Pass(time.Minute)
		require.Empty(t, statusOf(t, a).ReplacedBy)
		everywhere(t, c, "k", "deleted later")
	})
}

func TestMachineOfARehearsalDoesNotJoinALaterRestoreOfTheSameBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		file, err := io.ReadAll(backUp(t, c.Node("a")))
		require.NoError(t, err)
		rehearsal := &enginetest.Disk{}
		for _, disk := range []*enginetest.Disk{rehearsal, {}} {
			for _, name := range c.Names() {
				c.Crash(name)
			}
			x := c.Start("x", disk.Use)
			require.NoError(t, x.AwaitReady(t.Context()))
			restore(t, x, bytes.NewReader(file))
			c.Pass(time.Second)
		}
		deleteCart(t, c.Node("x"), "k")
		y := c.Start("y", rehearsal.Use)
		c.Pass(10 * time.Second)
		require.Len(t, y.Ended(), 1)
		c.Crash("y")
		everywhere(t, c, "k", "(key not found)")
	})
}
