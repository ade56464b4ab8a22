package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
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

// The last write replaces the first only by way of a nameless delete.
func TestNamelessWriteCountsAsAReplacementOnlyWhereItsSuccessorIsKnown(t *testing.T) {
	s := newWorld(Options{Seed: 1}).stories.Story(storyID{table: "carts"})
	dropped := purged{s, s.Add(ghost.Event{Value: "x", Lost: true})}
	between := s.Add(ghost.Event{Deleted: true, Past: ghost.Set{}.With(0), Lost: true, Nameless: true})
	successor := s.Add(ghost.Event{Value: "y", Past: ghost.Set{}.With(between.Index)})
	unrelated := s.Add(ghost.Event{Value: "z"})
	isReplacedAt := func(known *ghost.Event) bool {
		return dropped.isReplaced(withReplacedNameless(s, ghost.Set{}.With(known.Index)))
	}
	require.True(t, isReplacedAt(successor))
	require.False(t, isReplacedAt(unrelated))
	between.Nameless = false
	require.False(t, isReplacedAt(successor), "the node could have learned it")
}

func TestNodeThatHasDroppedALostDeleteMustStillKnowAnyOtherReplacement(t *testing.T) {
	for name, run := range map[string]struct {
		donor                ghost.Set
		dropsDelete, isFault bool
	}{
		"the donor has only the delete that the node has dropped": {donor: ghost.Set{}.With(1), dropsDelete: true},
		"the node has never had that delete":                      {donor: ghost.Set{}.With(1), isFault: true},
		"the donor also has a put":                                {donor: ghost.Set{}.With(1).With(2), dropsDelete: true, isFault: true},
	} {
		w := newWorld(Options{Seed: 1})
		n, s, first := w.node("n0"), w.stories.Story(storyID{table: "carts"}), ghost.Set{}.With(0)
		n.boot(nil)
		n.purged = []purged{{s, s.Add(ghost.Event{Value: "x", Lost: true})}}
		if removal := s.Add(ghost.Event{Deleted: true, Past: first, Lost: true}); run.dropsDelete {
			n.purged = append(n.purged, purged{s, removal})
		}
		s.Add(ghost.Event{Value: "y", Past: first})
		n.checkPurged(map[storyID]ghost.Set{s.ID: run.donor})
		require.Equal(t, run.isFault, w.err != nil, "%s: %v", name, w.err)
	}
}

func TestNodeNeedNotKnowALostPutThatItHasDeleted(t *testing.T) {
	for _, hasDeleted := range []bool{true, false} {
		w := newWorld(Options{Seed: 1})
		n, s, first := w.node("n0"), w.stories.Story(storyID{table: "carts"}), ghost.Set{}.With(0)
		n.boot(nil)
		n.purged = []purged{{s, s.Add(ghost.Event{Value: "x", Lost: true})}, {s, s.Add(ghost.Event{Value: "y", Past: first, Lost: true})}}
		if hasDeleted {
			n.purged = append(n.purged, purged{s, s.Add(ghost.Event{Deleted: true, Past: first.With(1), Lost: true})})
		}
		n.checkPurged(map[storyID]ghost.Set{s.ID: first.With(1)})
		require.Equal(t, hasDeleted, w.err == nil, "%v", w.err)
	}
}

