package datadir_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/node/datadir"
)

func dirOf(n *kvnode.Node) *datadir.Dir { return nodetest.DataDir(n) }

// breakStore closes the store behind the node's back, so that the next write fails.
func breakStore(n *kvnode.Node) error {
	store, _ := dirOf(n).Current()
	return store.Close()
}

func isDegraded(n *kvnode.Node) bool {
	_, isUpToDate := dirOf(n).Current()
	return !isUpToDate
}

func openAlone(t *testing.T, dir string) *kvnode.Node {
	t.Helper()
	n, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", DataDir: dir, Storage: kvnode.OnDisk, ReadyWait: 100 * time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	return n
}

// withKey opens a standalone node that has the key k in a table on disk.
func withKey(t *testing.T, dir string) *kvnode.Node {
	t.Helper()
	n := openAlone(t, dir)
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	putKey(t, n, "k")
	return n
}

func putKey(t *testing.T, n *kvnode.Node, key string) {
	t.Helper()
	_, err := n.Put(t.Context(), "t", []kvnode.KV{{Key: key, Value: []byte("v")}})
	require.NoError(t, err)
}

// requireAfterRestart closes the node, opens it again, and requires the keys to exist.
func requireAfterRestart(t *testing.T, n *kvnode.Node, keys ...string) {
	t.Helper()
	require.NoError(t, n.Close(t.Context()))
	n = openAlone(t, dirOf(n).Path())
	for _, key := range keys {
		_, err := n.Get(t.Context(), "t", key)
		require.NoError(t, err, key)
	}
}

func TestNodeThatStopsBeforeItsDamagedStoreIsReplacedLosesNothing(t *testing.T) {
	t.Parallel()
	n := withKey(t, t.TempDir())
	dirOf(n).InjectDamage()
	require.NotNil(t, dirOf(n).MaybeStartRebuild()) // the engine is never told to fill it
	putKey(t, n, "later")
	requireAfterRestart(t, n, "k", "later")
	require.NoDirExists(t, filepath.Join(dirOf(n).Path(), "store.next"))
}

func TestDamagedStoreIsReplacedWhileItsNodeRuns(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dir, linked := filepath.Join(home, "data"), filepath.Join(home, "other disk")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.MkdirAll(linked, 0o700))
	require.NoError(t, os.Symlink(linked, filepath.Join(dir, "store")))
	n := withKey(t, dir)
	dirOf(n).InjectDamage()
	old, _ := dirOf(n).Current()
	require.Eventually(t, func() bool {
		_, err := n.Put(t.Context(), "t", []kvnode.KV{{Key: "meanwhile", Value: []byte("v")}})
		current, isUpToDate := dirOf(n).Current()
		return err == nil && isUpToDate && current != old
	}, 20*time.Second, time.Millisecond)
	require.DirExists(t, linked+".aside-1")
	require.NoDirExists(t, linked+".next")
	putKey(t, n, "later")
	requireAfterRestart(t, n, "k", "meanwhile", "later")
}

func TestStoreThatRefusedAWriteIsReplacedAndDeleted(t *testing.T) {
	t.Parallel()
	n := withKey(t, t.TempDir())
	refuseOnce(t, n)
	require.Eventually(t, func() bool {
		_, err := n.Put(t.Context(), "t", []kvnode.KV{{Key: "later", Value: []byte("v")}})
		return err == nil
	}, 20*time.Second, 10*time.Millisecond)
	awaitUnmarked(t, n)
	left, err := filepath.Glob(filepath.Join(dirOf(n).Path(), "store*"))
	require.NoError(t, err)
	require.Equal(t, []string{dirOf(n).StorePath(), dirOf(n).StorePath() + ".used"}, left)
	requireAfterRestart(t, n, "k", "refused", "later")
}

func TestRebuiltStoreIsUsedAfterACrashBeforeItsLastRename(t *testing.T) {
	t.Parallel()
	n := withKey(t, t.TempDir())
	require.NoError(t, n.Close(t.Context()))
	store := filepath.Join(dirOf(n).Path(), "store")
	require.NoError(t, os.Rename(store, store+".whole"))
	requireAfterRestart(t, n, "k")
}

func TestGracefulStopKeepsLazyWritesThoughTheStoreIsDamaged(t *testing.T) {
	t.Parallel()
	n := openAlone(t, t.TempDir())
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{Sync: kvnode.SyncNever})
	require.NoError(t, err)
	putKey(t, n, "acknowledged")
	dirOf(n).InjectDamage()
	e := nodetest.Engine(n)
	if next := dirOf(n).MaybeStartRebuild(); next != nil {
		e.MoveTo(next) // as Dir.Watch does
	}
	requireAfterRestart(t, n, "acknowledged")
}

