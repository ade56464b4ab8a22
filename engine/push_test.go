package engine_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// shop makes the writes of a device to the table carts.
type shop struct {
	t       *testing.T
	user    string
	id      push.DeviceID
	tableID uint64
	number  uint64
}

func openShop(t *testing.T, at *enginetest.Node) *shop {
	t.Helper()
	return &shop{t: t, user: "shop", id: push.DeviceID{1}, tableID: engine.TableID(at.Engine, info(t, at, "carts"))}
}

// adds returns a write that adds n to what was read. Its watermark says that all earlier writes are delivered.
func (s *shop) adds(read kv.Entry, n int) push.Write {
	s.number++
	return push.Write{
		Device: s.id, Number: s.number, Mark: s.number, Table: "carts", TableID: s.tableID, Key: read.Key,
		Value: []byte(plus(read, n)), Base: read.Value, IsNew: read.Value == nil, Context: read.Context,
	}
}

func (s *shop) creates(key string, n int) push.Write { return s.adds(kv.Entry{Key: key}, n) }

func (s *shop) deletes(read kv.Entry) push.Write {
	w := s.adds(read, 0)
	w.Value, w.IsDelete = nil, true
	return w
}

func (s *shop) pushes(at *enginetest.Node, w push.Write) push.Answer {
	s.t.Helper()
	answers, err := at.Push(s.t.Context(), s.user, []push.Write{w})
	require.NoError(s.t, err)
	return answers[0]
}

// delivers pushes a write that must be delivered, and returns what the device then shows.
func (s *shop) delivers(at *enginetest.Node, w push.Write) kv.Entry {
	s.t.Helper()
	a := s.pushes(at, w)
	require.Equal(s.t, push.Delivered, a.Outcome, a.Message)
	require.Equal(s.t, s.tableID, a.TableID)
	return kv.Entry{Key: w.Key, Value: w.Value, Context: a.Context}
}

func (s *shop) isBlocked(at *enginetest.Node, w push.Write, reason kv.BlockReason) {
	s.t.Helper()
	a := s.pushes(at, w)
	require.Equal(s.t, push.Blocked, a.Outcome, a.Message)
	require.Equal(s.t, reason, a.Reason, a.Message)
}

func (s *shop) isPutOff(at *enginetest.Node, w push.Write, why string) {
	s.t.Helper()
	a := s.pushes(at, w)
	require.Equal(s.t, push.Later, a.Outcome, a.Message)
	require.Contains(s.t, a.Message, why)
}

func (s *shop) isConfirmed(at *enginetest.Node, shown kv.Entry) bool {
	return at.HasDelivery(push.Delivery{Table: "carts", TableID: s.tableID, Key: shown.Key, Context: shown.Context})
}

func numReceipts(n *enginetest.Node) (count int) {
	for _, table := range n.Receipts() {
		for _, d := range table.Devices {
			count += d.Count
		}
	}
	return count
}

func requireReceipts(t *testing.T, c *enginetest.Cluster, want int) {
	t.Helper()
	for _, name := range c.Names() {
		require.Equal(t, want, numReceipts(c.Node(name)), name)
	}
}

func requireNowhere(t *testing.T, c *enginetest.Cluster, key string) {
	t.Helper()
	for _, name := range c.Names() {
		_, err := c.Node(name).Get(t.Context(), "carts", key)
		require.ErrorIs(t, err, kv.ErrNotFound, name)
		_, _, err = c.Node(name).Engine.Value(t.Context(), "carts", key)
		require.ErrorIs(t, err, kv.ErrNotFound, name)
	}
}

func deleteCart(t *testing.T, at *enginetest.Node, key string) {
	t.Helper()
	_, err := at.Delete(t.Context(), "carts", []string{key})
	require.NoError(t, err)
}

