package engine_test

import (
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
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/kv"
)

// openSums returns three nodes with the three-way table carts, whose key k is 10 and has no history.
func openSums(t *testing.T, o kv.TableOptions) *enginetest.Cluster {
	t.Helper()
	c := openWith(t, o)
	activateAs(t, c.Node("a"), "sum", "sum")
	put(t, c.Node("a"), "carts", "k", "10")
	requireNoHistory(t, c)
	return c
}

func requireNoHistory(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	c.Pass(5 * time.Second)
	for _, name := range c.Names() {
		require.Zero(t, engine.HistoryBytes(c.Node(name).Engine), name)
	}
}

// plus returns the entry's number, or 0, plus n.
func plus(e kv.Entry, n int) string {
	was, _ := strconv.Atoi(string(e.Value))
	return strconv.Itoa(was + n)
}

// edit writes what was read plus n, with the context of that read.
func edit(t *testing.T, at *enginetest.Node, read kv.Entry, n int) kv.Written {
	t.Helper()
	w, err := at.Put(t.Context(), "carts", []kv.KV{{Key: read.Key, Value: []byte(plus(read, n))}}, kv.WithContext(read.Context))
	require.NoError(t, err)
	return w
}

// add reads k at a node and adds n to it there.
func add(t *testing.T, at *enginetest.Node, n int) {
	t.Helper()
	edit(t, at, get(t, at, "k"), n)
}

func heal(c *enginetest.Cluster) {
	c.Net().Heal()
	c.Converge()
}

func identified(ctx context.Context, key string, retry time.Duration) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key, Retry: retry})
}

func TestEveryEditCountsThroughSeveralRoundsAndALateReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		original := get(t, b, "k")
		edit(t, b, original, 1)
		isolate(c)
		edit(t, b, original, 1)
		merged := get(t, b, "k")
		require.Equal(t, "12", string(merged.Value), "equal siblings both count")
		require.Equal(t, "10", string(merged.Base.Value))
		edit(t, b, merged, 3)
		edit(t, c.Node("c"), merged, 1)
		require.Equal(t, "16", string(get(t, b, "k").Value))
		add(t, a, 9)
		add(t, a, 1)
		heal(c)
		everywhere(t, c, "k", "26")

		conflict, err := a.Conflict(t.Context(), get(t, a, "k").Conflict)
		require.NoError(t, err)
		require.Equal(t, 3, conflict.NumCalls)
		require.Equal(t, "26", string(conflict.Calls[2].Value))

		add(t, a, 1)
		requireNoHistory(t, c)
		everywhere(t, c, "k", "27")
	})
}

func TestContextOfAPutCoversOnlyItsOwnEdit(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		saved := get(t, a, "k")
		add(t, c.Node("b"), 1000)
		for range 200 { // long enough for the chain to be settled
			saved = kv.Entry{Key: "k", Value: []byte(plus(saved, 1)), Context: edit(t, a, saved, 1).Contexts[0]}
		}
		everywhere(t, c, "k", "1210")
		require.ErrorIs(t, tryPut(t.Context(), a, "k", "0", kv.IfUnchanged(kv.Tag(saved.Context))), kv.ErrConflict, "the writer has not seen the siblings")
		conflict, err := a.Conflict(t.Context(), get(t, a, "k").Conflict)
		require.NoError(t, err)
		require.LessOrEqual(t, conflict.NumCalls, 66)
	})
}

func TestReaderOfOnlyTheValueOfAnUnresolvedKeyDiscardsNoSibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		fork(t, a, "k", "110", "11")
		shown := get(t, a, "k")
		require.Equal(t, kv.Disabled, shown.State)
		shown.Context = partial.Context(shown)
		edit(t, a, shown, 1)
		_, err = a.Rollback(t.Context(), "carts")
		require.NoError(t, err)
		everywhere(t, c, "k", "112")
	})
}

