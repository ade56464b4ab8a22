package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// finalizeAfter is the CloseAfter of these tests. After twice that time, a dead actor is left out of contexts.
const finalizeAfter = 3 * time.Second

// openFinalizing returns nodes with the table carts, which soon finalize dead actors.
func openFinalizing(t *testing.T, o kv.TableOptions, names ...string) *enginetest.Cluster {
	t.Helper()
	testsize.SkipUnderRace(t)
	c := enginetest.NewCluster(t, 1)
	for _, name := range names {
		c.Start(name, func(cfg *engine.Config) { cfg.CloseAfter = finalizeAfter })
		require.NoError(t, c.Node(name).AwaitReady(t.Context()))
	}
	_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
	require.NoError(t, err)
	return c
}

// neighbors returns other keys in the partition of the key k.
func neighbors(n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := strconv.Itoa(i); xxh3.HashString(key)%engine.Partitions == xxh3.HashString("k")%engine.Partitions {
			keys = append(keys, key)
		}
	}
	return keys
}

// putAndRestart makes one incarnation of a node for each key, which writes it.
func putAndRestart(t *testing.T, c *enginetest.Cluster, name, value string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		put(t, c.Node(name), "carts", key, value)
		require.NoError(t, c.Restart(name).AwaitReady(t.Context()))
	}
}

func siblingValues(t *testing.T, n *enginetest.Node) (values []string) {
	t.Helper()
	for _, v := range get(t, n, "k").Siblings {
		values = append(values, string(v.Value))
	}
	return values
}

// sizes has the characters of the contexts that a reader, a watcher and a writer get, and the bytes that
// the writer's node sends.
type sizes struct{ read, watched, written, sent int }

func measure(t *testing.T, n *enginetest.Node) (s sizes) {
	t.Helper()
	s.read = len(get(t, n, "k").Context)
	changes := n.Watch(t.Context(), "carts", kv.Pattern{Key: "k"})
	synctest.Wait()
	before := n.SentBytes()
	s.written = len(edit(t, n, get(t, n, "k"), 1).Contexts[0])
	synctest.Wait()
	s.sent = int(n.SentBytes() - before)
	for change, err := range changes {
		require.NoError(t, err)
		s.watched = len(change.Entry.Context)
		break
	}
	return s
}

func TestContextsAndFramesDoNotGrowWithStartsWhoseValuesRemain(t *testing.T) {
	testsize.SkipUnlessFull(t)
	few := testsize.Pick(12, 100)
	for name, tt := range map[string]struct {
		options kv.TableOptions
		starts  int
	}{
		"siblings":  {kv.TableOptions{}, testsize.Pick(290, 1000)}, // more than one round finalizes
		"three-way": {kv.TableOptions{}, few},
		"local":     {kv.TableOptions{Local: true}, few},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openFinalizing(t, tt.options, "a", "b")
				prepare := func() { put(t, c.Node("b"), "carts", "k", "0") }
				if name == "three-way" {
					activateAs(t, c.Node("a"), "sum", "sum")
					prepare = func() { fork(t, c.Node("b"), "k", "1", "2") }
				}
				prepare()
				fresh := measure(t, c.Node("b"))
				putAndRestart(t, c, "b", "v", neighbors(tt.starts)...)
				prepare()
				listed := len(get(t, c.Node("b"), "k").Context)
				require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
				c.Pass(3 * finalizeAfter)
				require.Greater(t, engine.NumActors(c.Node("b").Engine, "carts", "k"), tt.starts)
				old := measure(t, c.Node("b"))
				t.Logf("new cluster %+v; after %d starts %+v, and %d characters before the last were finalized", fresh, tt.starts, old, listed)
				require.LessOrEqual(t, old.read, fresh.read+80)
				require.LessOrEqual(t, old.watched, fresh.watched+80)
				require.LessOrEqual(t, old.written, fresh.written+80)
				require.LessOrEqual(t, old.sent, fresh.sent+80)
				if !tt.options.Local {
					everywhere(t, c, "k", c.Node("b").Value(t.Context(), "carts", "k"))
				}
			})
		})
	}
}

