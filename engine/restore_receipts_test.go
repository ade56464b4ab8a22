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
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// repeats pushes writes again after a restore, and returns what the device shows of the last.
func (s *shop) repeats(at *enginetest.Node, writes ...push.Write) (shown kv.Entry) {
	s.t.Helper()
	for _, w := range writes {
		w.Mark = writes[0].Number
		shown = s.deliversOld(at, w)
	}
	return shown
}

func TestPushWhoseAnswerWasLostCountsOnceAfterARestore(t *testing.T) {
	for _, mode := range []kv.RestoreMode{kv.RestoreReplace, kv.RestoreEmpty, kv.RestoreMerge} {
		withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
			t.Helper()
			a := c.Node("a")
			read := get(t, a, "k")
			writes := []push.Write{s.creates("deleted", 1), s.adds(read, -3), s.creates("later", 1)}
			add(t, a, 100)
			for _, w := range writes[:2] {
				w.Mark = 1
				s.delivers(a, w)
			}
			deleteCart(t, a, "deleted")
			backup := backUp(t, a)
			s.delivers(a, writes[2])
			if mode != kv.RestoreReplace {
				require.NoError(t, a.DropTable(t.Context(), "carts"))
				create(t, a, "carts", "sum")
			}
			require.Equal(t, kv.RestoredTable{Name: "carts", Written: 1}, restoreFile(t, a, backup, kv.RestoreAs(mode)))
			requireReceipts(t, c, 3) // one is the watermark

			shown := s.repeats(c.Node("b"), writes[:2]...)
			s.repeats(c.Node("b"), writes[2])
			everywhere(t, c, "k", "107")
			everywhere(t, c, "later", "1")
			requireNowhere(t, c, "deleted")
			s.delivers(c.Node("c"), s.adds(shown, -1))
			everywhere(t, c, "k", "106")
			c.Pass(5 * time.Second)
			requireReceipts(t, c, 1)
		})
	}
}

func TestPushIsNotRepeatedOnceAnotherDeviceHasBroughtItBackAfterARestore(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		backup := backUp(t, a)
		put(t, a, "carts", "new", "100")
		sale := s.adds(get(t, a, "new"), -1)
		sale.EditTime = time.Now()
		s.delivers(a, sale) // its answer is lost
		reader := openShopWithID(t, a, 2)
		later := reader.adds(get(t, a, "new"), -10)
		c.Pass(time.Second)
		restoreFile(t, a, backup, kv.RestoreAs(kv.RestoreReplace))
		reader.deliversOld(a, later)
		everywhere(t, c, "new", "89")

		s.isBlocked(c.Node("b"), asRepeated(sale), kv.BlockedDiverged)
		everywhere(t, c, "new", "89")

		// The 89 cannot contain an edit of itself, or a write that is sent for the first time.
		other := openShopWithID(t, a, 3)
		other.delivers(a, asRepeated(other.adds(get(t, a, "new"), -2)))
		other.delivers(a, other.creates("new", 1000))
		everywhere(t, c, "new", "1087")
	})
}

func TestPushOfADeviceWhoseClockIsSlightlyAheadIsNotRepeatedAfterARestore(t *testing.T) {
	withShop(t, kv.TableOptions{Schema: kv.AnyJSON}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		backup := backUp(t, a)
		put(t, a, "carts", "new", "100")
		c.Pass(time.Second)
		sale := s.adds(get(t, a, "new"), -1)
		sale.EditTime = time.Now().Add(100 * time.Millisecond) // a device does not correct so small an error
		s.delivers(a, sale)                                    // its answer is lost
		reader := openShopWithID(t, a, 2)
		later := reader.adds(get(t, a, "new"), -10)
		c.Pass(time.Minute)
		restoreFile(t, a, backup, kv.RestoreAs(kv.RestoreReplace))
		reader.deliversOld(a, later)
		everywhere(t, c, "new", "89")

		s.isBlocked(c.Node("b"), asRepeated(sale), kv.BlockedDiverged)
		everywhere(t, c, "new", "89")
	})
}