// withShop runs a test on the cluster of openSums.
func withShop(t *testing.T, o kv.TableOptions, run func(t *testing.T, c *enginetest.Cluster, s *shop)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, o)
		run(t, c, openShop(t, c.Node("a")))
	})
}

// withShopOnDisks runs a test on the nodes a and b, which have disks, and whose key k is 10.
func withShopOnDisks(t *testing.T, o kv.TableOptions, run func(t *testing.T, c *enginetest.Cluster, s *shop, a, b *enginetest.Disk)) {
	t.Helper()
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, a, b := onTwoDisks(t)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
		require.NoError(t, err)
		activateAs(t, c.Node("a"), "sum", "sum")
		put(t, c.Node("a"), "carts", "k", "10")
		requireNoHistory(t, c)
		run(t, c, openShop(t, c.Node("a")), a, b)
	})
}

func TestPushCountsOnceThroughALostAnswerAndACorrection(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		first := s.adds(get(t, a, "k"), -3)
		add(t, a, 100)
		lost := s.delivers(a, first)
		everywhere(t, c, "k", "107")
		put(t, b, "carts", "k", "100")
		requireNoHistory(t, c)

		shown := s.delivers(b, first)
		require.Equal(t, lost, shown)
		everywhere(t, c, "k", "100")
		s.delivers(b, s.adds(shown, -1))
		everywhere(t, c, "k", "99")

		c.Pass(4 * time.Second)
		requireReceipts(t, c, 1)
		s.isBlocked(c.Node("c"), first, kv.BlockedDiverged)
		everywhere(t, c, "k", "99")
	})
}

func TestPushOfACloneIsBlocked(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, read, clone := c.Node("a"), get(t, c.Node("a"), "k"), *s
		s.delivers(a, s.adds(read, 1))
		clone.isBlocked(a, clone.adds(read, 2), kv.BlockedDiverged)

		s.number = 100
		s.delivers(a, s.creates("other", 1))
		for i := range engine.Partitions { // the watermark counts in every partition
			clone.isBlocked(a, clone.creates("new"+strconv.Itoa(i), 1), kv.BlockedDiverged)
		}
		answers, err := a.Push(t.Context(), "another user", []push.Write{clone.adds(read, 100)})
		require.NoError(t, err)
		require.Equal(t, push.Delivered, answers[0].Outcome, "a mark belongs to one user")
		everywhere(t, c, "k", "111")
	})
}

func TestPushThatWaitsForRoomIsCheckedAfterwards(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, read, clone := c.Node("a"), get(t, c.Node("a"), "k"), *s
		writes, outcomes := []push.Write{s.adds(read, 1), clone.adds(read, 2)}, make([]push.Outcome, 2)
		time.AfterFunc(time.Second, engine.FillBacklog(a.Engine))
		errs := together(c, len(writes), func(i int, _ *enginetest.Node) error {
			answers, err := a.Push(t.Context(), "shop", writes[i:i+1])
			if err == nil {
				outcomes[i] = answers[0].Outcome
			}
			return err
		})
		require.Equal(t, []error{nil, nil}, errs)
		require.ElementsMatch(t, []push.Outcome{push.Delivered, push.Blocked}, outcomes)
	})
}

func TestWritesOfAPushWaitForTheDisksTogether(t *testing.T) {
	withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, diskB *enginetest.Disk) {
		t.Helper()
		const slow = 20 * time.Millisecond
		diskA.SetSlow(slow)
		diskB.SetSlow(slow)
		writes := make([]push.Write, push.MaxWrites)
		for i := range writes {
			writes[i] = s.creates(strconv.Itoa(i), 1)
			writes[i].Mark = 1
		}
		began := time.Now()
		answers, err := c.Node("a").Push(t.Context(), "shop", writes)
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(began), 5*slow, "simulated time")
		for _, a := range answers {
			require.Equal(t, push.Delivered, a.Outcome, a.Message)
		}
		requireReceipts(t, c, push.MaxWrites)
	})
}

