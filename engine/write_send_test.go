package engine_test

import (
	"bytes"
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// putAt writes k at a level.
func putAt(t *testing.T, n *enginetest.Node, level kv.AckLevel) (kv.Written, error) {
	t.Helper()
	return n.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("v")}}, kv.WithAck(level))
}

func TestAckLevelSaysHowManyNodesAreWaitedFor(t *testing.T) {
	testsize.SkipUnderRace(t)
	for level, want := range map[kv.AckLevel]struct {
		acked int
		err   error
	}{
		kv.AckLocal:  {1, nil},
		kv.AckOne:    {2, nil}, // b and c acknowledge at the same time
		kv.AckQuorum: {3, nil},
		kv.AckAll:    {3, kv.ErrNotAcknowledged},
	} {
		t.Run(string(level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWithoutSuspicion(t, "a", "b", "c", "d", "e")
				key := homedAt(t, c, "a")                      // another home would be waited for anyway
				for _, from := range []string{"a", "b", "c"} { // others would pass the write on
					c.Net().CutLink(from, "d")
					c.Net().CutLink(from, "e")
				}
				begin := time.Now()
				w, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: key, Value: []byte("v")}}, kv.WithAck(level))
				require.ErrorIs(t, err, want.err)
				require.GreaterOrEqual(t, w.Acked, want.acked)
				require.Equal(t, err != nil, time.Since(begin) >= 5*time.Second)
				require.Equal(t, "v", c.Node("a").Value(t.Context(), "carts", key))
			})
		})
	}
}

func TestTablesLevelAppliesWhereTheCallNamesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		_, err := c.Node("a").CreateTable(t.Context(), "quick", kv.TableOptions{Ack: kv.AckLocal})
		require.NoError(t, err)
		c.Net().Cut([]string{"a"}, []string{"b"})
		begin := time.Now()
		put(t, c.Node("a"), "quick", "k", "v")
		require.Less(t, time.Since(begin), time.Second)
	})
}

func TestQuorumIsOfTheKnownMembersAlsoOfThoseThatAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Crash("c")
		c.Pass(2 * time.Second)
		w, err := putAt(t, c.Node("a"), kv.AckQuorum)
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
	})
}

func TestNoQuorumRefusesBeforeAnythingIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Crash("b")
		c.Crash("c")
		c.Pass(2 * time.Second)
		before := digest(t, c.Node("a"))
		for _, level := range []kv.AckLevel{kv.AckOne, kv.AckQuorum} {
			_, err := putAt(t, c.Node("a"), level)
			require.ErrorIs(t, err, kv.ErrNoQuorum, level)
		}
		require.Equal(t, before, digest(t, c.Node("a")))
		everywhere(t, c, "k", "(key not found)")
	})
}

func TestAllIsLocalForANodeThatIsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		c.Crash("b")
		c.Pass(2 * time.Second)
		begin := time.Now()
		w, err := putAt(t, c.Node("a"), kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 1, w.Acked)
		require.Less(t, time.Since(begin), 100*time.Millisecond)
	})
}

func TestMemberThatLeavesIsNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Net().Cut([]string{"a", "b"}, []string{"c"})
		begin := time.Now()
		w, err := putAt(t, c.Node("a"), kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		require.Less(t, time.Since(begin), 2*time.Second)
	})
}

func TestWriteThatIsNotAcknowledgedIsAppliedAndSpreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		begin := time.Now()
		w, err := putAt(t, c.Node("a"), kv.AckAll)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.Equal(t, 1, w.Acked)
		require.InDelta(t, 5, time.Since(begin).Seconds(), 0.1)
		c.Converge()
		everywhere(t, c, "k", "v")
	})
}

func TestLostAckIsMadeUpForByAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().CutLink("b", "a")
		time.AfterFunc(time.Second, c.Net().Heal)
		begin := time.Now()
		w, err := putAt(t, c.Node("a"), kv.AckAll)
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		require.Less(t, time.Since(begin), 1500*time.Millisecond)
	})
}

