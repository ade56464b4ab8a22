package engine_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// purgeTime is enough for every member to purge its journal and caches.
const purgeTime = 6 * time.Second

func eraseKeys(t *testing.T, n *enginetest.Node, keys ...string) error {
	t.Helper()
	return n.Erase(t.Context(), "carts", keys, func() error {
		_, err := n.Delete(t.Context(), "carts", keys)
		return err
	})
}

// overlapAt gives a key of the table of openFields a conflict with an overlap, which all nodes read. It returns
// the version that the siblings have overwritten.
func overlapAt(t *testing.T, c *enginetest.Cluster, key string, at ...string) clock.Dot {
	t.Helper()
	n := c.Node(at[0])
	put(t, n, "carts", key, `{"x":0}`)
	_, first, err := n.Engine.Value(t.Context(), "carts", key)
	require.NoError(t, err)
	fork(t, n, key, `{"x":1}`, `{"x":2}`)
	for _, name := range at {
		require.Positive(t, get(t, c.Node(name), key).NumOverlaps)
	}
	c.Pass(3 * time.Second)
	return first
}

// journaled returns the keys in a node's journal, sorted.
func journaled(t *testing.T, n *enginetest.Node) (keys []string) {
	t.Helper()
	all, err := n.Conflicts(t.Context())
	require.NoError(t, err)
	for _, conflict := range all {
		keys = append(keys, conflict.Key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func TestEraseRemovesTheOldValuesOfOneKeyFromAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b", "c")
		anna, bob := overlapAt(t, c, "anna", "a", "b", "c"), overlapAt(t, c, "bob", "a", "b", "c")
		id := get(t, c.Node("b"), "anna").Conflict
		_, err := c.Node("a").Delete(t.Context(), "carts", []string{"anna", "bob"})
		require.NoError(t, err)
		c.Pass(purgeTime)
		kept := []string{"journal", "log", "overwritten", "merged"}
		require.Subset(t, engine.Copies(c.Node("a").Engine, "anna", anna), kept)

		require.NoError(t, eraseKeys(t, c.Node("a"), "anna"))
		for _, name := range c.Names() {
			require.Equal(t, []string{"bob"}, journaled(t, c.Node(name)), name)
			_, err := c.Node(name).Conflict(t.Context(), id)
			require.ErrorIs(t, err, kv.ErrNoConflict)
		}
		c.Pass(purgeTime)
		for _, name := range c.Names() {
			require.Empty(t, engine.Copies(c.Node(name).Engine, "anna", anna), name)
		}
		require.Subset(t, engine.Copies(c.Node("a").Engine, "bob", bob), kept)
		require.NotContains(t, engine.Erasures(c.Node("b").Engine)[0], "anna")

		erasePrefix(t, c.Node("b"), "bo")
		c.Pass(purgeTime)
		for _, name := range c.Names() {
			require.Empty(t, engine.Copies(c.Node(name).Engine, "bob", bob), name)
		}
	})
}

// slowHeartbeats makes long tests cheap.
func slowHeartbeats(cfg *engine.Config) {
	cfg.HelloInterval, cfg.SuspectAfter = 500*time.Millisecond, 2*time.Second
}

func TestAbsentMemberErasesWhenItReturns(t *testing.T) {
	for _, isForgotten := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openFields(t, slowHeartbeats, "a", "b")
			anna := overlapAt(t, c, "anna", "a", "b")
			isolate(c)
			c.Pass(time.Second)
			require.NoError(t, eraseKeys(t, c.Node("a"), "anna"))
			if isForgotten {
				require.NoError(t, c.Node("a").Forget(t.Context(), "b"))
			}
			c.Pass(11 * time.Minute)
			require.Equal(t, []string{"anna"}, journaled(t, c.Node("b")))
			require.Len(t, engine.Erasures(c.Node("a").Engine), 1)

			if c.Net().Heal(); isForgotten {
				c.Restarted("b") // its actor has been finalized
			}
			c.Converge()
			c.Pass(2 * purgeTime)
			for _, name := range c.Names() {
				require.Empty(t, engine.Copies(c.Node(name).Engine, "anna", anna), name)
				require.Empty(t, journaled(t, c.Node(name)), name)
			}
		})
	}
}

