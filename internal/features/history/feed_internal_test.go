package history

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// consumer follows the feed, at any node.
type consumer struct {
	cursor  string
	numGaps int
}

// page returns the IDs of the next page.
func (c *consumer) page(n *testNode, limit int) (ids []string, hasMore bool) {
	n.w.Helper()
	page, err := n.service.Edits(n.w.Context(), "", kv.EditFeedQuery{After: c.cursor, Limit: limit})
	require.NoError(n.w, err)
	c.cursor = page.Next
	if page.Gap {
		c.numGaps++
	}
	for _, e := range page.Edits {
		ids = append(ids, e.ID)
	}
	return ids, page.More
}

// drain returns the IDs of all pages that the node has.
func (c *consumer) drain(n *testNode) (all []string) {
	n.w.Helper()
	for {
		ids, hasMore := c.page(n, 3)
		all = append(all, ids...)
		if !hasMore {
			return all
		}
	}
}

func idsOf(edits ...Edit) (ids []string) {
	for _, e := range edits {
		ids = append(ids, e.ID.String())
	}
	return ids
}

// write makes edits of a key, which these nodes get.
func (w *world) write(key string, num int, at ...*testNode) []string {
	edits := w.typing(key, num)
	for _, n := range at {
		n.commit(edits...)
	}
	return idsOf(edits...)
}

func (n *testNode) loseDisk() {
	n.rows = nil
	n.restart()
}

const noBound = 1 << 30

func TestFeedHasWhatEachAuthorSawAndSaved(t *testing.T) {
	w := newWorld(t, 1)
	n, edits := w.nodes[0], []Edit{w.edit("a", `{"n":1}`), w.edit("b", "2"), w.edit("a", `{"n":3}`), w.edit("b", "")}
	undo := w.edit("a", `{"n":1}`)
	undo.ID, undo.IsUndo = edits[2].ID.OfUndo(), true
	edits = append(edits, undo)
	n.commit(edits...)
	page, err := n.service.Edits(t.Context(), "", kv.EditFeedQuery{})
	require.NoError(t, err)
	require.False(t, page.Gap || page.More)
	require.Len(t, page.Edits, len(edits))
	for i, e := range edits {
		revision, err := n.service.Revision(t.Context(), "", e.Key, e.ID.String())
		require.NoError(t, err)
		require.Equal(t, kv.FeedEdit{Revision: revision, Key: e.Key}, page.Edits[i])
	}
}

func TestFeedFromNowSkipsWhatEveryNodeHas(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.write("k", 5, a, b)
	a.maintain(noBound)
	c := consumer{cursor: "now"}
	require.Empty(t, c.drain(a))
	later := w.write("k", 2, a, b)
	require.Equal(t, later, c.drain(b))
}

func TestFeedRepeatsNothingAfterARestart(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	written := w.write("k", 7, n)
	first, _ := c.page(n, 4)
	n.restart()
	require.Equal(t, written, append(first, c.drain(n)...))
	n.restart()
	require.Equal(t, w.write("k", 2, n), c.drain(n))
	require.Zero(t, c.numGaps)
}

func TestAnotherNodeRepeatsOnlyWhatFollowsTheLastCompletePage(t *testing.T) {
	w := newWorld(t, 2)
	a, b, c := w.nodes[0], w.nodes[1], consumer{}
	w.write("k", 5, a, b)
	a.maintain(noBound)
	c.drain(a)
	ofBoth, ofB := w.write("k", 2, a, b), w.write("other", 2, b)
	a.maintain(noBound) // it has copied all of b's log, but the next page does not get that far
	got, hasMore := c.page(a, 1)
	require.True(t, hasMore)
	require.Equal(t, ofBoth[:1], got)
	require.Equal(t, slices.Concat(ofBoth, ofB), c.drain(b))
	require.Zero(t, c.numGaps)
}

func TestNewMemberAndLostDiskRepeatTheirWholeHistory(t *testing.T) {
	w := newWorld(t, 2)
	a, b, c := w.nodes[0], w.nodes[1], consumer{}
	written := w.write("k", 5, a, b)
	c.drain(a)
	w.table.Now = w.table.Now.Add(time.Second)
	a.loseDisk()
	for _, n := range []*testNode{a, w.addNode()} {
		n.maintain(noBound)
		require.Equal(t, written, c.drain(n))
	}
	require.Zero(t, c.numGaps)
}

