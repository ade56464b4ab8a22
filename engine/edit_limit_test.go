package engine_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// openBounded returns two nodes with the three-way table carts, whose keys are 10 and have no history.
func openBounded(t *testing.T, historyBytes int64, keys ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range []string{"a", "b"} {
		require.NoError(t, c.Start(name, func(cfg *engine.Config) { cfg.HistoryBytes = historyBytes }).AwaitReady(t.Context()))
	}
	create(t, c.Node("a"), "carts", "sum")
	for _, key := range keys {
		put(t, c.Node("a"), "carts", key, "10")
	}
	requireNoHistory(t, c)
	return c
}

// padding makes a number long.
type padding func(number string) []byte

// edited pads with zeros, so that patches are tiny.
func edited(size int) padding {
	return func(number string) []byte {
		return append(bytes.Repeat([]byte("0"), max(size-len(number), 0)), number...)
	}
}

// replaced pads with new random bytes each time, so that there are no patches.
func replaced(size int) padding {
	random := rand.NewChaCha8([32]byte{})
	return func(number string) []byte {
		value := make([]byte, size)
		_, _ = random.Read(value)
		copy(value, number+" ")
		return value
	}
}

// editPadded adds 1 to what was read, and returns the context of the write.
func editPadded(t *testing.T, at *enginetest.Node, read kv.Entry, pad padding) (kv.Entry, error) {
	t.Helper()
	read.Value, _, _ = bytes.Cut(bytes.TrimLeft(read.Value, "0"), []byte(" "))
	value := pad(plus(read, 1))
	w, err := at.Put(t.Context(), "carts", []kv.KV{{Key: read.Key, Value: value}}, kv.WithContext(read.Context))
	if err != nil {
		return read, err
	}
	return kv.Entry{Key: read.Key, Value: value, Context: w.Contexts[0]}, nil
}

// addPadded adds 1 to a key several times.
func addPadded(t *testing.T, at *enginetest.Node, key string, times int, pad padding) {
	t.Helper()
	for range times {
		_, err := editPadded(t, at, get(t, at, key), pad)
		require.NoError(t, err)
	}
}

// forkPadded pads a key, and then gives it two siblings that each add 1.
func forkPadded(t *testing.T, at *enginetest.Node, key string, pad padding) {
	t.Helper()
	put(t, at, "carts", key, string(pad(string(get(t, at, key).Value))))
	read := get(t, at, key)
	for range 2 {
		_, err := editPadded(t, at, read, pad)
		require.NoError(t, err)
	}
}

func TestDefaultHistoryBoundGrowsWithThreeWayTablesOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openBounded(t, 0, "k").Node("a")
		create(t, a, "other", "")
		put(t, a, "other", "k", "value")
		require.Equal(t, 256<<20+4*info(t, a, "carts").Bytes, a.Stats().HistoryLimit)
	})
}

func TestSmallValuesAreNotDiscardedForTheNodesBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openBounded(t, 1<<10, "k")
		c.Net().Cut([]string{"a"}, []string{"b"})
		for range 5 {
			add(t, c.Node("a"), 1)
			add(t, c.Node("b"), 100)
			c.Pass(time.Second)
		}
		require.Greater(t, c.Node("a").Stats().HistoryBytes, int64(1<<10))
		heal(c)
		everywhere(t, c, "k", "515")
	})
}

func TestHistoryBeyondItsBoundIsSettledLargestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openBounded(t, 1<<20, "small", "large", "last")
		a := c.Node("a")
		forkPadded(t, a, "small", replaced(100<<10))
		forkPadded(t, a, "large", replaced(800<<10))
		c.Pass(10 * time.Second)
		require.Len(t, get(t, a, "large").Siblings, 2, "nothing is settled within the bound")
		status, err := a.Status(t.Context())
		require.NoError(t, err)
		require.InDelta(t, 900<<10, status.HistoryBytes, 10<<10)
		require.Equal(t, int64(1<<20), status.HistoryLimit)

		forkPadded(t, a, "last", replaced(200<<10))
		c.Pass(10 * time.Second)
		for key, siblings := range map[string]int{"small": 2, "large": 1, "last": 2} {
			everywhere(t, c, key, "12")
			require.Len(t, get(t, c.Node("b"), key).Siblings, siblings, key)
		}
		require.Less(t, a.Stats().HistoryBytes, int64(320<<10))
		require.Zero(t, c.Count(engine.EventAlarm))
	})
}

func TestHistoryBeyondItsBoundLosesValuesInASplit(t *testing.T) {
	for bound, want := range map[int64]kv.State{1 << 20: kv.Resolved, 50 << 10: kv.Failed} {
		synctest.Test(t, func(t *testing.T) {
			c := openBounded(t, bound, "small", "large")
			isolate(c)
			for _, name := range c.Names() {
				addPadded(t, c.Node(name), "small", 3, edited(100))
				addPadded(t, c.Node(name), "large", 2, replaced(100<<10))
			}
			c.Pass(10 * time.Second)
			for _, name := range c.Names() {
				require.LessOrEqual(t, c.Node(name).Stats().HistoryBytes, bound)
				require.Equal(t, want == kv.Failed, len(eventsOf(c, name, engine.EventAlarm)) == 1)
			}
			heal(c)
			c.Pass(10 * time.Second)
			large := get(t, c.Node("a"), "large")
			require.Equal(t, want, large.State, large.Reason)
			require.Len(t, large.Siblings, 2)
			everywhere(t, c, "small", "16")
		})
	}
}

