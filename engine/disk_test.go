package engine_test

import (
	"bytes"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func putTo(t *testing.T, n *enginetest.Node, key, value string, level kv.AckLevel) (int, error) {
	t.Helper()
	w, err := n.Put(t.Context(), "t", []kv.KV{{Key: key, Value: []byte(value)}}, kv.WithAck(level))
	return w.Acked, err
}

// onTwoDisks starts a and b, each with a disk.
func onTwoDisks(t *testing.T) (c *enginetest.Cluster, a, b *enginetest.Disk) {
	t.Helper()
	c, a, b = enginetest.NewCluster(t, 1), &enginetest.Disk{}, &enginetest.Disk{}
	require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
	require.NoError(t, c.Start("b", b.Use).AwaitReady(t.Context()))
	return c, a, b
}

func createOnDisk(t *testing.T, n *enginetest.Node) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
}

func TestLevelsOfATableOnDiskCountMembersWithADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := onTwoDisks(t)
		c.StartAll("c")
		c.Converge()
		createOnDisk(t, c.Node("c"))
		for _, from := range []string{"a", "c"} {
			for _, tc := range []struct {
				level kv.AckLevel
				acked int
			}{{kv.AckAll, 2}, {kv.AckQuorum, 2}, {kv.AckOne, 2}, {kv.AckLocal, 1}} {
				acked, err := putTo(t, c.Node(from), "k"+string(tc.level), from, tc.level)
				require.NoError(t, err)
				require.GreaterOrEqual(t, acked, tc.acked, "%s at %s", tc.level, from)
				require.LessOrEqual(t, acked, 2, "%s at %s", tc.level, from)
			}
		}
		c.Crash("b")
		c.Pass(2 * time.Second)
		_, err := putTo(t, c.Node("a"), "k", "v", kv.AckQuorum)
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		require.ErrorContains(t, err, "needs 2 of the 2 members with a disk")
		_, err = putTo(t, c.Node("a"), "k", "v", kv.AckOne)
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		_, err = putTo(t, c.Node("c"), "k", "v", kv.AckAll)
		require.NoError(t, err)
		c.Crash("a")
		c.Pass(2 * time.Second)
		_, err = putTo(t, c.Node("c"), "k", "v", kv.AckLocal)
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		require.ErrorContains(t, err, "no connected member has a working disk")
	})
}

func TestTableOnDiskIsThereAfterAllProcessesHaveExited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		disks := map[string]*enginetest.Disk{"a": {}, "b": {}, "c": {}}
		for name, d := range disks {
			require.NoError(t, c.Start(name, d.Use).AwaitReady(t.Context()))
		}
		createOnDisk(t, c.Node("a"))
		for name := range disks {
			_, err := putTo(t, c.Node(name), name, "of "+name, kv.AckLocal)
			require.NoError(t, err)
		}
		for name := range disks {
			c.Crash(name)
		}
		c.Pass(time.Minute)
		for name, d := range disks {
			c.Start(name, d.Use)
		}
		for name := range disks {
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		c.Converge()
		for name := range disks {
			require.Equal(t, "of "+name, c.Node("b").Value(t.Context(), "t", name))
		}
	})
}

// A node that was cut off may restart before it hears of a plugin's check.
func TestRestartedNodeKnowsWhenItHasLastAcceptedAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		require.NoError(t, c.Start("a", disk.Use).AwaitReady(t.Context()))
		createOnDisk(t, c.Node("a"))
		c.Pass(time.Minute)
		_, err := putTo(t, c.Node("a"), "k", "v", kv.AckLocal)
		require.NoError(t, err)
		written := engine.LastWrite(c.Node("a").Engine, "t")
		require.NotZero(t, written)
		c.Crash("a")
		c.Pass(time.Minute)
		require.NoError(t, c.Start("a", disk.Use).AwaitReady(t.Context()))
		require.Equal(t, written, engine.LastWrite(c.Node("a").Engine, "t"))
	})
}

func TestTableOnDiskIsRefusedWhereNobodyCouldKeepIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, "no connected member has a working disk")
	})
}