func TestWritesWithoutAContextAreEditsOfTheResult(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, order := range []kv.Order{kv.AnyOrder, kv.HomeOrder} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{Order: order})
			want := 10
			for round := range 3 {
				isolate(c)
				for _, name := range c.Names() {
					n := c.Node(name)
					if round == 1 {
						require.NoError(t, n.Set(t.Context(), "carts", "k", []byte(plus(get(t, n, "k"), 2))))
					} else {
						put(t, n, "carts", "k", plus(get(t, n, "k"), 2))
					}
					_, err := n.Incr(t.Context(), "carts", "k", 1)
					require.NoError(t, err)
					want += 3
				}
				heal(c)
				c.Pass(2 * time.Second)
				everywhere(t, c, "k", strconv.Itoa(want))
			}
			isolate(c)
			for _, name := range []string{"a", "b"} {
				_, err := c.Node(name).Incr(t.Context(), "carts", "k", 1)
				require.NoError(t, err)
			}
			heal(c)
			settled, err := c.Node("c").Settle(t.Context(), "carts")
			require.NoError(t, err)
			require.Equal(t, 1, settled.Settled)
			everywhere(t, c, "k", strconv.Itoa(want+2))
		})
	}
}

func TestBaseOfALateWriteIsFetchedOrSentOrRefused(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		fork(t, a, "k", "11", "12")
		merged := get(t, a, "k")
		edit(t, a, merged, 1)
		requireNoHistory(t, c)
		c.Net().SetFaults(bus.Faults{Drop: 1})
		time.AfterFunc(100*time.Millisecond, func() { c.Net().SetFaults(bus.Faults{}) })
		edit(t, b, merged, 100) // only a has ever shown this value, and the first question for it is lost
		everywhere(t, c, "k", "114")

		c.Pass(11 * time.Minute)
		edit(t, b, merged, 0) // time alone does not make a node forget
		require.NoError(t, b.Set(t.Context(), "carts", "k", []byte("114")))
		requireNoHistory(t, c)
		for _, name := range c.Names() {
			engine.ForgetMergedValues(c.Node(name).Engine, "carts")
		}
		write := func(opts ...kv.WriteOption) error {
			return tryPut(identified(t.Context(), "late", 0), b, "k", plus(merged, 1000), append(opts, kv.WithContext(merged.Context))...)
		}
		require.ErrorIs(t, write(), kv.ErrStaleContext)
		require.ErrorIs(t, write(kv.WithBase([]byte("12"))), kv.ErrBadContext)
		require.NoError(t, write(kv.WithBase(merged.Value)))
		everywhere(t, c, "k", "1114")

		require.NoError(t, b.Set(t.Context(), "carts", "k", []byte("1114")))
		requireNoHistory(t, c)
		for _, name := range c.Names() {
			engine.ForgetMergedValues(c.Node(name).Engine, "carts")
		}
		require.ErrorIs(t, tryPut(t.Context(), b, "k", "5", kv.WithContext(merged.Context)), kv.ErrStaleContext, "also without an ID")
		everywhere(t, c, "k", "1114")
	})
}

func TestBaseThatOnlyAnAbsentNodeHasShownIsMergedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		original := get(t, a, "k")
		edit(t, a, original, 1)
		edit(t, a, original, 2)
		merged := get(t, a, "k")
		isolate(c)
		edit(t, b, original, 4)
		edit(t, b, merged, 100)
		heal(c)
		everywhere(t, c, "k", "117")
	})
}

func TestWriterDiscardsNoSiblingOfAKeyThatIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		isolate(c)
		add(t, a, 1)
		add(t, b, 500)
		add(t, b, 500)
		edit(t, b, get(t, a, "k"), 100) // b lacks the edit that this one is based on
		unavailable := get(t, b, "k")
		require.Equal(t, kv.Unavailable, unavailable.State)
		edit(t, b, unavailable, 10000)
		heal(c)
		everywhere(t, c, "k", "11111")
	})
}

func TestRetriedCreationCountsOnceAlthoughItsKeyWasDeletedMeanwhile(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		addSlowly := func(times int) {
			for range times {
				read, _ := a.Get(t.Context(), "carts", "new") // it is absent at first
				require.NoError(t, tryPut(t.Context(), a, "new", plus(read, 1), kv.WithContext(read.Context)))
				c.Pass(time.Second)
			}
		}
		isolate(c)
		c.Pass(10 * time.Second)
		absent, err := a.Get(t.Context(), "carts", "new")
		require.ErrorIs(t, err, kv.ErrNotFound)
		addSlowly(5)
		_, err = a.Delete(t.Context(), "carts", []string{"new"})
		require.NoError(t, err)
		require.NoError(t, tryPut(identified(t.Context(), "id", 0), a, "new", "1000", kv.WithContext(absent.Context)))
		require.NoError(t, tryPut(identified(t.Context(), "id", time.Second), b, "new", "1000", kv.WithContext(absent.Context)))
		addSlowly(20)
		heal(c)
		everywhere(t, c, "new", "1020")
	})
}

