package datadir_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/kv"
)

func awaitUnmarked(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.Eventually(t, func() bool { return !dirOf(n).MayLackWrites() }, 30*time.Second, 10*time.Millisecond)
	require.NoFileExists(t, filepath.Join(dirOf(n).Path(), "store.outdated"))
}

func TestMemberRemembersThatItsStoreHasMissedWritesUntilItHasSynced(t *testing.T) {
	t.Parallel()
	const cluster = "outdated" // so that no other test's node can join through a reused port
	ctx, dirA, dirB := t.Context(), t.TempDir(), t.TempDir()
	a := openInCluster(t, cluster, "a", dirA)
	_, err := a.CreateTable(ctx, "t", kv.TableOptions{Handler: "json-merge", Merge: kv.MergeThreeWay})
	require.NoError(t, err)
	b := openInCluster(t, cluster, "b", dirB, a.RouteAddr())
	awaitUnmarked(t, b)
	require.Eventually(t, func() bool { return statusOf(t, a).Digest == statusOf(t, b).Digest }, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, b.Close(ctx))

	require.NoError(t, a.Close(ctx))
	a = openInCluster(t, cluster, "a", dirA)
	require.Empty(t, statusOf(t, a).Unwritable, "an intact store needs no other member")

	require.NoError(t, breakStore(a))
	_, err = a.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("1")}})
	dirOf(a).FakeFree(datadir.MinFreeBytes) // so that no rebuild starts after the backoff
	require.ErrorIs(t, err, kv.ErrNotAcknowledged)
	for range 2 {
		require.NoError(t, a.Close(ctx))
		a = openInCluster(t, cluster, "a", dirA)
		require.Contains(t, statusOf(t, a).Unwritable["t"], "has not synced with a member")
	}

	openInCluster(t, cluster, "b", dirB, a.RouteAddr())
	awaitUnmarked(t, a)
	require.NotContains(t, statusOf(t, a).Unwritable, "t")
}

func TestEmptyStoreIsMarkedOnlyAtANodeWithPeers(t *testing.T) {
	t.Parallel()
	for _, hasPeers := range []bool{false, true} {
		d := openDir(t, datadir.Config{Path: t.TempDir(), HasPeers: hasPeers})
		require.Equal(t, hasPeers, d.MayLackWrites())
	}
}

func TestLoneNodeRemovesTheMarkAtItsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, withHistory(t, dir).Close(t.Context()))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "store.outdated"), nil, 0o600))
	n := openAlone(t, dir)
	awaitUnmarked(t, n)
	putKey(t, n, "k")
}

func TestMarkIsWrittenAgainIfItIsMissing(t *testing.T) {
	t.Parallel()
	n := withKey(t, t.TempDir())
	setFree(t, n, 0) // so that no rebuild starts
	dirOf(n).MissWrite()
	mark := filepath.Join(dirOf(n).Path(), "store.outdated")
	require.NoError(t, os.Remove(mark))
	require.Eventually(t, func() bool {
		_, err := os.Stat(mark)
		return err == nil
	}, 30*time.Second, 10*time.Millisecond)
}

func openDir(t *testing.T, cfg datadir.Config) *datadir.Dir {
	t.Helper()
	cfg.Logger, cfg.Alarm = slog.New(slog.DiscardHandler), func(err error) { t.Error(err) }
	d := datadir.New(cfg)
	_, err := d.Open(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}