func TestStorageThatNobodyNamesIsThatOfTheNodeOrOfTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var a, b enginetest.Disk
		onDisk := func(cfg *engine.Config) { cfg.Storage = kv.OnDisk }
		require.NoError(t, c.Start("a", a.Use, onDisk).AwaitReady(t.Context()))
		require.NoError(t, c.Start("b", b.Use).AwaitReady(t.Context()))
		create := func(at, table string, s kv.Storage) (kv.Storage, error) {
			info, err := c.Node(at).CreateTable(t.Context(), table, kv.TableOptions{Storage: s})
			return info.Options.Storage, err
		}
		for _, tc := range []struct {
			at, table   string
			asked, kept kv.Storage
		}{
			{"a", "default", "", kv.OnDisk},
			{"b", "default", "", kv.OnDisk},
			{"b", "default", kv.OnDisk, kv.OnDisk},
			{"b", "other", "", ""},
			{"a", "other", "", ""},
			{"a", "other", kv.InMemory, ""},
			{"a", "memory", kv.InMemory, ""},
		} {
			kept, err := create(tc.at, tc.table, tc.asked)
			require.NoError(t, err, "%+v", tc)
			require.Equal(t, tc.kept, kept, "%+v", tc)
		}
		_, err := create("b", "default", kv.InMemory)
		require.ErrorIs(t, err, kv.ErrTableExists)
		require.ErrorContains(t, err, "storage=disk, not memory")
		_, err = create("b", "other", kv.OnDisk)
		require.ErrorIs(t, err, kv.ErrTableExists)
		_, err = create("b", "x", "floppy")
		require.ErrorIs(t, err, kv.ErrBadOption)
	})
}

// A node whose disk is full continues as a new incarnation, which counts for no level until there
// is room again.
func TestFullDiskStopsNobodyAndIsUsedAgainOnceThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, _ := onTwoDisks(t)
		createOnDisk(t, c.Node("a"))
		acked, err := putTo(t, c.Node("a"), "early", "v", kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 2, acked)

		a.SetFull(true)
		_, err = putTo(t, c.Node("a"), "meanwhile", "v", kv.AckAll)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged, "it may be at others, and is in memory here")
		c.Restarted("a")
		require.NoError(t, c.Node("a").AwaitReady(t.Context()))
		c.Converge()
		for _, from := range []string{"a", "b"} {
			acked, err = putTo(t, c.Node(from), "at "+from, "v", kv.AckAll)
			require.NoError(t, err)
			require.Equal(t, 1, acked, "b's disk")
		}

		a.SetFull(false)
		c.Node("a").MoveTo(a.Spare())
		c.Pass(time.Second)
		acked, err = putTo(t, c.Node("b"), "late", "v", kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 2, acked)
		c.Crash("a")
		c.Crash("b")
		require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
		for _, key := range []string{"early", "meanwhile", "at a", "at b", "late"} {
			require.Equal(t, "v", c.Node("a").Value(t.Context(), "t", key), key)
		}
	})
}

// Whoever closes the incarnation waits for its writers.
func TestWriterIsAnsweredAtOnceWhenTheDiskFailsBeneathIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, _ := onTwoDisks(t)
		createOnDisk(t, c.Node("a"))
		a.SetFull(true)
		began := time.Now()
		_, err := putTo(t, c.Node("a"), "k", "v", kv.AckAll)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestDroppedTableLeavesNothingOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var a enginetest.Disk
		require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
		createOnDisk(t, c.Node("a"))
		for _, key := range []string{"a", "b", "c", "d", "e"} {
			_, err := putTo(t, c.Node("a"), key, "v", kv.AckLocal)
			require.NoError(t, err)
		}
		before := a.Len()
		require.NoError(t, c.Node("a").DropTable(t.Context(), "t"))
		c.Pass(time.Second)
		require.Less(t, a.Len(), before-5)
	})
}