func TestPushIsBlockedByTheSiblingsOfAnUnresolvedKey(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, read := c.Node("a"), get(t, c.Node("a"), "k")
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		for range 256 {
			s.delivers(a, s.adds(read, 1))
		}
		w := s.adds(read, 1)
		s.isBlocked(a, w, "too_many_siblings")
		_, err = a.Rollback(t.Context(), "carts")
		require.NoError(t, err)
		s.delivers(a, w)
		everywhere(t, c, "k", "267")
	})
}

func TestPushAnswersEachWriteSeparately(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "plain", kv.TableOptions{AcceptOldWrites: true})
		require.NoError(t, err)
		isolate(c)
		add(t, c.Node("b"), 100)
		writes := []push.Write{s.adds(get(t, c.Node("b"), "k"), 1), s.creates("", 1), s.creates("x", 1), s.creates("y", 1), s.creates("z", 1), s.creates("new", 5)}
		writes[2].Table, writes[3].Table, writes[4].TableID = "plain", "none", 1
		for i := range writes {
			writes[i].Mark = 1
		}
		began := time.Now()
		answers, err := a.Push(t.Context(), "shop", writes)
		require.NoError(t, err)
		require.Less(t, time.Since(began), 100*time.Millisecond, "simulated time")
		var got []string
		for _, a := range answers {
			got = append(got, strconv.Itoa(int(a.Outcome))+string(a.Reason))
		}
		require.Equal(t, []string{"2", "3bad_key", "3unsupported", "3table_replaced", "3table_replaced", "1no_majority"}, got)

		heal(c)
		s.delivers(a, writes[0])
		everywhere(t, c, "k", "111")
		everywhere(t, c, "new", "5")
		_, err = a.Push(t.Context(), "shop", make([]push.Write, push.MaxWrites+1))
		require.Error(t, err)
	})
}

func TestPushOnBothSidesOfASplitCountsOnce(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		w := s.adds(get(t, a, "k"), 1000)
		isolate(c)
		s.delivers(a, w)
		for range 10 {
			add(t, a, 1)
			c.Pass(time.Second)
		}
		shown := s.delivers(b, w)
		require.True(t, s.isConfirmed(b, shown))
		require.False(t, s.isConfirmed(a, shown))
		s.delivers(b, s.adds(shown, 100))
		heal(c)
		require.True(t, s.isConfirmed(a, shown))
		everywhere(t, c, "k", "1120")
	})
}

func TestRepeatedPushDoesNotUndoADelete(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		keys := []string{"put", "incr", "pushed", "update", "if-absent"}
		isolate(c)
		for _, key := range keys {
			w := s.creates(key, 7)
			s.delivers(a, w)
			deleteCart(t, a, key)
			s.delivers(b, w)
		}
		heal(c)
		c.Pass(3 * time.Second)
		for _, key := range keys {
			requireNowhere(t, c, key)
			_, err := a.Expire(t.Context(), "carts", key, time.Hour)
			require.ErrorIs(t, err, kv.ErrNotFound)
		}
		count, err := a.Count(t.Context(), "carts", kv.Query{})
		require.NoError(t, err)
		require.Equal(t, 1, count, "only k")

		_, err = a.Update(t.Context(), "carts", "update", func(there kv.Entry) ([]byte, error) { return []byte(plus(there, 1)), nil })
		require.NoError(t, err)
		_, err = a.Put(t.Context(), "carts", []kv.KV{{Key: "if-absent", Value: []byte("1")}}, kv.IfAbsent())
		require.NoError(t, err)
		put(t, a, "carts", "put", "1")
		_, err = a.Incr(t.Context(), "carts", "incr", 1)
		require.NoError(t, err)
		s.delivers(a, s.creates("pushed", 1))
		for _, key := range keys {
			everywhere(t, c, key, "1")
		}
	})
}