// A member is forgotten while it is down. The others overwrite a value that it has, and retire the value's actor.
func TestReturningMemberDropsAValueOnlyForItsReplacement(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	w.profile = faultProfile{oneSecret: true, latency: time.Millisecond, jitter: time.Microsecond, calls: time.Hour, closeAfter: time.Second}
	author, other, absent := w.node("n0"), w.node("n1"), w.node("n2")
	settle := func(err error) {
		t.Helper()
		require.NoError(t, err)
		w.run(5 * time.Second)
		require.NoError(t, w.err)
	}
	for _, n := range w.nodes {
		n.boot(nil)
	}
	settle(nil)
	settle(author.create("carts", kv.TableOptions{}))
	settle(author.write(write{table: "carts", keys: []string{"other"}, value: "old"}))
	carried := absent.closeGracefully()
	absent.takeDown()
	settle(nil)
	other.forget(absent)
	e, s, err := other.read("carts", "other")
	require.NoError(t, err)
	seen := token{story: s, text: e.Context, seen: other.known[s.ID]}
	settle(other.write(write{table: "carts", keys: []string{"other"}, value: "new", token: &seen}))
	author.restartGracefully()
	w.run(time.Minute)
	other.check(tableKey{"carts", "other"})
	require.True(t, s.Events[0].Over, "the actor is not retired")
	absent.boot(carried)
	settle(nil)
	require.Equal(t, "new", string(absent.get(tableKey{"carts", "other"}).Value))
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

func TestRestartIsKnownAsLongAsSomebodyRemembersIt(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	w.profile = faultProfile{}
	n, other := w.node("n0"), w.node("n1")
	alone := trapRestart{node: "n0", island: []holder{{name: "n0"}}}
	both := trapRestart{node: "n0", island: []holder{{name: "n0"}, {name: "n1"}}}
	require.True(t, w.ledger.knewOf(n, alone))
	n.memory++
	require.False(t, w.ledger.knewOf(n, alone))
	require.True(t, w.ledger.knewOf(n, both))
	w.profile.slows = time.Second
	require.False(t, w.ledger.knewOf(n, both), "a slow node loses frames")
	w.profile.slows = 0
	other.memory++
	require.False(t, w.ledger.knewOf(n, both))
}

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
	require.Same(t, first, first.among([]kv.Member{{Incarnation: first.actor, Connected: true}, {Incarnation: first.twin.actor}}))
	require.Same(t, first.twin, first.among([]kv.Member{{Incarnation: first.twin.actor, Connected: true}}))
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
	require.False(t, w.remembers([]holder{{name: first.name + twinSuffix}}))
	require.True(t, w.remembers([]holder{{name: first.name + twinSuffix}, {name: first.name}}))
	require.Len(t, w.staying(), 1)
}

// A node with a disk answers some time after it knows who has a write. A member that was down in
// between need not have it, even if it returns within the same step.
func TestMemberThatWasAwayForAMomentNeedNotHaveAWrite(t *testing.T) {
	left, stayed := clock.ActorFrom([clock.ActorSize]byte{1}), clock.ActorFrom([clock.ActorSize]byte{2})
	write := &pendingWrite{awaited: []clock.Actor{left, stayed}}
	n := &node{disk: &disk{}, unanswered: []*pendingWrite{write}}
	n.noteDown(engine.Event{Kind: engine.EventMemberDown, Attrs: []slog.Attr{slog.String("incarnation", left.Short())}})
	require.Equal(t, []clock.Actor{left}, write.wentDown)
}

// TestOracleDetectsInjectedBugs breaks one rule at a time. Some history must soon detect it.
func TestOracleDetectsInjectedBugs(t *testing.T) {
	rules := map[string]struct {
		bug  bug
		says string
	}{
		"an actor is never used again":              {bug{reuseActor: true}, "mutations of this actor that were never made"},
		"a restart in place keeps the memory":       {bug{forget: true}, "forgot|went back|lacks writes"},
		"a handler decides by what it is told only": {bug{biased: true}, "sees of"},
	}
	for rule, r := range rules {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			require.Regexp(t, r.says, firstViolation(r.bug))
		})
	}
}

func firstViolation(w bug) error {
	for seed := range uint64(100) {
		h := newHistory(Options{Seed: seed})
		h.bug, h.profile.crashes = w, 4*time.Second
		if err := h.play(); err != nil {
			return err
		}
	}
	return nil
}

func TestViolationNamesTheHistoryThatShowsIt(t *testing.T) {
	v, ok := errors.AsType[*Violation](firstViolation(bug{biased: true}))
	require.True(t, ok)
	require.Positive(t, v.At)
	require.Contains(t, v.Error(), fmt.Sprintf("seed %d after ", v.Options.Seed))
	h := newHistory(v.Options)
	h.bug, h.profile.crashes = bug{biased: true}, 4*time.Second
	require.Equal(t, v, h.play())
}
