package kvnode

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/examples"
)

// setFree makes a node see so many free bytes, and waits until its engine knows.
func setFree(t *testing.T, n *Node, free uint64) {
	t.Helper()
	n.storage.fakeFree.Store(&free)
	n.storage.watchSpace()
	require.Eventually(t, func() bool {
		members, err := n.Members(t.Context())
		return err == nil && members[0].DiskFull == (free < reserveBytes)
	}, 10*time.Second, 5*time.Millisecond)
}

func TestFullDiskRefusesValuesAndFreesSpaceFromItsReserve(t *testing.T) {
	t.Parallel()
	ctx, n := t.Context(), withKey(t, t.TempDir())
	putKey(t, n, "deleted")
	for _, table := range []string{"cleared", "dropped", "moved"} {
		_, err := n.CreateTable(ctx, table, TableOptions{})
		require.NoError(t, err)
		require.NoError(t, n.Set(ctx, table, "k", []byte("v")))
	}
	setFree(t, n, reserveBytes-1)
	require.ErrorIs(t, n.Set(ctx, "t", "refused", []byte("v")), ErrDiskFull)
	_, err := n.Incr(ctx, "t", "refused", 1)
	require.ErrorIs(t, err, ErrDiskFull)
	status, err := n.Status(ctx)
	require.NoError(t, err)
	require.Contains(t, status.Disc, "drop a table")

	_, err = n.Delete(ctx, "t", []string{"deleted"})
	require.NoError(t, err)
	require.NoError(t, n.ClearTable(ctx, "cleared"))
	require.NoError(t, n.DropTable(ctx, "dropped"))
	_, err = n.AlterTable(ctx, "moved", TableOptions{Storage: InMemory})
	require.NoError(t, err)
	_, err = n.AlterTable(ctx, "moved", TableOptions{Storage: OnDisc})
	require.ErrorIs(t, err, ErrDiskFull)

	setFree(t, n, reserveBytes)
	putKey(t, n, "later")
	require.NoError(t, n.Close(ctx))
	tables, err := openAlone(t, n.cfg.DataDir).Tables(ctx)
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
		_, created := n.CreateTable(ctx, "u", TableOptions{Storage: InMemory})
		_, altered := n.AlterTable(ctx, "t", TableOptions{Storage: InMemory})
		_, installed := n.InstallPlugin(ctx, "t", examples.Trap(), Limits{})
		_, deleted := n.Delete(ctx, "t", []string{"k"})
		for i, err := range []error{created, altered, installed, deleted, n.DropTable(ctx, "t")} {
			require.ErrorIs(t, err, want, i)
		}
		_, err := n.Get(ctx, "t", "k")
		require.NoError(t, err)
	}
	setFree(t, n, 0)
	requireRefused(ErrDiskFull)

	setFree(t, n, reserveBytes)
	loseStore(t, n)
	requireRefused(ErrNoQuorum)
}

// loseStore makes a node's store miss a write, with too little room for a second store beside it.
func loseStore(t *testing.T, n *Node) {
	t.Helper()
	putKey(t, n, "missed")
	n.storage.fakeFree.Store(new(uint64(minFreeBytes + 8<<20)))
	require.NoError(t, n.storage.now.Close())
	_, err := n.Delete(t.Context(), "t", []string{"missed"})
	require.ErrorIs(t, err, ErrNotAcknowledged)
	require.Eventually(t, func() bool { return n.Ready() && restartsOf(n) == 1 }, 10*time.Second, 5*time.Millisecond)
	n.storage.mu.Lock()
	defer n.storage.mu.Unlock()
	n.storage.rest = 0
}

func restartsOf(n *Node) int {
	status, _ := n.Status(context.Background())
	return status.Restarts
}

func TestOutdatedStoreMakesRoomOnlyWhenOtherDisksHaveItsData(t *testing.T) {
	t.Parallel()
	a := withKey(t, t.TempDir())
	dropped := filepath.Join(a.storage.dir, "pebble", "dropped") // it stands for a large table
	require.NoError(t, os.WriteFile(dropped, nil, 0o600))
	require.NoError(t, os.Truncate(dropped, 2*reserveBytes))
	loseStore(t, a)
	e, err := a.engine(t.Context())
	require.NoError(t, err)
	a.storage.makeRoom(t.Context(), e)
	require.FileExists(t, dropped)

	b, err := Open(t.Context(), Config{Name: "b", HTTP: "-", Route: "127.0.0.1:0", DataDir: t.TempDir(), Join: []string{a.RouteAddr()}})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return !isWithoutDisc(a) }, 20*time.Second, 10*time.Millisecond)
	require.NoFileExists(t, dropped)
	require.NoError(t, b.Close(t.Context()))
	requireAgain(t, a, "k")
}