func TestSettlingTwoRepetitionsDoesNotUndoADelete(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, w := c.Node("a"), s.creates("new", 7)
		c.Net().Cut([]string{"b"}, []string{"c"})
		isolate(c)
		for _, name := range c.Names() {
			s.delivers(c.Node(name), w)
		}
		deleteCart(t, a, "new")
		heal(c)
		c.Pass(3 * time.Second)
		requireNowhere(t, c, "new")
		settled, err := a.Settle(t.Context(), "carts")
		require.NoError(t, err)
		require.Equal(t, kv.Settlement{Settled: 1}, settled)
		requireNowhere(t, c, "new")
	})
}

func TestPushCountsOnceAlthoughItsUserHasChanged(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, renamed := c.Node("a"), *s
		renamed.user = "shop17"
		w := s.adds(get(t, a, "k"), 1)
		lost := s.delivers(a, w)
		add(t, a, 100)
		requireNoHistory(t, c)
		c.Crash("a") // and with it the log of recent IDs
		a = c.Start("a")
		require.NoError(t, a.AwaitReady(t.Context()))
		require.Equal(t, lost, renamed.delivers(a, w))
		everywhere(t, c, "k", "111")

		w = s.adds(get(t, a, "k"), 1)
		isolate(c)
		s.delivers(a, w)
		renamed.delivers(c.Node("b"), w)
		heal(c)
		everywhere(t, c, "k", "112")
	})
}

func TestUserCannotBlockThePushesOfAnother(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, read, other := c.Node("a"), get(t, c.Node("a"), "k"), *s
		other.user = "other"
		other.delivers(a, other.adds(read, 100)) // the same number
		other.delivers(a, other.adds(read, 100)) // a higher number and watermark
		s.delivers(a, s.adds(read, 1))
		everywhere(t, c, "k", "211")
	})
}

func TestBusyKeyKeepsFewReceiptsBehindABlockedWrite(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, blocked := c.Node("a"), s.creates("blocked", 1)
		shown := get(t, a, "k")
		writes := make([]push.Write, 60)
		for i := range writes {
			writes[i] = s.adds(shown, 1)
			writes[i].Mark = blocked.Number
			shown = s.delivers(a, writes[i])
			c.Pass(250 * time.Millisecond)
		}
		s.delivers(a, blocked)
		for _, name := range c.Names() {
			require.Less(t, numReceipts(c.Node(name)), 45, name)
			s.isBlocked(c.Node(name), writes[0], kv.BlockedDiverged)
			s.delivers(c.Node(name), writes[len(writes)-1])
		}
		everywhere(t, c, "k", "70")
	})
}

func TestPushesOfFurtherKeysWaitFarBehindABlockedWrite(t *testing.T) {
	testsize.SkipUnderRace(t)
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		const limit = 2048
		var writes []push.Write
		for i := 0; len(writes) < limit+2; i++ {
			if key := "sale" + strconv.Itoa(i); xxh3.HashString(key)%engine.Partitions == 0 {
				w := s.creates(key, 1)
				w.Mark = 1
				writes = append(writes, w)
			}
		}
		a, blocked, last := c.Node("a"), writes[0], writes[limit+1]
		for batch := range slices.Chunk(writes[1:limit+1], push.MaxWrites) {
			_, err := a.Push(t.Context(), s.user, batch)
			require.NoError(t, err)
		}
		s.isPutOff(a, last, "oldest write")
		again := s.adds(s.delivers(a, writes[1]), 1)
		again.Mark = 1
		s.delivers(a, again)
		s.delivers(a, blocked)
		last.Mark = last.Number
		s.delivers(a, last)
	})
}

