package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// b moves the table first. a follows with a write that replaces one of b's copies, and with one that
// is concurrent with another. Only the oracle looks at the keys, so that the mutants named "moved
// table" show what moveStory lets it catch.
func TestOracleFollowsWritesThatMoveAtDifferentTimes(t *testing.T) {
	w, a, b := newSplitWithADrop(t)
	mustPut(t, b, "k3", "replaced")
	mustPut(t, b, "k5", "first")
	w.regroup("a", "b", "c")
	mustPut(t, a, "k3", "replacing")
	mustPut(t, a, "k5", "concurrent at a")
	mustPut(t, b, "k5", "concurrent at b")
	w.regroup("a", "bc")
	require.Equal(t, 1, w.counts[CountMoved])
	w.quiesce()
	require.NoError(t, w.err)
	require.Equal(t, 2, w.counts[CountMoved])
}

// b moves a write. On the other side of a long split, a replaces it, forgets b and retires the write's
// actor. When a moves too, its clock no longer has that actor.
func TestReplacedWriteOfARetiredActorDoesNotReturnAfterAMove(t *testing.T) {
	w, a, _ := newSplitWithADrop(t, "d")
	mustPut(t, a, "k3", "replaced")
	w.regroup("ad", "bc")
	a.restartGracefully()
	w.run(time.Minute)
	mustPut(t, a, "k3", "replacing")
	w.quiesce()
	require.NoError(t, w.err)
	e, _, err := a.read("carts", "k3")
	require.NoError(t, err)
	require.Len(t, e.Siblings, 1)
}

// b moves the table before the oracle has found out that a write is lost. a moves it afterwards.
func TestCopyOfALostWriteIsLostUnlessANodeHasMovedIt(t *testing.T) {
	for _, bHasIt := range []bool{false, true} {
		w, a, b := newSplitWithADrop(t)
		m := engine.Moved{Table: "carts", From: 1, To: 2}
		from, to := a.story(m.Table, m.From, "k3"), a.story(m.Table, m.To, "k3")
		original := from.Add(ghost.Event{Dot: clock.Dot{Actor: w.actor(), Counter: 1}, Deleted: true})
		if bHasIt {
			b.known[from.ID] = ghost.Set{}.With(original.Index)
		}
		b.moveStory(m, from, to)
		original.Lost = true
		a.moveStory(m, from, to)
		require.Len(t, to.Events, 1)
		require.Equal(t, !bHasIt, to.Events[0].Lost)
	}
}

// newSplitWithADrop starts a, b, c and further nodes. c is cut off, and has created and dropped the
// table carts. The others have their own table of that name, which will survive the drop.
func newSplitWithADrop(t *testing.T, further ...string) (w *world, a, b *node) {
	t.Helper()
	w = newWorld(Options{Seed: 1})
	w.profile = faultProfile{
		oneSecret: true, latency: time.Millisecond, jitter: time.Microsecond, calls: time.Hour,
		cuts: time.Hour, closeAfter: 2 * time.Second, forgetAfter: 20 * time.Second,
	}
	for _, name := range append([]string{"a", "b", "c"}, further...) {
		w.node(name)
	}
	for _, n := range w.nodes {
		n.boot(nil)
	}
	w.run(5 * time.Second)
	w.regroup("abd", "c")
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	for _, n := range []*node{a, c} {
		require.NoError(t, n.create("carts", kv.TableOptions{Ack: kv.AckLocal}))
	}
	w.run(time.Second)
	require.NoError(t, c.drop("carts"))
	return w, a, b
}

// regroup splits the network into sides, each given by the letters of its nodes, and lets time pass.
func (w *world) regroup(sides ...string) {
	sideOf := map[string]int{}
	for i, side := range sides {
		for _, name := range side {
			sideOf[string(name)] = i
		}
	}
	w.net.heal()
	w.net.split(sideOf)
	w.run(3 * time.Second)
}

func mustPut(t *testing.T, n *node, key, value string) {
	t.Helper()
	require.NoError(t, n.write(write{table: "carts", keys: []string{key}, value: value}))
	n.w.run(100 * time.Millisecond)
}