func TestCursorOfAnEarlierHistoryHasAGapAndStartsAtTheOldestEdit(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*world){
		"a restore or a new table": func(w *world) { w.table.ID = NewTableID("stock", 2, "") },
		"another cluster":          func(w *world) { w.origins = []uint64{2} },
		"an old cursor":            func(w *world) { w.table.Now = w.table.Now.Add(w.table.Period + time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			n, c := w.nodes[0], consumer{}
			w.write("k", 2, n)
			c.drain(n)
			change(w)
			w.write("k", 7, n)
			require.Equal(t, new(consumer).drain(n), c.drain(n))
			require.Equal(t, 1, c.numGaps)
		})
	}
}

func TestIdleConsumerHasNoGapAfterAgesOrAfterClustersHaveMerged(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	w.write("k", 2, n)
	c.drain(n)
	w.origins = []uint64{2, 1}
	for range 5 {
		w.table.Now = w.table.Now.Add(w.table.Period / 2)
		n.maintain(noBound)
		require.Empty(t, c.drain(n))
	}
	require.Zero(t, n.store.Info(w.table.ID).Edits)
	require.Zero(t, c.numGaps)
}

func TestUnreadEditThatHasBecomeTooOldIsAGap(t *testing.T) {
	t.Parallel()
	for _, isSwept := range []bool{false, true} {
		w := newSerialWorld(t, 1)
		n, c := w.nodes[0], consumer{}
		old := w.edit("old", "1")
		w.table.Now = w.table.Now.Add(w.table.Period - time.Hour)
		c.drain(n)
		n.commit(old) // as from a member that was absent
		recent := w.write("k", 1, n)
		w.table.Now = w.table.Now.Add(2 * time.Hour)
		if isSwept {
			n.maintain(noBound)
		}
		var fresh consumer
		require.Equal(t, recent, fresh.drain(n))
		require.Equal(t, recent, c.drain(n))
		n.maintain(noBound)
		c.drain(n)
		require.Equal(t, [2]int{1, 0}, [2]int{c.numGaps, fresh.numGaps})
	}
}

func TestEvictionIsOneGapForWhoeverHasNotReadTheEntries(t *testing.T) {
	t.Parallel()
	for name, evict := range map[string]func(*testNode){
		"the bound on a table": func(n *testNode) { n.maintain(8000) },
		"the bound on a key": func(n *testNode) {
			n.store.keyBytes = 8000
			n.w.write("k", 1, n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			n := w.nodes[0]
			var behind, current, fresh consumer
			behind.drain(n)
			w.write("k", 60, n)
			current.drain(n)
			evict(n)
			n.restart()
			kept := fresh.drain(n)
			require.Less(t, len(kept), 60)
			require.Equal(t, kept, behind.drain(n))
			current.drain(n)
			require.Equal(t, [3]int{1, 0, 0}, [3]int{behind.numGaps, current.numGaps, fresh.numGaps})
		})
	}
}

func TestAnEditThatIsTooLargeForTheHistoryIsOneGap(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	n.store.keyBytes = 8000
	w.write("small", 1, n)
	c.drain(n)
	n.commit(w.edit("large", w.text(9000)))
	require.Empty(t, c.drain(n))
	require.Equal(t, w.write("small", 1, n), c.drain(n))
	require.Equal(t, 1, c.numGaps)
}

func TestEvictionBelowAnEarlierOneIsAGapToo(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	w.write("first", 10, n)
	n.store.keyBytes = 8000
	w.write("second", 60, n)
	c.page(n, 1)
	n.store.keyBytes = 3000
	w.write("first", 1, n)
	c.page(n, 1)
	require.Equal(t, 1, c.numGaps)
}

func TestFeedHasNoExpiryAndNoErasedEdit(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	c.drain(n)
	n.store.keyBytes = 8000
	w.write("erased", 4, n)
	w.write("expired", 4, n)
	expiry := w.edit("expired", "")
	expiry.Kind = Expired
	n.commit(expiry)
	w.erased["erased"] = w.table.Now.UnixMilli()
	kept := w.write("k", 1, n)

	beforeSweep := c
	require.Equal(t, kept, beforeSweep.drain(n))
	n.maintain(noBound)
	require.Equal(t, kept, c.drain(n))
	require.Zero(t, c.numGaps+beforeSweep.numGaps)
}

func TestPageWaitsForItsEditsAndThenMarksTheOthersAsAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newSerialWorld(t, 1)
		n, began := w.nodes[0], time.Now()
		n.commit(w.edit("late", "1"))
		n.isAhead = func(e *Edit) bool {
			if time.Since(began) > 3*time.Second {
				w.erased["erased meanwhile"] = w.table.Now.UnixMilli()
			}
			return e.Key == "never" || e.Key == "late" && time.Since(began) < time.Second
		}
		page, err := n.service.Edits(t.Context(), "", kv.EditFeedQuery{})
		require.NoError(t, err)
		require.False(t, page.Edits[0].Ahead)
		require.InDelta(t, 1, time.Since(began).Seconds(), 0.1)

		n.commit(w.edit("erased meanwhile", "1"), w.edit("never", "1"), w.edit("arrived", "1"))
		page, err = n.service.Edits(t.Context(), "", kv.EditFeedQuery{After: page.Next})
		require.NoError(t, err)
		require.Len(t, page.Edits, 2)
		require.Equal(t, [2]bool{true, false}, [2]bool{page.Edits[0].Ahead, page.Edits[1].Ahead})
		require.InDelta(t, 6, time.Since(began).Seconds(), 0.2)
	})
}