func TestPushConflictsWithWhatTheDeviceHasNotSeen(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		created := s.delivers(a, s.creates("k", 5))
		everywhere(t, c, "k", "15")
		s.delivers(a, s.deletes(created))
		everywhere(t, c, "k", "10")
		deleted := s.delivers(a, s.deletes(s.delivers(a, s.creates("new", 5))))
		s.delivers(a, s.adds(deleted, 1))
		everywhere(t, c, "new", "1")

		read := get(t, a, "k")
		s.delivers(a, s.deletes(read))
		requireNowhere(t, c, "k")
		clone := *s
		s.delivers(a, s.deletes(read))
		clone.isBlocked(a, clone.creates("k", 1), kv.BlockedDiverged) // so a delete of nothing leaves a receipt too

		garbled := s.creates("k", 3)
		garbled.Context = "no context"
		s.delivers(a, garbled)
		everywhere(t, c, "k", "3")
	})
}

func TestManyDevicesEditOneKey(t *testing.T) {
	testsize.SkipUnderRace(t)
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		const devices = 500
		read := get(t, c.Node("a"), "k")
		errs := together(c, devices, func(i int, n *enginetest.Node) error {
			device := *s
			device.id = push.DeviceID{byte(i), byte(i >> 8)}
			for w := device.adds(read, 1); ; <-time.After(time.Second) {
				if answers, err := n.Push(t.Context(), "shop", []push.Write{w}); err != nil || answers[0].Outcome == push.Delivered {
					return err
				}
			}
		})
		for _, err := range errs {
			require.NoError(t, err)
		}
		everywhere(t, c, "k", strconv.Itoa(10+devices))
		requireReceipts(t, c, devices)
	})
}

func TestTimeToLiveOfAPushStartsOnArrival(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, w := c.Node("a"), s.creates("new", 5)
		w.TTL, w.EditTime = new(2*time.Second), time.Now().Add(-time.Hour)
		s.delivers(a, w)
		require.WithinDuration(t, time.Now().Add(2*time.Second), get(t, a, "new").Expires, 100*time.Millisecond)
	})
}

func TestPushIsAnsweredOnlyAtTheLevelOfItsTable(t *testing.T) {
	o := kv.TableOptions{Storage: kv.OnDisk, Ack: kv.AckLocal, Sync: "1s"}
	withShopOnDisks(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, diskB *enginetest.Disk) {
		t.Helper()
		a := c.Node("a")
		w := s.adds(get(t, a, "k"), 1)
		const slow = 200 * time.Millisecond
		diskB.SetSlow(slow)
		began := time.Now()
		attempts := together(c, 2, func(int, *enginetest.Node) error { // one of them finds the receipt
			if answers, err := a.Push(t.Context(), "shop", []push.Write{w}); err != nil || answers[0].Outcome != push.Delivered || time.Since(began) < slow {
				return kv.ErrNotAcknowledged
			}
			return nil
		})
		require.Equal(t, []error{nil, nil}, attempts, "the answer waits for the other member's disk")

		diskB.SetSlow(0)
		c.Crash("a")
		c.Crash("b")
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Converge()
		add(t, c.Node("b"), 100)
		requireNoHistory(t, c)
		c.Crash("b")
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		shown := s.delivers(c.Node("b"), w)
		everywhere(t, c, "k", "111")

		s.delivers(c.Node("b"), s.adds(shown, 1))
		c.Pass(5 * time.Second)
		c.Crash("b")
		isolate(c)
		c.Crash("a")
		require.Equal(t, 1, numReceipts(c.Start("b", diskB.Use)), "a dropped receipt has left the disk")
	})
}

func TestPushNeedsTheQuorumOfItsTable(t *testing.T) {
	withShop(t, kv.TableOptions{Ack: kv.AckQuorum}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		w := s.adds(get(t, a, "k"), 1)
		isolate(c)
		s.isPutOff(a, w, "quorum")
		require.Zero(t, numReceipts(a))
		s.delivers(c.Node("b"), w)
	})
}