func TestDelayedPushWhoseReceiptWasDroppedCountsOnceAfterARestore(t *testing.T) {
	for _, mode := range []kv.RestoreMode{kv.RestoreReplace, kv.RestoreMerge} {
		withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
			t.Helper()
			a, to := c.Node("a"), emptyNode(t)
			delayed, last := s.adds(get(t, a, "k"), -3), s.creates("other", 1)
			s.delivers(a, delayed)
			s.delivers(a, last)
			c.Pass(5 * time.Second)
			requireReceipts(t, c, 1)

			create(t, to, "carts", "sum")
			put(t, to, "carts", "other", "50") // a merging restore leaves out the only receipt
			restoreAt(t, to, a, kv.RestoreAs(mode))
			s.isBlocked(to, delayed, kv.BlockedDiverged)
			before := numReceipts(to)
			restoreAt(t, to, to, kv.RestoreAs(kv.RestoreReplace))
			require.Equal(t, before, numReceipts(to), "a second restore adds no watermark")
			s.isBlocked(to, delayed, kv.BlockedDiverged)
			s.repeats(to, last)
			require.Equal(t, "7", to.Value(t.Context(), "carts", "k"))
		})
	}
}

// The increments of a continuous backup rely on this.
func TestSavedReceiptHasTheWatermarkOfItsWrite(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		sale := s.adds(get(t, a, "k"), -3)
		s.delivers(a, sale)
		var saved []uint64
		for r, err := range archive.Read(backUp(t, a)) {
			require.NoError(t, err)
			if r.Entry != nil {
				saved = append(saved, r.Entry.Notes().Watermarks...)
			}
		}
		require.Len(t, saved, 1)
		require.Equal(t, sale.Mark, saved[0])
	})
}

func TestDeviceCanDeleteARestoredValueThatIsItsOwnWrite(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		sale := s.adds(get(t, a, "k"), -3)
		s.delivers(a, sale)
		restoreAt(t, a, a, kv.RestoreAs(kv.RestoreReplace))
		s.delivers(a, s.deletes(s.repeats(a, sale)))
		requireNowhere(t, c, "k")
	})
}

func TestRestoredReceiptsSurviveARestartAndAnotherBackup(t *testing.T) {
	withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, diskB *enginetest.Disk) {
		t.Helper()
		a, other := c.Node("a"), *s
		other.id = push.DeviceID{2}
		first, second := s.adds(get(t, a, "k"), -3), other.adds(get(t, a, "k"), -1)
		s.delivers(a, first)
		other.delivers(a, second)
		restoreAt(t, a, a, kv.RestoreAs(kv.RestoreReplace))
		c.Crash("a")
		c.Crash("b")
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Converge()
		requireReceipts(t, c, 4) // two are watermarks

		restoreAt(t, c.Node("b"), c.Node("b"), kv.RestoreAs(kv.RestoreReplace))
		s.repeats(c.Node("a"), first)
		other.repeats(c.Node("a"), second)
		everywhere(t, c, "k", "6")
	})
}

func TestKeyThatAMergingRestoreLeavesAloneGetsNoReceipts(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, to := c.Node("a"), emptyNode(t)
		writes := []push.Write{s.adds(get(t, a, "k"), -3), s.creates("missing", 1)}
		for _, w := range writes {
			w.Mark = 1 // no answer arrives
			s.delivers(a, w)
		}
		create(t, to, "carts", "sum")
		put(t, to, "carts", "k", "50")
		require.Equal(t, kv.RestoredTable{Name: "carts", Written: 1, Kept: 1}, restoreAt(t, to, a, kv.RestoreAs(kv.RestoreMerge)))
		s.repeats(to, writes...)
		require.Equal(t, "47", to.Value(t.Context(), "carts", "k"))
		require.Equal(t, "1", to.Value(t.Context(), "carts", "missing"))
	})
}

// watchedWriter calls onWrite before each write.
type watchedWriter struct {
	bytes.Buffer

	onWrite func()
}

func (w *watchedWriter) Write(b []byte) (int, error) {
	w.onWrite()
	return w.Buffer.Write(b) //nolint:wrapcheck // it never fails
}

func TestPushesDuringABackupCountOnceAfterTheRestore(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, to := c.Node("a"), emptyNode(t)
		var writes []push.Write
		for i := range 64 {
			key := strconv.Itoa(i)
			put(t, a, "carts", key, "10")
			put(t, a, "carts", "filler"+key, strings.Repeat("x", 32<<10)) // the first block ends halfway
			writes = append(writes, s.adds(get(t, a, key), -1))
		}
		numWrites, file := 0, new(watchedWriter)
		file.onWrite = func() {
			if numWrites++; numWrites == 2 { // the first is the line with the version
				for _, w := range writes {
					w.Mark = 1 // no answer arrives
					s.delivers(a, w)
				}
			}
		}
		require.NoError(t, a.Backup(t.Context(), file))
		restoreFile(t, to, bytes.NewReader(file.Bytes()))
		require.InDelta(t, 32, numReceipts(to), 24, "the backup has some of the writes")
		s.repeats(to, writes...)
		for _, w := range writes {
			require.Equal(t, "9", to.Value(t.Context(), "carts", w.Key), w.Key)
		}
	})
}

