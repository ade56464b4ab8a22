package datadir_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/kv"
)

func openAs(t *testing.T, name, dir string) *kvnode.Node {
	t.Helper()
	return openInCluster(t, "", name, dir)
}

func openInCluster(t *testing.T, cluster, name, dir string, join ...string) *kvnode.Node {
	t.Helper()
	n, err := kvnode.Open(t.Context(), kvnode.Config{
		Cluster: cluster, Name: name, HTTP: "-", Route: "127.0.0.1:0", DataDir: dir, Join: join, ReadyWait: 100 * time.Millisecond,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, n.AwaitReady(t.Context()))
	return n
}

func statusOf(t *testing.T, n *kvnode.Node) kv.Status {
	t.Helper()
	s, err := n.Status(t.Context())
	require.NoError(t, err)
	return s
}

func withHistory(t *testing.T, dir string) *kvnode.Node {
	t.Helper()
	n := openAlone(t, dir)
	_, err := n.CreateTable(t.Context(), "t", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay, Ack: kv.AckQuorum, Deletes: "visible", History: "30d"})
	require.NoError(t, err)
	putKey(t, n, "k")
	return n
}

func TestLoneNodeKeepsItsNameAndMayGetAnother(t *testing.T) {
	t.Parallel()
	require.Equal(t, "web-1", datadir.NodeName("testdata"))
	dir := t.TempDir()
	n := withHistory(t, dir)
	for _, c := range []struct{ given, want string }{{"", "a"}, {"b", "b"}, {"", "b"}, {"a", "a"}} {
		require.NoError(t, n.Close(t.Context()))
		n = openAs(t, c.given, dir)
		putKey(t, n, "k")
		s := statusOf(t, n)
		require.Equal(t, c.want, s.Name)
		require.Len(t, s.Members, 1)
		require.Empty(t, s.Unwritable)
	}
}

func TestRenamedNodeForgetsItsFormerSelfOnlyIfThatWasTheLastMember(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	const cluster = "renamed" // so that no other test's node "a" can join through a reused port
	n := openInCluster(t, cluster, "a", dir)
	_, err := n.CreateTable(ctx, "t", kv.TableOptions{})
	require.NoError(t, err)
	putKey(t, n, "k")
	b := openInCluster(t, cluster, "b", t.TempDir(), n.RouteAddr())
	require.Eventually(t, func() bool {
		s := statusOf(t, n)
		return len(s.Members) == 2 && s.Members[1].Ready && s.Digest == statusOf(t, b).Digest
	}, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, b.Close(ctx))
	require.NoError(t, n.Close(ctx))

	n = openInCluster(t, cluster, "c", dir)
	require.NoError(t, n.Forget(ctx, "a"))
	require.NoError(t, n.Forget(ctx, "b"))
	require.NoError(t, n.Close(ctx))
	require.Len(t, statusOf(t, openInCluster(t, cluster, "d", dir)).Members, 1)
}

func TestLoneNodeKeepsItsHistoryWhenItRebuildsOnAFullDisk(t *testing.T) {
	t.Parallel()
	n := withHistory(t, t.TempDir())
	setFree(t, n, datadir.ReserveBytes-1)
	old, _ := dirOf(n).Current()
	dirOf(n).MissWrite()
	require.Eventually(t, func() bool {
		current, isUpToDate := dirOf(n).Current()
		return isUpToDate && current != old
	}, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, n.Close(t.Context()))
	page, err := openAlone(t, dirOf(n).Path()).History(t.Context(), "t", "k", kv.HistoryQuery{})
	require.NoError(t, err)
	require.Len(t, page.Edits, 1)
}

func TestLostHistoryStopsBackupsUntilTheOperatorAcceptsIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := withHistory(t, dir)
	refuseOnce(t, n) // which leaves the store unreadable
	require.Eventually(t, func() bool { return !isDegraded(n) }, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, n.Close(t.Context()))

	n = openAlone(t, dir)
	require.Contains(t, statusOf(t, n).Disc, "the history and the trash")
	require.ErrorContains(t, n.Backup(t.Context(), io.Discard), "store.aside-1")
	require.ErrorContains(t, nodetest.Router(n).WriteIncrement(t.Context(), nodetest.Engine(n), nil), "store.aside-1")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "store.aside-1")))
	require.NoError(t, n.Backup(t.Context(), io.Discard))
}

// withFlippedBit returns a data directory in which one value of the table t is damaged.
func withFlippedBit(t *testing.T, o kv.TableOptions) string {
	t.Helper()
	dir, random := t.TempDir(), rand.NewChaCha8([32]byte{})
	n := openAlone(t, dir)
	_, err := n.CreateTable(t.Context(), "t", o)
	require.NoError(t, err)
	var all []kv.KV
	for key := 'A'; key <= 'z'; key++ {
		value := make([]byte, 800)
		_, _ = random.Read(value)
		all = append(all, kv.KV{Key: string(key), Value: value})
	}
	_, err = n.Put(t.Context(), "t", all)
	require.NoError(t, err)
	if o.Consistency == kv.Strong { // a large write moves the values from the Raft log to the table
		require.NoError(t, n.Set(t.Context(), "t", "large", make([]byte, kv.MaxValueBytes)))
		putKey(t, n, "later")
	}
	require.NoError(t, n.Close(t.Context()))
	require.NoError(t, openAs(t, "a", dir).Close(t.Context())) // a start flushes the write-ahead log
	files, err := filepath.Glob(filepath.Join(dir, "*", "pebble", "*.sst"))
	require.NoError(t, err)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		if at := bytes.Index(data, all[len(all)/2].Value[100:132]); at >= 0 {
			data[at] ^= 1
			require.NoError(t, os.WriteFile(file, data, 0o600))
		}
	}
	return dir
}

func TestDamageInStrongTablesIsReportedAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	dir := withFlippedBit(t, kv.TableOptions{Consistency: kv.Strong})
	n := openAs(t, "a", dir)
	require.ErrorContains(t, n.Backup(t.Context(), io.Discard), "damaged")
	require.Eventually(t, func() bool { return statusOf(t, n).Disc != "" }, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, n.Close(t.Context()))

	n = openAs(t, "a", dir)
	require.Contains(t, statusOf(t, n).Disc, "strong tables cannot be read")
	_, err := n.Get(t.Context(), "t", "A")
	require.NoError(t, err)
}

func TestLossIsRecordedThoughThereIsNoRoomForANewStore(t *testing.T) {
	t.Parallel()
	dir := withFlippedBit(t, kv.TableOptions{})
	huge := filepath.Join(dir, "store", "pebble", "huge")
	require.NoError(t, os.WriteFile(huge, nil, 0o600))
	require.NoError(t, os.Truncate(huge, 8<<40))
	n := openAlone(t, dir)
	require.FileExists(t, filepath.Join(dir, "store.outdated"))
	require.NoError(t, os.Remove(filepath.Join(dir, "store.incomplete")))
	putKey(t, n, "later")
	require.NoError(t, n.Close(t.Context()))

	require.ErrorContains(t, openAlone(t, dir).Backup(t.Context(), io.Discard), "could not be read")
	require.FileExists(t, filepath.Join(dir, "store.aside-0", "LOST"))
}