// The writer's node has only a value that the client's has replaced, and whose actor is finalized.
func TestAbbreviatedContextReplacesAnOlderValueOfAFinalizedActor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFinalizing(t, kv.TableOptions{}, "a", "b")
		putAndRestart(t, c, "b", "0", append(neighbors(3), "k")...)
		c.Pass(2 * finalizeAfter)
		isolate(c)
		put(t, c.Node("a"), "carts", "k", "1")
		edit(t, c.Node("b"), get(t, c.Node("a"), "k"), 1)
		require.Equal(t, []string{"2"}, siblingValues(t, c.Node("b")))
	})
}

func TestAbbreviatedContextOutlivesLaterFinalizationsAndRetirements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, keys := openFinalizing(t, kv.TableOptions{}, "a", "b"), neighbors(3)
		putAndRestart(t, c, "b", "0", append(keys, "k")...)
		c.Pass(2 * finalizeAfter)
		read := get(t, c.Node("a"), "k")
		putAndRestart(t, c, "b", "unseen", "k")
		put(t, c.Node("a"), "carts", keys[0], "replaced")
		retired := c.Count(engine.EventRetired)
		c.Pass(3 * finalizeAfter)
		require.Greater(t, c.Count(engine.EventRetired), retired)
		require.False(t, engine.IsPartial(c.Node("b").Engine, "carts", "k", read.Context))
		edit(t, c.Node("b"), read, 1)
		require.Equal(t, []string{"unseen", "1"}, siblingValues(t, c.Node("a")))
	})
}

// readAtForgottenSide splits a from b. Then b makes a change and restarts, and finalizes that actor a little
// before a finalizes its own. It returns a read at a, which b cannot expand.
func readAtForgottenSide(t *testing.T, c *enginetest.Cluster, change func()) kv.Entry {
	t.Helper()
	isolate(c)
	require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
	require.NoError(t, c.Node("b").Forget(t.Context(), "a"))
	change()
	require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
	c.Pass(2 * finalizeAfter)
	putAndRestart(t, c, "a", "v", neighbors(2)...)
	c.Pass(2 * finalizeAfter)
	read := get(t, c.Node("a"), "k")
	require.True(t, engine.IsPartial(c.Node("b").Engine, "carts", "k", read.Context))
	return read
}

func TestContextFromAForgottenSideReplacesOnlyWhatWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFinalizing(t, kv.TableOptions{}, "a", "b")
		before := token(t, c.Node("a"), "carts", "k")
		putAndRestart(t, c, "b", "0", "k")
		read := readAtForgottenSide(t, c, func() { put(t, c.Node("b"), "carts", "k", "unseen", kv.WithContext(before)) })
		_, err := c.Node("b").Put(t.Context(), "carts", []kv.KV{{Key: "k"}}, kv.IfUnchanged(read.Context))
		require.ErrorIs(t, err, kv.ErrConflict)
		edit(t, c.Node("b"), read, 1)
		require.Equal(t, []string{"unseen", "1"}, siblingValues(t, c.Node("b")))
	})
}

func TestConditionFromAForgottenSideHoldsIfTheKeyIsUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFinalizing(t, kv.TableOptions{}, "a", "b")
		putAndRestart(t, c, "b", "0", "k")
		read := readAtForgottenSide(t, c, func() {})
		put(t, c.Node("b"), "carts", "k", "1", kv.IfUnchanged(read.Context))
		require.Equal(t, []string{"1"}, siblingValues(t, c.Node("b")))
	})
}

func TestEditOfSiblingsFromAForgottenSideCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFinalizing(t, kv.TableOptions{}, "a", "b")
		activateAs(t, c.Node("a"), "sum", "sum")
		put(t, c.Node("b"), "carts", "k", "10")
		first := get(t, c.Node("b"), "k")
		edit(t, c.Node("b"), first, 1)
		edit(t, c.Node("b"), first, 2)
		require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
		read := readAtForgottenSide(t, c, func() { add(t, c.Node("b"), 100) })
		require.Equal(t, "13", string(read.Value))
		edit(t, c.Node("b"), read, 1000)
		require.Equal(t, kv.Resolved, get(t, c.Node("b"), "k").State)
		require.Equal(t, "1113", string(get(t, c.Node("b"), "k").Value))
	})
}