func TestWriterThatGivesUpIsToldThatTheWriteMaySpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Node("a").Put(ctx, "carts", []kv.KV{{Key: "k"}})
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestWriteThatWaitsIsToldThatItsNodeCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		a := c.Node("a")
		time.AfterFunc(time.Second, func() { c.Crash("a") })
		_, err := putAt(t, a, kv.AckAll)
		require.ErrorIs(t, err, kv.ErrClosed)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged, "it is applied there, and may have spread")
	})
}

func TestClosedNodeTakesNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		c.Crash("a")
		for range 20 {
			_, err := putAt(t, a, kv.AckLocal)
			require.ErrorIs(t, err, kv.ErrClosed)
			_, err = a.Get(t.Context(), "carts", "k")
			require.ErrorIs(t, err, kv.ErrClosed)
		}
	})
}

func TestLostFramesAreRepairedAndNoWriteIsLost(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Net().SetFaults(bus.Faults{Drop: 0.3, Duplicate: 0.2, Reorder: 0.3, Jitter: 20 * time.Millisecond})
		for i := range 60 {
			n := c.Node(c.Names()[i%3])
			_, err := n.Put(t.Context(), "carts", []kv.KV{{Key: strconv.Itoa(i), Value: []byte("v")}})
			if err != nil {
				require.ErrorIs(t, err, kv.ErrNotAcknowledged)
			}
		}
		c.Net().SetFaults(bus.Faults{})
		c.Converge()
		for _, name := range c.Names() {
			require.Equal(t, 60, info(t, c.Node(name), "carts").Keys)
		}
		require.Zero(t, c.Count(engine.EventAlarm))
		require.Zero(t, c.Count(engine.EventDiverged))
	})
}

func TestEqualValueReturnsPromptlyAfterAMemberCameBackEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		put(t, c.Node("a"), "carts", "k", "1")
		c.Pass(3 * time.Second)
		c.Crash("b")
		c.Pass(3 * time.Second)
		require.NoError(t, c.Start("b").AwaitReady(t.Context()))
		c.Converge()
		c.Pass(20 * time.Second)
		begin := time.Now()
		w, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("1")}})
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		require.Less(t, time.Since(begin), time.Second)
	})
}

func TestQuorumCountsMembersThatConfirmedAndThenLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b", "c", "d", "e")
		c.Pass(time.Second)
		for _, name := range []string{"d", "e"} {
			_, err := c.Node(name).Close()
			require.NoError(t, err)
		}
		c.Await("a to miss d and e", func() bool { return !member(t, c.Node("a"), "d").Connected && !member(t, c.Node("a"), "e").Connected })
		c.Net().Cut([]string{"a", "b"}, []string{"c"})
		quorum := make(chan error, 1)
		go func() {
			_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("1")}}, kv.WithAck(kv.AckQuorum))
			quorum <- err
		}()
		c.Await("b to have the write", func() bool { return c.Node("b").Value(t.Context(), "carts", "k") == "1" })
		c.Pass(100 * time.Millisecond)
		_, err := c.Node("b").Close()
		require.NoError(t, err)
		c.Await("a to miss b", func() bool { return !member(t, c.Node("a"), "b").Connected })
		require.Empty(t, quorum, "two of five are no quorum")
		c.Net().Heal()
		require.NoError(t, <-quorum, "a, b and c are one, though b has left")
	})
}

// block is the size of the values of these tests, in bytes.
const block = 64 << 10

// putBlocks writes more values to carts than any window holds, one after the other.
func putBlocks(ctx context.Context, n *enginetest.Node, prefix string, count int, level kv.AckLevel) error {
	for i := range count {
		value := bytes.Repeat([]byte{byte(i)}, block)
		if _, err := n.Put(ctx, "carts", []kv.KV{{Key: prefix + strconv.Itoa(i), Value: value}}, kv.WithAck(level)); err != nil {
			return err
		}
	}
	return nil
}