func TestAllNodesMergeAgainWhenDeletesBecomeVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Deletes: kv.HiddenDeletes})
		a := c.Node("a")
		read := get(t, a, "k")
		_, err := a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(read.Context))
		require.NoError(t, err)
		edit(t, a, read, 1)
		edit(t, a, read, 2)
		everywhere(t, c, "k", "13")
		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "3")
	})
}

func TestTableGetsItsModeAlthoughItsCreationIsNotAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		o := kv.TableOptions{Handler: "sum", Merge: kv.MergeThreeWay}
		c.Net().SetFaults(bus.Faults{Drop: 1})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := c.Node("a").CreateTable(ctx, "late", o)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		c.Net().SetFaults(bus.Faults{})
		c.Pass(5 * time.Second)
		table, err := c.Node("b").CreateTable(t.Context(), "late", o)
		require.NoError(t, err)
		require.Equal(t, kv.MergeThreeWay, table.Active.Merge)
	})
}

func TestChangesOfTheModeLoseNoEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		setMode := func(mode kv.MergeMode) {
			_, err := a.AlterTable(t.Context(), "carts", kv.TableOptions{Merge: mode})
			require.NoError(t, err)
		}
		read := get(t, a, "k")
		edit(t, a, read, 1)
		edit(t, a, read, 1)
		setMode(kv.MergeSiblings)
		everywhere(t, c, "k", "12")

		fork(t, a, "k", "13", "14")
		reads := 0
		_, err := kv.Modify(t.Context(), a.Engine, "carts", "k", func(e kv.Entry) ([]byte, error) {
			if reads++; reads == 1 {
				setMode(kv.MergeThreeWay)
				add(t, a, 100)
			}
			return []byte(plus(e, 1000)), nil
		})
		require.NoError(t, err)
		everywhere(t, c, "k", "1115")
	})
}

func TestRetryCountsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		attempt := func(at string, read kv.Entry, id string, age time.Duration, opts ...kv.WriteOption) error {
			return tryPut(identified(t.Context(), id, age), c.Node(at), "k", plus(read, 1), append(opts, kv.WithContext(read.Context))...)
		}
		read := get(t, c.Node("a"), "k")
		require.NoError(t, attempt("a", read, "first", 0))
		requireNoHistory(t, c)
		require.NoError(t, attempt("b", read, "first", 5*time.Second))
		everywhere(t, c, "k", "11")

		read = get(t, c.Node("a"), "k")
		for _, at := range c.Names() {
			require.NoError(t, attempt(at, read, "conditional", time.Second, kv.IfUnchanged(read.Context)))
		}
		everywhere(t, c, "k", "12")

		read = get(t, c.Node("a"), "k")
		isolate(c)
		require.NoError(t, attempt("a", read, "across a split", 0))
		require.NoError(t, attempt("b", read, "across a split", time.Second))
		for range 20 {
			add(t, c.Node("a"), 100)
			add(t, c.Node("b"), 10000)
			c.Pass(time.Second)
		}
		heal(c)
		everywhere(t, c, "k", "202013")

		read = get(t, c.Node("a"), "k")
		require.NoError(t, attempt("a", read, "forgotten", 0))
		c.Pass(11 * time.Minute)
		require.ErrorIs(t, attempt("a", read, "forgotten", 11*time.Minute, kv.WithBase(read.Value)), kv.ErrNotAcknowledged)
		everywhere(t, c, "k", "202014")
	})
}

func TestContextOfARetryIsNoConditionOnWhatHasReplacedItsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		read := get(t, a, "k")
		attempt := func(age time.Duration) string {
			w, err := a.Put(identified(t.Context(), "id", age), "carts", []kv.KV{{Key: "k", Value: []byte("11")}}, kv.WithContext(read.Context))
			require.NoError(t, err)
			return w.Contexts[0]
		}
		attempt(0)
		add(t, a, 100)
		own := attempt(time.Second)
		require.ErrorIs(t, tryPut(t.Context(), a, "k", "12", kv.IfUnchanged(own)), kv.ErrConflict)
		require.NoError(t, tryPut(t.Context(), a, "k", "12", kv.WithContext(own)))
		everywhere(t, c, "k", "112")
	})
}