// Writers to a lazily synced table wait for no disk, but the claims that others rely on do.
func TestWritersDoNotWaitForADiskThatIsWrittenLazily(t *testing.T) {
	for _, tc := range []struct {
		sync  kv.Sync
		waits bool
	}{{"", true}, {kv.SyncAlways, true}, {"200ms", false}, {kv.SyncNever, false}} {
		synctest.Test(t, func(t *testing.T) {
			c, _, b := onTwoDisks(t)
			_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk, Sync: tc.sync})
			require.NoError(t, err)
			c.Pass(time.Second)
			b.SetSlow(300 * time.Millisecond)
			began := time.Now()
			acked, err := putTo(t, c.Node("a"), "k", "v", kv.AckAll)
			require.NoError(t, err)
			require.Equal(t, 2, acked)
			require.Equal(t, tc.waits, time.Since(began) >= 300*time.Millisecond, "%q took %v", tc.sync, time.Since(began))
			if !tc.waits {
				require.Positive(t, info(t, c.Node("a"), "t").Unstable, "nobody relies on it before it is on disk")
			}
			c.Await("it is on both disks", func() bool { return info(t, c.Node("a"), "t").Unstable == 0 })
		})
	}
}

func TestFullDiskIsNotAReasonToRestartWithoutTablesThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var a, b enginetest.Disk
		a.SetFull(true)
		for name, d := range map[string]*enginetest.Disk{"a": &a, "b": &b} {
			require.NoError(t, c.Start(name, d.Use).AwaitReady(t.Context()))
		}
		b.SetFull(true)
		_, err := c.Node("b").CreateTable(t.Context(), "memory", kv.TableOptions{})
		require.ErrorIs(t, err, kv.ErrNotAcknowledged, "no disk has it")
		c.Pass(time.Second)
		require.Zero(t, c.Count(engine.EventRestart))
		_, err = c.Node("b").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
		require.ErrorIs(t, err, kv.ErrNoQuorum)

		a.SetFull(false)
		c.Node("a").MoveTo(a.Spare())
		c.Pass(time.Second)
		createOnDisk(t, c.Node("a"))
		require.NoError(t, c.Restarted("b").AwaitReady(t.Context()), "somebody may have counted on its disk")
		for _, from := range []string{"a", "b"} {
			acked, err := putTo(t, c.Node(from), from, "v", kv.AckAll)
			require.NoError(t, err)
			require.Equal(t, 1, acked)
		}
		c.Crash("a")
		require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
		require.Equal(t, "v", c.Node("a").Value(t.Context(), "t", "b"))
	})
}

func TestSyncOfTheEarlierCreatorWinsAfterASplit(t *testing.T) {
	for _, tc := range []struct{ earlier, later kv.Sync }{{kv.SyncNever, ""}, {"", kv.SyncNever}} {
		synctest.Test(t, func(t *testing.T) {
			c, _, b := onTwoDisks(t)
			isolate(c)
			c.Pass(2 * time.Second)
			_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk, Sync: tc.earlier})
			require.NoError(t, err)
			c.Pass(time.Second)
			_, err = c.Node("b").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk, Sync: tc.later})
			require.NoError(t, err)
			c.Converge()
			b.SetSlow(300 * time.Millisecond)
			began := time.Now()
			_, err = putTo(t, c.Node("b"), "k", "v", kv.AckLocal)
			require.NoError(t, err)
			require.Equal(t, tc.earlier == "", time.Since(began) >= 300*time.Millisecond, "%q took %v", tc.earlier, time.Since(began))
		})
	}
}

func TestDiskIsAConsistentSnapshotThoughClientsWriteWhileItIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, _ := onTwoDisks(t)
		createOnDisk(t, c.Node("a"))
		put := func(i int) error {
			_, err := putTo(t, c.Node("a"), strconv.Itoa(i%2000), strings.Repeat("v", i%3000), kv.AckLocal)
			return err
		}
		for i := range 2000 {
			require.NoError(t, put(i))
		}
		a.SetFull(true)
		_, err := putTo(t, c.Node("a"), "k", "refused", kv.AckLocal)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.NoError(t, c.Restarted("a").AwaitReady(t.Context()))
		a.SetFull(false)
		c.Node("a").MoveTo(a.Spare())
		var writers sync.WaitGroup
		for w := range 4 {
			writers.Go(func() {
				for i := range 1000 {
					_ = put(i*4 + w)
				}
			})
		}
		writers.Wait()
		c.Pass(time.Second)
		require.Empty(t, errorsOf(c, "a")[1:], "except that the disk was full")
		acked, err := putTo(t, c.Node("b"), "k", "v", kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 2, acked)
	})
}