func TestMemberThatConfirmsNothingIsSentNoMoreThanItsWindowAndDelaysNobody(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b", "c")
		a := c.Node("a")
		c.Net().Cut([]string{"a"}, []string{"b"})
		require.NoError(t, putBlocks(t.Context(), a, "k", testsize.Pick(300, 1600), kv.AckLocal)) // 20 or 100 MB
		require.NoError(t, putBlocks(t.Context(), a, "l", 100, kv.AckOne))
		_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "m"}}, kv.WithAck(kv.AckAll))
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		s := a.Stats()
		require.Equal(t, 1, s.Behind)
		require.LessOrEqual(t, s.Unconfirmed, 9<<20)
		require.Zero(t, s.Waiting)
		require.Equal(t, info(t, a, "carts").Keys, info(t, c.Node("c"), "carts").Keys)
		require.Equal(t, "b", eventsOf(c, "a", engine.EventBehind)[0].Peer)
		c.Converge()
		c.Await("b keeps up again", func() bool { return a.Stats().Behind == 0 })
		put(t, a, "carts", "n", "at all", kv.WithAck(kv.AckAll))
		everywhere(t, c, "n", "at all")
	})
}

func TestWriteWaitsForRoomInTheQueueToTheOtherNodes(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		a := c.Node("a")
		c.Net().Cut([]string{"a"}, []string{"b"})
		begin := time.Now()
		require.NoError(t, putBlocks(t.Context(), a, "k", 1600, kv.AckLocal))
		require.Positive(t, time.Since(begin), "virtual time passes only while a write waits")
		require.Zero(t, a.Stats().Refused)
	})
}

func TestWriteThatFindsNoRoomInTimeIsRefusedAndNothingIsWritten(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		a := c.Node("a")
		c.Net().Cut([]string{"a"}, []string{"b"})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		err := putBlocks(ctx, a, "k", 1600, kv.AckLocal)
		require.ErrorIs(t, err, kv.ErrOverloaded)
		require.ErrorContains(t, err, "nothing was written")
		s := a.Stats()
		require.EqualValues(t, 1, s.Refused)
		require.LessOrEqual(t, s.Unconfirmed, 9<<20)
		require.LessOrEqual(t, s.Waiting, 65<<20)
		require.Equal(t, "(key not found)", a.Value(t.Context(), "carts", "k"+strconv.Itoa(info(t, a, "carts").Keys)))
		c.Pass(2 * time.Second)
		put(t, a, "carts", "later", "goes on", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		require.Zero(t, a.Stats().Waiting)
		c.Converge()
		everywhere(t, c, "later", "goes on")
	})
}

func TestRefusedWriteGivesItsRoomBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		a := c.Node("a")
		c.Net().Cut([]string{"a"}, []string{"b"})
		put(t, a, "carts", "k", "1", kv.WithAck(kv.AckLocal))
		stale := token(t, a, "carts", "k")
		put(t, a, "carts", "k", "2", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		before := a.Stats().Waiting
		_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: make([]byte, block)}}, kv.IfUnchanged(stale))
		require.ErrorIs(t, err, kv.ErrConflict)
		_, err = a.Put(t.Context(), "carts", []kv.KV{{Key: "k", Siblings: make([]kv.Version, 5000)}})
		require.ErrorIs(t, err, kv.ErrTooManySiblings)
		require.Equal(t, before, a.Stats().Waiting)
	})
}

func TestLocalTablesTakeNoRoomInTheQueueToTheOtherNodes(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "here", kv.TableOptions{Local: true})
		require.NoError(t, err)
		c.Net().Cut([]string{"a"}, []string{"b"})
		begin := time.Now()
		for i := range 1600 {
			_, err := a.Put(t.Context(), "here", []kv.KV{{Key: strconv.Itoa(i), Value: make([]byte, block)}})
			require.NoError(t, err)
		}
		require.Zero(t, time.Since(begin))
		require.Zero(t, a.Stats().Waiting)
	})
}

func TestBatchOfTooManyBytesIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		kvs := make([]kv.KV, 9)
		for i := range kvs {
			kvs[i] = kv.KV{Key: strconv.Itoa(i), Value: make([]byte, kv.MaxValueBytes)}
		}
		_, err := c.Node("a").Put(t.Context(), "carts", kvs)
		require.ErrorIs(t, err, kv.ErrOverloaded)
		require.Zero(t, info(t, c.Node("a"), "carts").Keys)
	})
}
