package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// No other node ever had the second write, and its own node never reported having it.
func TestWriteThatAMemberLostWithItsMemoryIsNotWhatOthersRepairFromIt(t *testing.T) {
	id := storyID{table: "carts"}
	one, both := ghost.Set{}.With(0), ghost.Set{}.With(0).With(1)
	member := &node{name: "n0", disk: &disk{}, known: map[storyID]ghost.Set{id: one}}
	n := &node{present: map[holder]map[storyID]ghost.Set{{name: "n0"}: {id: both}}}
	require.Equal(t, []int{0, 1}, n.presentAt(member)[id].Events(), "it is up since then")
	member.bootedAt = n.bootedAt.Add(time.Second)
	require.Equal(t, []int{0}, n.presentAt(member)[id].Events())
}

// The first node is cut off, and the others mistake the twin for it. A node repaired from the twin
// has the twin's data.
func TestSecondNodeOfANameIsNotTakenForTheFirst(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	first := &node{w: w, name: "n0", actor: w.actor(), driver: &engine.Driver{}}
	require.Same(t, first, first.among(nil))
	first.twin = &node{w: w, name: "n0'", actor: w.actor(), driver: &engine.Driver{}}
	require.Same(t, first, first.among([]engine.Member{{Incarnation: first.actor, Connected: true}, {Incarnation: first.twin.actor}}))
	require.Same(t, first.twin, first.among([]engine.Member{{Incarnation: first.twin.actor, Connected: true}}))
}

func TestRepairedNodeMayLackInvisibleContextOnlyWrites(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	n, s := &node{w: w, known: map[storyID]ghost.Set{}}, w.stories.Story(storyID{table: "carts"})
	put := ghost.Set{}.With(0)
	both := put.With(1)
	s.Add(ghost.Event{Value: "x"})
	s.Add(ghost.Event{Deleted: true, Past: put})
	require.True(t, n.hasCaughtUp(s, both, both))
	require.False(t, n.hasCaughtUp(s, both, put), "the member had got the delete")
	n.known[s.ID] = put
	require.False(t, n.hasCaughtUp(s, both, both), "it shows what the member knew to be deleted")
}

func TestSecondNodeOfANameThatHadAWriteIsNoNodeOfTheCluster(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	first := w.node("n0")
	require.False(t, w.remembers([]holder{{name: first.name + twinMark}}))
	require.True(t, w.remembers([]holder{{name: first.name + twinMark}, {name: first.name}}))
	require.Len(t, w.staying(), 1)
}
