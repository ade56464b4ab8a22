package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// A client read the member's write and overwrote it elsewhere. The others have since finalized the
// actor without that write, so no context mentions it any more.
func TestForgottenMemberShowsWhatIsLostForTheOthersUntilItIsBack(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	n := &node{w: w, isReady: true, isForgotten: true, known: map[storyID]ghost.Set{}}
	s := w.stories.Story(storyID{table: "carts"})
	lost, later := clock.Dot{Actor: w.actor(), Counter: 5}, clock.Dot{Actor: w.actor(), Counter: 1}
	s.Add(ghost.Event{Dot: lost, Value: "x"}).Lost = true
	s.Add(ghost.Event{Dot: later, Value: "y", Past: ghost.Set{}.With(0)})
	n.known[s.ID] = ghost.Set{}.With(0).With(1)
	versions := []replica.Version{{Dot: lost}, {Dot: later}}
	require.Equal(t, versions[1:], n.withoutRevived(s, versions))
	n.isForgotten, n.isReady = false, false
	require.Equal(t, versions, n.withoutRevived(s, versions), "it is back, and has made again what only it had")
}

func TestLaggingNodeNeedNotKnowWritesOfRetiredActors(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	n, s := &node{w: w}, w.stories.Story(storyID{table: "carts"})
	first := ghost.Set{}.With(0)
	dropped := purged{s, s.Add(ghost.Event{Value: "x"})}
	s.Add(ghost.Event{Deleted: true, Past: first, Over: true})
	s.Add(ghost.Event{Value: "y", Past: first.With(1)})
	require.False(t, dropped.isReplaced(n.learnable(s, first.With(1))))
	require.True(t, dropped.isReplaced(n.learnable(s, first.With(1).With(2))), "what stands it must have")
}

func TestLostDeleteThatCouldNotBeReissuedMayTakeEffect(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	s, known := w.stories.Story(storyID{table: "carts"}), ghost.Set{}.With(0)
	put := s.Add(ghost.Event{Dot: clock.Dot{Actor: w.actor(), Counter: 1}, Value: "x"})
	lost := s.Add(ghost.Event{Deleted: true, Past: known, Lost: true})
	shows := func(versions ...replica.Version) error { return s.Check(s.WithNameless(known, versions), versions) }
	require.Error(t, shows(), "it has died with its author, or was made again")
	lost.Nameless = true
	require.NoError(t, shows())
	require.NoError(t, shows(replica.Version{Dot: put.Dot, Value: []byte("x")}), "not yet")
	lost.Deleted = false
	require.Error(t, shows(), "a value is always made again")
}

// A node lacks a write because it knows that the actor is retired, and knows nothing of the other
// versions that the delete removed.
func TestLostDeleteHasNotReachedANodeThatLacksItsPredecessors(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	s, known := w.stories.Story(storyID{table: "carts"}), ghost.Set{}.With(0)
	s.Add(ghost.Event{Value: "x", Over: true})
	s.Add(ghost.Event{Value: "y", Past: known})
	s.Add(ghost.Event{Deleted: true, Past: known.With(1), Lost: true, Nameless: true})
	require.Equal(t, known, s.WithNameless(known, nil))
}

func TestPanicIsAViolationThatNamesItsSeed(t *testing.T) {
	h := newHistory(Options{Seed: 7})
	h.after(0, func() { panic("broken") })
	require.ErrorContains(t, h.play(), "seed 7 after 0s: panic: broken")
}