func TestTableOnDiskIsRestoredIntoMemoryWhereNobodyHasADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var a enginetest.Disk
		require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
		_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk, Sync: "1s"})
		require.NoError(t, err)
		_, err = putTo(t, c.Node("a"), "k", "v", kv.AckLocal)
		require.NoError(t, err)
		backup := backUp(t, c.Node("a"))

		b := fresh(t, 2)
		_, err = b.Restore(t.Context(), backup)
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, "start members with a data directory (--data), or restore into memory with --storage memory")
		_, err = b.Restore(t.Context(), backup, kv.RestoreStorage("tape"))
		require.ErrorIs(t, err, kv.ErrBadOption)
		for _, mode := range []kv.RestoreMode{kv.RestoreEmpty, kv.RestoreMerge, kv.RestoreReplace} {
			restore(t, b, backup, kv.RestoreAs(mode), kv.RestoreStorage(kv.InMemory))
			info, err := b.Table(t.Context(), "t")
			require.NoError(t, err)
			require.Empty(t, info.Options.Storage)
			require.Equal(t, 1, info.Keys)
		}
		restore(t, c.Node("a"), backUp(t, b), kv.RestoreAs(kv.RestoreReplace), kv.RestoreStorage(kv.OnDisk))
		info, err := c.Node("a").Table(t.Context(), "t")
		require.NoError(t, err)
		require.Equal(t, kv.OnDisk, info.Options.Storage)
	})
}

func TestSyncIsBoundedAndTakenAsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var a enginetest.Disk
		require.NoError(t, c.Start("a", a.Use).AwaitReady(t.Context()))
		create := func(table string, sync kv.Sync) error {
			_, err := c.Node("a").CreateTable(t.Context(), table, kv.TableOptions{Storage: kv.OnDisk, Sync: sync})
			return err
		}
		err := create("t", "1h")
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, `sync "1h": changes wait for 10s at most`)
		require.NoError(t, create("longest", "10s"))
		require.NoError(t, create("longest", kv.SyncNever), "it waits as long")

		require.NoError(t, create("t", "1s"))
		for _, same := range []kv.Sync{"", "1s", "1000ms"} {
			require.NoError(t, create("t", same), same)
		}
		_, err = c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{})
		require.NoError(t, err)
		for _, other := range []kv.Sync{kv.SyncAlways, kv.SyncNever, "2s"} {
			require.ErrorIs(t, create("t", other), kv.ErrTableExists, other)
		}

		require.NoError(t, create("always", ""))
		backup := backUp(t, c.Node("a"), kv.BackupTables("always"))
		require.NoError(t, c.Node("a").DropTable(t.Context(), "always"))
		require.NoError(t, create("always", "1s"))
		_, err = c.Node("a").Restore(t.Context(), backup)
		require.ErrorIs(t, err, kv.ErrTableExists)
		require.ErrorContains(t, err, "sync=1s, not always")

		var old bytes.Buffer
		to, err := archive.NewWriter(&old, archive.Head{Made: 1, Release: 3, Cluster: "test", Node: "a"})
		require.NoError(t, err)
		require.NoError(t, to.Write(archive.Record{Table: &archive.Table{Name: "old", Options: kv.TableOptions{Storage: kv.OnDisk, Sync: "1h"}}}))
		require.NoError(t, to.Close())
		restore(t, c.Node("a"), bytes.NewReader(old.Bytes()))
		info, err := c.Node("a").Table(t.Context(), "old")
		require.NoError(t, err)
		require.Equal(t, kv.Sync("10s"), info.Options.Sync, "a longer time comes back as what it meant")
	})
}

func TestStorageMayBeSpelledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := onTwoDisks(t)
		a := c.Node("a")
		created, err := a.CreateTable(t.Context(), "created", kv.TableOptions{Storage: "disk"})
		require.NoError(t, err)
		require.Equal(t, kv.OnDisk, created.Options.Storage)

		_, err = a.CreateTable(t.Context(), "altered", kv.TableOptions{Storage: kv.InMemory})
		require.NoError(t, err)
		altered, err := a.AlterTable(t.Context(), "altered", kv.TableOptions{Storage: "disk"})
		require.NoError(t, err)
		require.Equal(t, kv.OnDisk, altered.Options.Storage)
	})
}