func TestCoreThatStartedEmptyTakesNoPushBeforeItHasSynced(t *testing.T) {
	withShopOnDisks(t, kv.TableOptions{Storage: kv.InMemory}, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, _ *enginetest.Disk) {
		t.Helper()
		w := s.creates("new", 1)
		s.delivers(c.Node("a"), w)
		requireNoHistory(t, c)
		isolate(c)
		c.Crash("a")
		a := c.Start("a", diskA.Use)
		c.Await("a serves alone", a.Ready)
		s.isPutOff(a, w, "has not synced")
		heal(c)
		c.Pass(2 * time.Second)
		s.delivers(a, w)
		s.delivers(a, s.creates("new", 10))
		everywhere(t, c, "new", "11")
	})
}

func createEmptyTable(t *testing.T, n *enginetest.Node) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "empty", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
	_, err = n.Activate(t.Context(), "empty", "sum")
	require.NoError(t, err)
}

func TestCoreThatRestartsAloneFromItsDiskTakesPushes(t *testing.T) {
	withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, _ *enginetest.Disk) {
		t.Helper()
		createEmptyTable(t, c.Node("a"))
		w := s.adds(get(t, c.Node("a"), "k"), 1)
		s.delivers(c.Node("a"), w)
		c.Crash("b")
		c.Crash("a")
		a := c.Start("a", diskA.Use)
		c.Await("a serves alone", a.Ready)
		s.delivers(a, s.adds(s.delivers(a, w), 1))
		s.delivers(a, s.creates("new", 1))
		everywhere(t, c, "k", "12")

		s.tableID = engine.TableID(a.Engine, info(t, a, "empty"))
		first := s.creates("first", 1)
		first.Table = "empty"
		s.delivers(a, first)
	})
}

func TestReceiptsStayWhileAMemberLacksTheWatermark(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		b := c.Node("b")
		isolate(c)
		for i := range 5 {
			s.delivers(b, s.creates(strconv.Itoa(i), 1))
		}
		last := time.Now()
		c.Pass(3 * time.Second)
		listed := b.Receipts()
		require.Len(t, listed, 1)
		device := listed[0].Devices[0]
		require.Equal(t, push.Receipts{Table: "carts", InMemory: true, Lagging: []string{"a"}, Devices: []push.DeviceReceipts{
			{User: "shop", Device: s.id, Count: 5, BelowMark: 4, Bytes: device.Bytes, LastWrite: device.LastWrite},
		}}, listed[0])
		require.WithinDuration(t, last, device.LastWrite, time.Second)

		heal(c)
		c.Pass(4 * time.Second)
		requireReceipts(t, c, 1)
		require.Empty(t, b.Receipts()[0].Lagging)
		require.Less(t, b.Receipts()[0].Devices[0].Bytes, device.Bytes)
	})
}

func TestEditOfALostVersionWaitsUntilItsActorIsFinalized(t *testing.T) {
	testsize.SkipUnderRace(t)
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		put(t, a, "carts", "deleted", "1")
		put(t, a, "carts", "own", "10")
		isolate(c)
		add(t, a, 100)
		put(t, a, "carts", "deleted", "2")
		own := s.delivers(a, s.adds(get(t, a, "own"), 100))
		writes := []push.Write{s.adds(get(t, a, "k"), 1), s.deletes(get(t, a, "deleted")), s.adds(own, 1)}
		c.Crash("a")
		c.Net().Heal()
		s.isPutOff(b, writes[0], "has not arrived")
		require.False(t, s.isConfirmed(b, own))

		require.NoError(t, b.Forget(t.Context(), "a"))
		c.Pass(80 * time.Second)
		require.True(t, s.isConfirmed(b, own), "it never will arrive")
		for _, w := range writes {
			s.delivers(b, w)
		}
		everywhere(t, c, "k", "11") // the rest is a's to bring back, if it returns
		everywhere(t, c, "own", "11")
		requireNowhere(t, c, "deleted")
	})
}