func TestEditIsDeliveredOnlyOnceItsWriteHasReturned(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	w.write("k", 1, n)
	c.drain(n)
	e := w.edit("k", "2")
	require.NoError(t, n.store.Commit([]Edits{{&w.table, []Edit{e}}}, func(changes []Change) error {
		err := n.Write(changes) // the rows are visible, but may not be synced
		require.Empty(t, c.drain(n))
		return err
	}))
	require.Equal(t, idsOf(e), c.drain(n))
}

// interruptedDisk calls a function before it first reads the log.
type interruptedDisk struct {
	*testNode

	beforeLog func()
}

func (d *interruptedDisk) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	if do := d.beforeLog; do != nil && from[1+len(TableID{})] == logTag {
		d.beforeLog = nil
		do()
	}
	return d.testNode.Scan(from, until, yield)
}

func TestEntryThatIsReplacedDuringAReadIsStillDeliveredByAnotherNode(t *testing.T) {
	w := newWorld(t, 2)
	a, b, c := w.nodes[0], w.nodes[1], consumer{}
	first := w.edit("k", "1")
	repeated := first
	repeated.Accepted++
	b.commit(repeated)
	a.maintain(noBound)
	a.store.SetDisk(&interruptedDisk{a, func() { a.commit(first) }})
	require.Empty(t, c.drain(a))
	require.Equal(t, idsOf(first), c.drain(b))
}

func TestWaitingPageReadsNothingUntilThereIsNews(t *testing.T) {
	t.Parallel()
	for name, wake := range map[string]func(*testNode, context.CancelFunc){
		"an edit":     func(n *testNode, _ context.CancelFunc) { n.w.write("k", 1, n) },
		"the timeout": func(*testNode, context.CancelFunc) { synctest.Sleep(time.Second) },
		"a new table": func(n *testNode, _ context.CancelFunc) {
			n.w.table.ID = NewTableID("stock", 2, "")
			require.NoError(n.w, n.service.dropUnused())
		},
		"a failed disk":  func(n *testNode, _ context.CancelFunc) { n.store.SetDisk(nil) },
		"the node stops": func(n *testNode, _ context.CancelFunc) { close(n.done) },
		"a cancellation": func(_ *testNode, cancel context.CancelFunc) { cancel() },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newSerialWorld(t, 1).nodes[0]
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var page kv.EditFeedPage
			var err error
			var hasReturned atomic.Bool
			go func() {
				page, err = n.service.Edits(ctx, "", kv.EditFeedQuery{Wait: time.Minute})
				hasReturned.Store(true)
			}()
			synctest.Wait()
			numScans := n.numScans
			synctest.Sleep(59 * time.Second)
			synctest.Wait()
			require.False(t, hasReturned.Load(), name)
			require.Equal(t, numScans, n.numScans, name)

			wake(n, cancel)
			synctest.Wait()
			require.True(t, hasReturned.Load(), name)
			require.Equal(t, name == "an edit", len(page.Edits) == 1, name)
			require.Equal(t, name == "a new table", page.Gap, name)
			require.ErrorIs(t, err, map[string]error{"a failed disk": kv.ErrNotReady, "a cancellation": context.Canceled}[name], name)
		})
	}
}

func TestPageIsBoundedInBytes(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	for i, size := range []int{3 << 20, 1 << 20, 1 << 20, 1 << 20} {
		n.commit(w.edit(strconv.Itoa(i), strings.Repeat("a", size)))
	}
	for i, want := range []int{1, 2, 1} {
		ids, hasMore := c.page(n, kv.MaxHistoryLimit)
		require.Len(t, ids, want)
		require.Equal(t, i < 2, hasMore)
	}
}

func TestPageReadsNoMoreOfAHistoryOfTenTimesTheSize(t *testing.T) {
	w := newWorld(t, 2)
	var numRead [2]int
	for i, size := range []int{200, 2000} {
		n, c := w.nodes[i], consumer{}
		w.write("k", size/2, n)
		c.page(n, size/2)
		w.write("k", size/2, n)
		n.numRead = 0
		ids, _ := c.page(n, 50)
		require.Len(t, ids, 50)
		numRead[i] = n.numRead
	}
	require.Equal(t, numRead[0], numRead[1])
}