func TestWritersOfABusyKeyWaitForCollectionAndLoseNoEdit(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	for writes, waits := range map[int]bool{12: false, 50: true} {
		synctest.Test(t, func(t *testing.T) {
			c := openBounded(t, 0, "k")
			a, original := c.Node("a"), get(t, c.Node("b"), "k")
			forkPadded(t, a, "k", edited(0))
			c.Pass(5 * time.Second) // writers wait only once the members have reported their clocks
			began, pad := time.Now(), replaced(1<<20)
			for range writes {
				addPadded(t, a, "k", 1, pad)
				require.Less(t, a.Stats().HistoryBytes, int64(merge.DefaultKeyBytes-2<<20), "no value is dropped")
			}
			require.Equal(t, waits, time.Since(began) >= 50*time.Millisecond, time.Since(began))
			edit(t, c.Node("b"), original, 100)
			everywhere(t, c, "k", strconv.Itoa(112+writes))
		})
	}
}

func TestLargeValuesMergeAfterASplit(t *testing.T) {
	testsize.SkipUnderRace(t)
	cases := []struct{ size, writes int }{{1 << 20, 10}, {1 << 20, 40}, {8 << 20, 10}}
	for _, tc := range testsize.Pick(cases[:1], cases) {
		for _, pause := range testsize.Pick([]time.Duration{0}, []time.Duration{0, time.Second}) {
			t.Run(fmt.Sprint(tc, pause), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, pad := openBounded(t, 0, "k"), replaced(tc.size)
					addPadded(t, c.Node("a"), "k", 1, pad)
					requireNoHistory(t, c)
					isolate(c)
					for range tc.writes {
						addPadded(t, c.Node("a"), "k", 1, pad)
						addPadded(t, c.Node("b"), "k", 1, pad)
						require.LessOrEqual(t, c.Node("a").Stats().HistoryBytes, int64(min(128*tc.size, 192<<20)+tc.size))
						c.Pass(pause)
					}
					heal(c)
					for _, name := range c.Names() {
						e := get(t, c.Node(name), "k")
						require.Equal(t, kv.Resolved, e.State, e.Reason)
						require.Equal(t, strconv.Itoa(11+2*tc.writes), string(e.Value))
					}
					require.Empty(t, errorsOf(c, "a", "b"))
				})
			})
		}
	}
}

// openWithoutRuns is openBounded for nodes that are cut off without noticing, and so keep every edit.
func openWithoutRuns(t *testing.T) *enginetest.Cluster {
	t.Helper()
	c := openWithoutSuspicion(t, "a", "b")
	_, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Ack: kv.AckLocal})
	require.NoError(t, err)
	activateAs(t, c.Node("a"), "sum", "sum")
	put(t, c.Node("a"), "carts", "k", "10")
	requireNoHistory(t, c)
	isolate(c)
	return c
}

func TestMergeFailsBeyondTheBoundsOfOneKey(t *testing.T) {
	testsize.SkipUnderRace(t)
	cases := []struct {
		writes int
		pad    padding
		reason string
	}{
		{merge.MaxCalls, edited(0), ""},
		{merge.MaxCalls + 1, edited(0), "history too long"},
		{320, edited(128 << 10), ""},
		{120, replaced(128 << 10), ""},
		{320, replaced(128 << 10), "history incomplete"},
		{55, replaced(1 << 20), ""}, // a larger value has more room, and its history takes two frames
		{140, replaced(512 << 10), "history incomplete"},
		{2000, edited(128 << 10), ""},
		{540, edited(1 << 20), "history incomplete"},
	}
	for _, tc := range testsize.Pick(cases[:3], cases) {
		t.Run(fmt.Sprint(tc.writes, tc.reason), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWithoutRuns(t)
				for _, name := range c.Names() {
					addPadded(t, c.Node(name), "k", tc.writes, tc.pad)
					c.Pass(time.Second)
				}
				heal(c)
				c.Pass(10 * time.Second)
				for _, name := range c.Names() {
					e := get(t, c.Node(name), "k")
					if require.Contains(t, e.Reason, tc.reason); tc.reason == "" {
						require.Equal(t, strconv.Itoa(10+2*tc.writes), string(e.Value[:min(len(e.Value), 10)]), e.Reason)
					} else {
						require.Len(t, e.Siblings, 2)
					}
				}
			})
		})
	}
}

func TestWriteIsRefusedOnceRecordsWithoutValuesFillTheHistory(t *testing.T) {
	testsize.SkipUnlessFull(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutRuns(t)
		a, writes := c.Node("a"), 0
		add(t, c.Node("b"), 1)
		saved, err := editPadded(t, a, get(t, a, "k"), edited(0))
		for ; err == nil; writes++ {
			saved, err = editPadded(t, a, saved, edited(0))
		}
		require.ErrorIs(t, err, merge.ErrFull)
		require.ErrorIs(t, err, kv.ErrOverloaded)
		require.Greater(t, writes, 80_000)
		heal(c)
		add(t, a, 1) // it ends the conflict, which lets the history be collected
		requireNoHistory(t, c)
		everywhere(t, c, "k", strconv.Itoa(12+writes))
	})
}
