package datadir_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/plugins/examples"
)

// setFree fakes the free space of a node, and waits until its engine has noticed.
func setFree(t *testing.T, n *kvnode.Node, free uint64) {
	t.Helper()
	dirOf(n).FakeFree(free)
	dirOf(n).CheckSpace()
	require.Eventually(t, func() bool {
		members, err := n.Members(t.Context())
		return err == nil && members[0].DiskFull == (free < datadir.ReserveBytes)
	}, 10*time.Second, 5*time.Millisecond)
}

func TestFullDiskRefusesValuesAndFreesSpaceFromItsReserve(t *testing.T) {
	t.Parallel()
	ctx, n := t.Context(), withKey(t, t.TempDir())
	putKey(t, n, "deleted")
	for _, table := range []string{"cleared", "dropped", "moved"} {
		_, err := n.CreateTable(ctx, table, kvnode.TableOptions{})
		require.NoError(t, err)
		require.NoError(t, n.Set(ctx, table, "k", []byte("v")))
	}
	setFree(t, n, datadir.ReserveBytes-1)
	require.ErrorIs(t, n.Set(ctx, "t", "refused", []byte("v")), kvnode.ErrDiskFull)
	_, err := n.Incr(ctx, "t", "refused", 1)
	require.ErrorIs(t, err, kvnode.ErrDiskFull)
	status, err := n.Status(ctx)
	require.NoError(t, err)
	require.Contains(t, status.Disc, "drop a table")

	_, err = n.Delete(ctx, "t", []string{"deleted"})
	require.NoError(t, err)
	require.NoError(t, n.ClearTable(ctx, "cleared"))
	require.NoError(t, n.DropTable(ctx, "dropped"))
	_, err = n.AlterTable(ctx, "moved", kvnode.TableOptions{Storage: kvnode.InMemory})
	require.NoError(t, err)
	_, err = n.AlterTable(ctx, "moved", kvnode.TableOptions{Storage: kvnode.OnDisk})
	require.ErrorIs(t, err, kvnode.ErrDiskFull)

	setFree(t, n, datadir.ReserveBytes)
	putKey(t, n, "later")
	require.NoError(t, n.Close(ctx))
	tables, err := openAlone(t, dirOf(n).Path()).Tables(ctx)
	require.NoError(t, err)
	keys := map[string]int{}
	for _, table := range tables {
		keys[table.Name] = table.Keys
	}
	require.Equal(t, map[string]int{"t": 2, "cleared": 0, "moved": 0}, keys)
}

func TestNothingIsAcknowledgedThatNoDiskTakes(t *testing.T) {
	t.Parallel()
	ctx, n := t.Context(), withKey(t, t.TempDir())
	requireRefused := func(want error) {
		t.Helper()
		_, created := n.CreateTable(ctx, "u", kvnode.TableOptions{Storage: kvnode.InMemory})
		_, altered := n.AlterTable(ctx, "t", kvnode.TableOptions{Storage: kvnode.InMemory})
		_, installed := n.InstallPlugin(ctx, "t", examples.Trap(), kvnode.Limits{})
		_, deleted := n.Delete(ctx, "t", []string{"k"})
		for i, err := range []error{created, altered, installed, deleted, n.DropTable(ctx, "t")} {
			require.ErrorIs(t, err, want, i)
		}
		_, err := n.Get(ctx, "t", "k")
		require.NoError(t, err)
	}
	setFree(t, n, 0)
	requireRefused(kvnode.ErrDiskFull)

	setFree(t, n, datadir.ReserveBytes)
	loseStore(t, n)
	requireRefused(kvnode.ErrNoQuorum)
}

// loseStore makes a node's store miss a write, with too little room for a second store beside it.
func loseStore(t *testing.T, n *kvnode.Node) {
	t.Helper()
	putKey(t, n, "missed")
	dirOf(n).FakeFree(datadir.MinFreeBytes + 8<<20)
	require.NoError(t, breakStore(n))
	_, err := n.Delete(t.Context(), "t", []string{"missed"})
	require.ErrorIs(t, err, kvnode.ErrNotAcknowledged)
	require.Eventually(t, func() bool { return n.Ready() && restartsOf(n) == 1 }, 10*time.Second, 5*time.Millisecond)
	dirOf(n).SkipBackoff()
}

func restartsOf(n *kvnode.Node) int {
	status, _ := n.Status(context.Background())
	return status.Restarts
}

func TestOutdatedStoreMakesRoomOnlyWhenOtherDisksHaveItsData(t *testing.T) {
	t.Parallel()
	a := withKey(t, t.TempDir())
	dropped := filepath.Join(dirOf(a).StorePath(), "pebble", "dropped") // simulates a large table that was dropped
	require.NoError(t, os.WriteFile(dropped, nil, 0o600))
	require.NoError(t, os.Truncate(dropped, 2*datadir.ReserveBytes))
	loseStore(t, a)
	e := nodetest.Engine(a)
	dirOf(a).MakeRoom(t.Context(), e)
	require.FileExists(t, dropped)

	b, err := kvnode.Open(t.Context(), kvnode.Config{Name: "b", HTTP: "-", Route: "127.0.0.1:0", DataDir: t.TempDir(), Join: []string{a.RouteAddr()}})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return !isDegraded(a) }, 20*time.Second, 10*time.Millisecond)
	require.NoFileExists(t, dropped)
	require.NoError(t, b.Close(t.Context()))
	requireAfterRestart(t, a, "k")
}