func TestBackupWaitsForTheReceiptOfAWriteThatAVersionHasOvertaken(t *testing.T) {
	withShop(t, kv.TableOptions{Ack: kv.AckQuorum}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, to := c.Node("a"), emptyNode(t)
		sale, file := s.adds(get(t, a, "k"), -3), new(watchedWriter)
		file.onWrite = sync.OnceFunc(func() {
			c.Net().CutLink("a", "c")
			s.delivers(a, sale)
			c.Net().CutLink("c", "b")
			put(t, c.Node("c"), "carts", "k", "107", kv.WithContext(get(t, a, "k").Context), kv.WithAck(kv.AckLocal))
			require.Zero(t, numReceipts(c.Node("c")))
			c.Net().Heal()
		})
		require.NoError(t, c.Node("c").Backup(t.Context(), file))
		restoreFile(t, to, bytes.NewReader(file.Bytes()))
		s.repeats(to, sale)
		require.Equal(t, "107", to.Value(t.Context(), "carts", "k"))
	})
}

func TestDeviceEditsAKeyThatAMergingRestoreHasBroughtBack(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		for _, pause := range []time.Duration{0, 10 * time.Second} { // before and after the history is collected
			withShop(t, kv.TableOptions{Deletes: deletes}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				a := c.Node("a")
				sale, backup := s.adds(get(t, a, "k"), -3), backUp(t, a)
				deleteCart(t, a, "k")
				c.Pass(pause)
				restoreFile(t, a, backup, kv.RestoreAs(kv.RestoreMerge))
				s.delivers(c.Node("b"), sale)
				c.Pass(15 * time.Second)
				everywhere(t, c, "k", "7")
				require.Equal(t, kv.Resolved, get(t, a, "k").State, get(t, a, "k").Reason)
			})
		}
	}
}

func TestMergingRestoreWhileAMemberEditsTheDeletedKey(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		withShop(t, kv.TableOptions{Deletes: deletes, Ack: kv.AckLocal}, func(t *testing.T, c *enginetest.Cluster, _ *shop) {
			t.Helper()
			b := c.Node("b")
			backup := backUp(t, b)
			isolate(c)
			add(t, c.Node("a"), -3)
			deleteCart(t, b, "k")
			restoreFile(t, b, backup, kv.RestoreAs(kv.RestoreMerge))
			heal(c)
			c.Pass(15 * time.Second)
			require.Equal(t, kv.Resolved, get(t, b, "k").State, get(t, b, "k").Reason)
			everywhere(t, c, "k", "7")
		})
	}
}

func TestRestoreRecordsTheAncestorsOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, third := fresh(t, 1), fresh(t, 2), fresh(t, 3)
		require.ErrorIs(t, first.AcceptCluster(t.Context()), kv.ErrNoTable, "the devices would be left with nothing")
		require.Zero(t, engine.Ancestors(first.Engine).AcceptedAt)
		create(t, first, "carts", "sum")
		require.NoError(t, first.AcceptCluster(t.Context()))
		accepted := engine.Ancestors(first.Engine)
		require.NotZero(t, accepted.AcceptedAt)
		require.Zero(t, accepted.Time)
		require.True(t, info(t, first, "carts").Options.AcceptOldWrites)

		restoreAt(t, second, first)
		restoreFile(t, third, backUp(t, second, kv.BackupTables("carts")))
		ofFirst, _ := engine.Lineage(first.Engine)
		ofSecond, _ := engine.Lineage(second.Engine)
		got := engine.Ancestors(third.Engine)
		require.ElementsMatch(t, append(ofFirst, ofSecond...), got.Origins)
		require.Equal(t, accepted.AcceptedAt, got.AcceptedAt)
		require.EqualValues(t, time.Now().UnixMilli(), got.Time)
		require.True(t, got.HasTable("carts"))
		require.Len(t, got.Tables, 1)
	})
}

func TestBackupWithoutALineageHasTheOriginZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file bytes.Buffer
		w, err := archive.NewWriter(&file, archive.Head{Release: 13})
		require.NoError(t, err)
		require.NoError(t, w.Write(archive.Record{Table: &archive.Table{Name: "carts"}}))
		require.NoError(t, w.Close())
		n := fresh(t, 1)
		restoreFile(t, n, bytes.NewReader(file.Bytes()))
		require.Equal(t, []uint64{0}, engine.Ancestors(n.Engine).Origins)
	})
}