func TestPushCountsOnceAfterAllNodesHaveBeenReplaced(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		join := func(name string) *enginetest.Node {
			n := c.Start(name, func(cfg *engine.Config) { cfg.CloseAfter = 3 * time.Second })
			require.NoError(t, n.AwaitReady(t.Context()))
			return n
		}
		at := join("installer") // the module keeps its actor alive
		_, err := at.CreateTable(t.Context(), "carts", kv.TableOptions{})
		require.NoError(t, err)
		activateAs(t, at, "sum", "sum")
		at = join("a")
		c.Retire("installer")
		put(t, at, "carts", "k", "10")
		s, read := openShop(t, at), get(t, at, "k")
		unanswered := []push.Write{s.adds(read, 1), s.creates("deleted", 1)}
		for i := range unanswered {
			unanswered[i].Mark = 1
			s.delivers(at, unanswered[i])
		}
		deleteCart(t, at, "deleted")

		for _, name := range []string{"b", "c", "d"} {
			next := join(name)
			add(t, next, 100)
			c.Retire(at.Name)
			c.Pass(15 * time.Second)
			at = next
			require.Equal(t, 1, engine.NumActors(at.Engine, "carts", "deleted"), "a receipt keeps no actor from being retired")
		}
		join("e")
		requireReceipts(t, c, 2)
		at = c.Node("e")
		s.delivers(at, unanswered[1])
		shown := s.delivers(at, unanswered[0])
		require.True(t, s.isConfirmed(at, shown))
		requireNowhere(t, c, "deleted")
		everywhere(t, c, "k", "311")
		s.delivers(at, s.adds(shown, 1))
		s.delivers(at, s.adds(read, 1000))
		everywhere(t, c, "k", "1312")
	})
}

func TestContextsOfADeviceOutliveTheRecordsOfRetirement(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		join := func(name string) *enginetest.Node {
			n := c.Start(name, func(cfg *engine.Config) { cfg.CloseAfter, cfg.KeepRetired = 3*time.Second, 1 })
			require.NoError(t, n.AwaitReady(t.Context()))
			return n
		}
		at := join("first")
		_, err := at.CreateTable(t.Context(), "carts", kv.TableOptions{})
		require.NoError(t, err)
		activateAs(t, at, "sum", "sum")
		replace := func(name string, prefixes ...string) { // and write to every partition
			next := join(name)
			c.Retire(at.Name)
			at = next
			for _, prefix := range prefixes {
				for i := range 100 {
					put(t, at, "carts", prefix+strconv.Itoa(i), name)
				}
			}
			c.Pass(12 * time.Second)
		}
		replace("a", "a")
		replace("b", "b")
		replace("c")
		put(t, at, "carts", "idle", "10")
		replace("d")
		put(t, at, "carts", "k", "10")
		s, idle, busy := openShop(t, at), get(t, at, "idle"), get(t, at, "k")
		replace("e", "a", "b")
		add(t, at, 100)
		replace("f", "a", "b")
		add(t, at, 100)
		replace("g", "a", "b")
		replace("h")
		require.True(t, engine.IsPartial(at.Engine, "carts", "idle", idle.Context), "it cannot be expanded")

		s.delivers(at, s.adds(idle, 1))
		require.Len(t, get(t, at, "idle").Siblings, 1, "it has replaced what the device had seen")
		s.delivers(at, s.adds(idle, 1))
		everywhere(t, c, "idle", "12")
		s.delivers(at, s.adds(s.delivers(at, s.adds(busy, 1)), 1))
		everywhere(t, c, "k", "212")
	})
}

func TestEditOfAVersionByAnUnknownActorWaitsForAllMembers(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		w := s.adds(kv.Entry{Key: "k", Value: []byte("3"), Context: engine.ContextOfUnknownActor(a.Engine, "carts", "k")}, 1)
		isolate(c)
		s.isPutOff(a, w, "has not arrived")
		heal(c)
		c.Pass(2 * time.Second)
		s.delivers(a, w)
		everywhere(t, c, "k", "11")
	})
}