func TestStoreBehindTwoLinksIsReplaced(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	data, current, volume := filepath.Join(home, "data"), filepath.Join(home, "current"), filepath.Join(home, "volume")
	require.NoError(t, os.MkdirAll(data, 0o700))
	require.NoError(t, os.MkdirAll(volume, 0o700))
	require.NoError(t, os.Symlink(volume, current))
	require.NoError(t, os.Symlink(current, filepath.Join(data, "store")))
	n := withKey(t, data)
	refuseOnce(t, n)
	require.Eventually(t, func() bool { return !isDegraded(n) }, 20*time.Second, 10*time.Millisecond)
	left, err := filepath.Glob(filepath.Join(home, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{current, data, volume}, left)
	require.NoError(t, n.Close(t.Context()))
	require.NoError(t, os.Rename(volume, volume+".whole"))
	requireAfterRestart(t, n, "k", "refused")
}

// refuseOnce makes the store refuse a write, and lets the rebuild start at once.
func refuseOnce(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.NoError(t, breakStore(n))
	_, err := n.Put(t.Context(), "t", []kvnode.KV{{Key: "refused", Value: []byte("v")}})
	require.ErrorIs(t, err, kvnode.ErrNotAcknowledged)
	dirOf(n).SkipBackoff()
}

func TestStoreThatAnotherProcessHasOpenedIsLeftAlone(t *testing.T) {
	n := withKey(t, t.TempDir())
	next, err := dirOf(n).OpenNext()
	require.NoError(t, err)
	require.NoError(t, dirOf(n).CloseCurrent()) // the state after a rebuild that failed halfway
	other, err := disk.Open(dirOf(n).StorePath(), disk.Options{})
	require.NoError(t, err)
	require.ErrorIs(t, next.Install(), disk.ErrInUse)
	var b disk.Batch
	b.Set([]byte("key"), []byte("of the other"))
	require.NoError(t, other.Commit(&b, true))
	require.NoError(t, other.Close())
	require.DirExists(t, dirOf(n).StorePath())
}

func TestDamagedStoreStaysInUseWithoutRoomForAnother(t *testing.T) {
	n := withKey(t, t.TempDir())
	huge := filepath.Join(dirOf(n).StorePath(), "pebble", "huge")
	require.NoError(t, os.WriteFile(huge, nil, 0o600))
	require.NoError(t, os.Truncate(huge, 8<<40))
	dirOf(n).InjectDamage()
	require.Nil(t, dirOf(n).MaybeStartRebuild())
	putKey(t, n, "later")
	_, fails := dirOf(n).EngineDisk()
	require.False(t, fails, "the damaged store has missed no write")
}

// BenchmarkReadsWhileTheStoreIsReplaced reports the slowest read while a store of 300 MB is rebuilt.
func BenchmarkReadsWhileTheStoreIsReplaced(b *testing.B) {
	const keys, batch = 300_000, 1000
	n, err := kvnode.Open(b.Context(), kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0", DataDir: b.TempDir(), Storage: kvnode.OnDisk, ReadyWait: 100 * time.Millisecond})
	require.NoError(b, err)
	defer func() { require.NoError(b, n.Close(b.Context())) }()
	_, err = n.CreateTable(b.Context(), "t", kvnode.TableOptions{})
	require.NoError(b, err)
	key := func(i int) string { return strconv.Itoa(i) }
	for i := 0; i < keys; i += batch {
		kvs := make([]kvnode.KV, batch)
		for j := range kvs {
			kvs[j] = kvnode.KV{Key: key(i + j), Value: make([]byte, 1000)}
		}
		_, err := n.Put(b.Context(), "t", kvs)
		require.NoError(b, err)
	}
	var slowest time.Duration
	for b.Loop() {
		require.NoError(b, breakStore(n))
		_, err := n.Put(b.Context(), "t", []kvnode.KV{{Key: "refused"}})
		require.Error(b, err)
		require.NoError(b, n.AwaitReady(b.Context()))
		dirOf(n).SkipBackoff()
		for i := 0; isDegraded(n); i++ {
			began := time.Now()
			_, err := n.Get(b.Context(), "t", key(i*7919%keys))
			require.NoError(b, err)
			slowest = max(slowest, time.Since(began))
		}
	}
	b.ReportMetric(float64(slowest.Microseconds())/1000, "ms-slowest-read")
}