func TestErasingATableSparesTheConflictsOfLaterValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b")
		a := c.Node("a")
		overlapAt(t, c, "anna", "a", "b")
		isolate(c)
		require.NoError(t, a.EraseTable(t.Context(), "carts", func() error { return a.ClearTable(t.Context(), "carts") }))
		c.Pass(time.Second)
		for _, name := range c.Names() {
			overlapAt(t, c, "new at "+name, name)
			put(t, c.Node(name), "carts", "new at "+name, "{}")
		}
		c.Converge()
		c.Pass(2 * purgeTime)
		for _, name := range c.Names() {
			require.Equal(t, []string{"new at " + name}, journaled(t, c.Node(name)))
		}
	})
}

func TestErasureKeepsNoHistoryForAForgottenMemberAndRemovesItsEdit(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, run := range map[string]struct {
		isCreatedAgain, isEditedThere bool
		want                          string
	}{
		"deleted":                             {},
		"created again":                       {isCreatedAgain: true, want: "5"},
		"edited at the forgotten member":      {isEditedThere: true},
		"created again, and edited there too": {isCreatedAgain: true, isEditedThere: true, want: "5"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openForgetting(t, []string{"a", "b", "c"})
				a := c.Node("a")
				c.Net().Cut([]string{"a", "b"}, []string{"c"})
				c.Pass(2 * time.Second)
				if run.isEditedThere {
					add(t, c.Node("c"), 1)
				}
				add(t, a, 10)
				put(t, a, "carts", "other", "1")
				var dots []clock.Dot
				for _, key := range []string{"k", "other"} {
					_, dot, err := a.Engine.Value(t.Context(), "carts", key)
					require.NoError(t, err)
					dots = append(dots, dot)
				}
				put(t, a, "carts", "other", "2")
				require.NoError(t, eraseKeys(t, a, "k"))
				if c.Pass(time.Second); run.isCreatedAgain {
					put(t, a, "carts", "k", "5")
				}
				c.Pass(2 * purgeTime)
				require.Empty(t, engine.Copies(a.Engine, "k", dots[0]))

				forget(t, a, "c")
				c.Pass(3 * purgeTime)
				for _, name := range []string{"a", "b"} {
					require.Empty(t, engine.Copies(c.Node(name).Engine, "k", dots[0]), name)
					require.True(t, engine.HasRecord(c.Node(name).Engine, "other", dots[1]), name)
				}
				healRestarting(c)
				for _, name := range c.Names() {
					e, err := c.Node(name).Get(t.Context(), "carts", "k")
					require.Equal(t, run.want, string(e.Value), e.Reason)
					require.Equal(t, run.want == "", errors.Is(err, kv.ErrNotFound))
				}
			})
		})
	}
}

func TestTheConflictOfAMemberThatMissedAnErasureStaysInNoJournal(t *testing.T) {
	for _, apart := range []time.Duration{time.Second, 20 * time.Second} {
		for _, isCreatedAgain := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				c := openFields(t, withDefaults, "a", "b", "c")
				a, b := c.Node("a"), c.Node("b")
				put(t, a, "carts", "anna", `{"x":0}`)
				c.Converge()
				isolate(c)
				c.Pass(apart)
				require.NoError(t, eraseKeys(t, a, "anna"))
				if isCreatedAgain {
					put(t, a, "carts", "anna", `{"new":0}`)
				}
				c.Pass(apart)
				put(t, b, "carts", "anna", `{"x":0,"y":0}`)
				fork(t, b, "anna", `{"x":1}`, `{"x":2}`)
				require.Positive(t, get(t, b, "anna").NumOverlaps)
				c.Pass(apart)
				c.Converge()
				c.Pass(2 * purgeTime)
				for _, name := range c.Names() {
					require.Empty(t, journaled(t, c.Node(name)), "at %s, %v apart, created again: %v", name, apart, isCreatedAgain)
				}
			})
		}
	}
}