func TestContextOfARetryHasABaseAlthoughItsActorIsRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		read := get(t, c.Node("a"), "k")
		attempt := func(at string, age time.Duration) string {
			w, err := c.Node(at).Put(identified(t.Context(), "id", age), "carts", []kv.KV{{Key: "k", Value: []byte("11")}}, kv.WithContext(read.Context))
			require.NoError(t, err)
			return w.Contexts[0]
		}
		attempt("c", 0)
		add(t, c.Node("a"), 100)
		c.Restart("c")
		c.Pass(3 * time.Minute)
		require.NotEmpty(t, eventsOf(c, "a", engine.EventRetired))
		require.NoError(t, tryPut(t.Context(), c.Node("a"), "k", "12", kv.WithContext(attempt("a", 3*time.Minute))))
		everywhere(t, c, "k", "112")
	})
}

func TestConditionalCreationCountsOnceWhateverDeleteItReplaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		isolate(c)
		var absent string
		for age, name := range []string{"a", "b"} {
			at := c.Node(name)
			deleted, err := at.Delete(t.Context(), "carts", []string{"k"})
			require.NoError(t, err)
			if absent == "" {
				absent = deleted.Contexts[0]
			}
			require.NoError(t, tryPut(identified(t.Context(), "id", time.Duration(age)*time.Second), at, "k", "1", kv.IfUnchanged(absent)))
		}
		heal(c)
		everywhere(t, c, "k", "1")
	})
}

func TestRetryIsRefusedByATableThatIsNotThreeWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "union", "a").Node("a")
		require.ErrorIs(t, tryPut(identified(t.Context(), "id", time.Second), a, "k", "v"), kv.ErrNotAcknowledged)
		require.Equal(t, "(key not found)", a.Value(t.Context(), "carts", "k"))
	})
}

func TestDeleteIsAnEdit(t *testing.T) {
	for deletes, want := range map[kv.Deletes]string{kv.HiddenDeletes: "13", kv.VisibleDeletes: "3"} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{Deletes: deletes})
			read := get(t, c.Node("a"), "k")
			_, err := c.Node("b").Delete(t.Context(), "carts", []string{"k"})
			require.NoError(t, err)
			requireNoHistory(t, c)
			require.Zero(t, engine.NumTombstones(c.Node("a").Engine))
			edit(t, c.Node("a"), read, 1)
			edit(t, c.Node("c"), read, 2)
			everywhere(t, c, "k", want)
		})
	}
}

func TestKeyWithOnlyDeletesIsNoConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Deletes: kv.VisibleDeletes})
		a := c.Node("a")
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		isolate(c) // so that the tombstones stay
		read := get(t, a, "k")
		var saved []string
		for n := range 3 {
			saved = append(saved, edit(t, a, read, n+1).Contexts[0])
		}
		require.Len(t, get(t, a, "k").Siblings, 3)
		for _, own := range saved {
			_, err := a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(own))
			require.NoError(t, err)
		}
		entry, err := a.Get(t.Context(), "carts", "k")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Empty(t, entry.Siblings)
	})
}

func TestHandlerNeverSeesAnExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Deletes: kv.VisibleDeletes})
		put(t, c.Node("a"), "carts", "k", "20", kv.WithTTL(5*time.Second))
		reads := []kv.Entry{get(t, c.Node("a"), "k"), get(t, c.Node("b"), "k")}
		isolate(c)
		edit(t, c.Node("a"), reads[0], 1)
		c.Pass(10 * time.Second)
		require.Equal(t, "(key not found)", c.Node("b").Value(t.Context(), "carts", "k"))
		heal(c)
		everywhere(t, c, "k", "21")
	})
}

// One writer is the hard case for a run: the other member of its side has to drop the middle of a run
// that it takes no part in.
func TestLongSplitKeepsOnlyTheEndsOfEachSide(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		isolate(c)
		for range 1000 {
			add(t, c.Node("a"), 1)
			add(t, c.Node("b"), 10000)
			c.Pass(100 * time.Millisecond)
		}
		c.Pass(5 * time.Second)
		for _, name := range c.Names() {
			require.Less(t, engine.HistoryBytes(c.Node(name).Engine), int64(16<<10), name)
		}
		heal(c)
		everywhere(t, c, "k", "10001010")
	})
}