func TestFeedRefusesBadInputAndSaysWhy(t *testing.T) {
	w := newWorld(t, 1)
	n, c := w.nodes[0], consumer{}
	c.drain(n)
	bad := []string{"start", "Now", " ", "AQ", "%%%", c.cursor + "A", strings.Repeat("A", maxCursorBytes+4)}
	for i := 1; i < len(c.cursor)-1; i++ {
		other := "A"
		if c.cursor[i] == 'A' {
			other = "B"
		}
		bad = append(bad, c.cursor[:i], c.cursor[:i]+other+c.cursor[i+1:])
	}
	for _, cursor := range bad {
		_, err := n.service.Edits(t.Context(), "", kv.EditFeedQuery{After: cursor})
		require.ErrorIs(t, err, errBadFeedCursor, "%.100s", cursor)
	}
	for _, q := range []kv.EditFeedQuery{{Wait: -1}, {Wait: time.Hour}, {Limit: -1}, {Limit: 1001}} {
		_, err := n.service.Edits(t.Context(), "", q)
		require.ErrorIs(t, err, kv.ErrBadPattern)
	}
	w.table.Name = "orders"
	_, err := n.service.Edits(t.Context(), "", kv.EditFeedQuery{After: c.cursor})
	require.ErrorIs(t, err, kv.ErrBadToken)
	require.ErrorContains(t, err, "another table than orders")
}

// Consumers store cursors, so this one must never be changed.
func TestStoredCursorIsRead(t *testing.T) {
	w := newWorld(t, 2)
	written := w.write("k", 4, w.nodes...)
	c := consumer{cursor: "AaUBGy0GgAU405TCAkb0UWQnprQDAQQbAaMYXF-gAAAFohsZguOnuyQQVYIbAAZlFyjViQEAG2XNJQKPmPFYggAA3G8f0w"}
	require.Equal(t, written[2:], c.drain(w.nodes[0]))
	require.Zero(t, c.numGaps)
}

func TestConsumerThatSwitchesNodesGetsEachEditAtLeastOnce(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](30, 1000) {
		w := newSerialWorld(t, 3)
		w.rng = rand.New(rand.NewPCG(seed, 0))
		c, got := consumer{}, map[string]bool{}
		for step := range 150 {
			w.table.Now = w.table.Now.Add(time.Second)
			n := w.nodes[w.rng.IntN(len(w.nodes))]
			if w.rng.IntN(3) > 0 {
				w.disturb(n)
				continue
			}
			ids, hasMore := c.page(n, 1+w.rng.IntN(12))
			for _, id := range ids {
				got[id] = true
			}
			if !hasMore {
				lacking := slices.DeleteFunc(new(consumer).drain(n), func(id string) bool { return got[id] })
				require.Empty(t, lacking, "seed %d, step %d", seed, step)
			}
		}
		require.NotEmpty(t, got)
		require.Zero(t, c.numGaps, "seed %d", seed)
	}
}

// disturb makes a random event at a node. An edit reaches only some of the others.
func (w *world) disturb(n *testNode) {
	switch event := w.rng.IntN(40); {
	case event < 20:
		e := w.edit(strconv.Itoa(w.rng.IntN(5)), w.text(8))
		for _, m := range w.nodes {
			if m == n || w.rng.IntN(3) == 0 {
				m.commit(e)
			}
		}
	case event < 32:
		n.maintain(noBound)
	case event < 36:
		n.isDown = !n.isDown
	case event < 38:
		n.restart()
	case event < 39:
		n.loseDisk()
	case len(w.nodes) < 5:
		w.addNode()
	}
}

func TestEditThatAMemberHasEvictedBeforeItWasCopiedIsAGap(t *testing.T) {
	w := newWorld(t, 2)
	a, b, c := w.nodes[0], w.nodes[1], consumer{}
	w.write("k", 2, a, b)
	a.maintain(noBound)
	c.drain(a)
	b.store.keyBytes = 4000
	written := w.write("k", 50, b)
	a.maintain(noBound)
	require.Less(t, len(c.drain(a)), len(written))
	require.Equal(t, 1, c.numGaps)

	// It is reported once, and not to a later consumer. Evicting what has been copied causes none.
	a.restart()
	a.maintain(noBound)
	late := consumer{}
	late.drain(a)
	for i := range 20 {
		b.commit(w.edit("k", strconv.Itoa(i)))
		a.maintain(noBound)
		require.Len(t, c.drain(a), 1)
		require.Len(t, late.drain(a), 1)
	}
	require.Equal(t, [2]int{1, 0}, [2]int{c.numGaps, late.numGaps})
}
