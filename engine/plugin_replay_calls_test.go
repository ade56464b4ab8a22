package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func replayAt(t *testing.T, n *enginetest.Node, id, module string) kv.Replayed {
	t.Helper()
	_, err := n.InstallPlugin(t.Context(), "candidate", []byte(module), kv.Limits{})
	require.NoError(t, err)
	all, err := n.Replay(t.Context(), kv.ReplayQuery{ID: id, Plugin: "candidate"})
	require.NoError(t, err)
	require.Len(t, all, 1)
	return all[0]
}

func TestReplayOfAThreeWayConflictChainsItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openSums(t, kv.TableOptions{}).Node("a")
		twoRounds(t, a)
		id := get(t, a, "k").Conflict
		whileOpen := replayAt(t, a, id, "base")
		require.True(t, whileOpen.Changed)
		require.Equal(t, "12>10>11,13,14", string(whileOpen.After.Value))
		require.False(t, replayAt(t, a, id, "sum 2").Changed)

		add(t, a, 1)
		require.Equal(t, whileOpen.After, replayAt(t, a, id, "base 2").After, "the recorded calls give what the records did")
		require.False(t, replayAt(t, a, id, "sum 3").Changed)
		require.Equal(t, kv.Quarantined, replayAt(t, a, id, "trap").After.State)
	})
}

func TestReplayCountsEqualSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openSums(t, kv.TableOptions{}).Node("a")
		fork(t, a, "k", "11", "11")
		id := get(t, a, "k").Conflict
		add(t, a, 1)
		require.Equal(t, "12", string(replayAt(t, a, id, "sum 2").After.Value))
	})
}

func TestReplayOfAMergeThatStoppedShowsNoPartialResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openSums(t, kv.TableOptions{}).Node("a")
		fork(t, a, "k", "x", "y", "z")
		id := get(t, a, "k").Conflict
		require.Equal(t, "x,y,z", string(replayAt(t, a, id, "union").After.Value))

		put(t, a, "carts", "k", "1")
		again := replayAt(t, a, id, "union 2")
		require.True(t, again.Changed)
		require.Nil(t, again.After.Value)
		require.Contains(t, again.After.Reason, "stopped at call 1")
	})
}

func TestReplaySkipsAnEndedThreeWayConflictThatTheNodeHasNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		fork(t, c.Node("a"), "k", "11", "12")
		id := get(t, c.Node("a"), "k").Conflict
		add(t, c.Node("a"), 1)
		skipped := 0
		for _, name := range c.Names() {
			entry, err := c.Node(name).Conflict(t.Context(), id)
			require.NoError(t, err)
			all, err := c.Node(name).Replay(t.Context(), kv.ReplayQuery{ID: id})
			require.NoError(t, err)
			require.Len(t, all, entry.NumCalls, name)
			skipped += 1 - len(all)
		}
		require.Positive(t, skipped)
	})
}

func TestShadowOfAThreeWayTableRunsThePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		twoRounds(t, a)
		shadow(t, a, "sum 2")
		c.Pass(5 * time.Second)
		require.Equal(t, 1, shadowReport(t, a).Equal)
		shadow(t, a, "base")
		c.Pass(5 * time.Second)
		require.Equal(t, "12>10>11,13,14", string(shadowReport(t, a).Differences[0].Shadow.Value))
		everywhere(t, c, "k", "16")
	})
}