func TestEditOfAReadFromBeforeASplitStartsNoRun(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		early := get(t, a, "k")
		for i := range 200 { // some are in the same partition
			put(t, b, "carts", strconv.Itoa(i), "both sides have this write, and the early read has not")
		}
		isolate(c)
		c.Pass(10 * time.Second)
		edit(t, a, early, 1)
		for range 20 {
			add(t, a, 1)
			c.Pass(time.Second)
			add(t, b, 100)
		}
		heal(c)
		everywhere(t, c, "k", "2031")
	})
}

func TestRecordsSurviveTheLossOfAllProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, diskA, diskB := onTwoDisks(t)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
		require.NoError(t, err)
		activateAs(t, c.Node("a"), "sum", "sum")
		put(t, c.Node("a"), "carts", "k", "10")
		c.Pass(5 * time.Second)
		empty := diskA.Len()
		isolate(c)
		for range 5 {
			add(t, c.Node("a"), 1)
			add(t, c.Node("b"), 100)
		}
		c.Crash("a")
		c.Crash("b")
		c.Net().Heal()
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Converge()
		everywhere(t, c, "k", "515")
		require.Greater(t, diskA.Len(), empty+5)
		add(t, c.Node("a"), 1)
		requireNoHistory(t, c)
		require.LessOrEqual(t, diskA.Len(), empty+4, "only the retirement of two actors may have added anything")
	})
}

func TestNodeThatStartsEmptyInASplitStillMerges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, diskA, _ := onTwoDisks(t)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.InMemory})
		require.NoError(t, err)
		activateAs(t, c.Node("a"), "sum", "sum")
		put(t, c.Node("a"), "carts", "k", "5")
		add(t, c.Node("a"), 5)
		requireNoHistory(t, c)
		isolate(c)
		c.Crash("a")
		a := c.Start("a", diskA.Use)
		c.Await("a serves alone", a.Ready)
		put(t, a, "carts", "k", "100")
		for range 3 {
			add(t, a, 100)
		}
		heal(c)
		everywhere(t, c, "k", "410")
	})
}

func TestTrapInTheThirdCallRestartsOneNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		original := get(t, a, "k")
		var saved kv.Entry
		for _, n := range []int{1, 2, 3, -676} {
			saved = kv.Entry{Key: "k", Value: []byte(plus(original, n)), Context: edit(t, a, original, n).Contexts[0]}
		}
		c.Await("a restart", func() bool { return c.Count(engine.EventRestart) > 0 })
		c.Restarted(eventsOf(c, "", engine.EventRestart)[0].Node)
		c.Converge()
		edit(t, c.Node("b"), saved, 1)
		c.Pass(20 * time.Second)
		require.Equal(t, 1, c.Count(engine.EventRestart), "a partial write does not lift the quarantine")
		e := get(t, c.Node("c"), "k")
		require.Equal(t, kv.Quarantined, e.State)
		require.Len(t, e.Siblings, 4)
	})
}

func TestQuarantinedKeyShowsTheBaseThatACopyNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		original := get(t, c.Node("a"), "k")
		edit(t, c.Node("a"), original, 1)
		edit(t, c.Node("a"), original, -676)
		c.Await("a restart", func() bool { return c.Count(engine.EventRestart) > 0 })
		c.Restarted(eventsOf(c, "", engine.EventRestart)[0].Node)
		c.Converge()
		e := get(t, c.Node("c"), "k")
		require.Equal(t, kv.Quarantined, e.State)
		require.NotNil(t, e.Base)
		require.Equal(t, original.Value, e.Base.Value)
	})
}

func TestEditWithoutAConflictSendsNoMoreThanInAnotherTable(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	sent := map[kv.MergeMode]float64{}
	for _, mode := range []kv.MergeMode{kv.MergeSiblings, kv.MergeThreeWay} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{})
			_, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Merge: mode})
			require.NoError(t, err)
			var before uint64
			for round := range 4 {
				if round == 1 {
					before = c.Node("a").SentBytes()
				}
				for i := range 500 {
					key := strconv.Itoa(i)
					put(t, c.Node("a"), "carts", key, strconv.Itoa(1000+round), kv.WithContext(token(t, c.Node("a"), "carts", key)))
				}
			}
			sent[mode] = float64(c.Node("a").SentBytes()-before) / 1500
			requireNoHistory(t, c)
		})
	}
	t.Logf("bytes for each edit: %v", sent)
	require.LessOrEqual(t, sent[kv.MergeThreeWay], sent[kv.MergeSiblings])
}
