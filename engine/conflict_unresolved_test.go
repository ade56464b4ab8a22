package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// requireUnresolved lets the nodes settle, and expects each to count that many keys of carts.
func requireUnresolved(t *testing.T, c *enginetest.Cluster, want int) {
	t.Helper()
	c.Pass(10 * time.Second)
	var counts map[string]int
	if want > 0 {
		counts = map[string]int{"carts": want}
	}
	for _, name := range c.Names() {
		s, err := c.Node(name).Status(t.Context())
		require.NoError(t, err)
		require.True(t, s.Ready, name)
		require.Equal(t, counts, s.Unresolved, name)
	}
}

func TestEveryNodeCountsAnUnresolvedKeyUntilItsConflictEnds(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, state := range []kv.State{kv.Failed, kv.Quarantined, kv.Disabled} {
		for name, end := range map[string]func(*testing.T, *enginetest.Node){
			"overwritten":     endings()["overwritten"].end,
			"dropped":         endings()["dropped"].end,
			"another handler": func(t *testing.T, n *enginetest.Node) { t.Helper(); activateAs(t, n, "fixed", "union fixed") },
			"expired": func(t *testing.T, n *enginetest.Node) {
				t.Helper()
				_, err := n.Expire(t.Context(), "carts", "k", time.Millisecond)
				require.NoError(t, err)
			},
		} {
			t.Run(string(state)+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := unresolvedKey(t, "handler", state)
					c.Pass(10 * time.Second)
					if state == kv.Quarantined {
						c.Restarted(eventsOf(c, "", engine.EventRestart)[0].Node)
					}
					requireUnresolved(t, c, 1)
					c.Start("late")
					requireUnresolved(t, c, 1)
					end(t, c.Node("b"))
					requireUnresolved(t, c, 0)
				})
			})
		}
	}
}

func TestKeysThatAreKeptResolvedOrEqualAreNotCountedAsUnresolved(t *testing.T) {
	testsize.SkipUnderRace(t)
	for handler, values := range map[string][]string{"": {"1", "2"}, "keep": {"1", "2"}, "union": {"1", "2"}, "fail": {"1", "1"}} {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, handler, "a", "b")
			fork(t, c.Node("a"), "k", values...)
			requireUnresolved(t, c, 0)
			require.Zero(t, c.Count(engine.EventUnresolved))
		})
	}
}

func TestCountingUnresolvedKeysRunsTheHandlerOnlyAtTheirMergers(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const keys = 600 // more than one tick checks
		c := open(t, "fail", "a", "b", "c")
		for i := range keys {
			write(t, c.Node("a"), kv.KV{Key: strconv.Itoa(i), Siblings: []kv.Version{{Value: []byte("1")}, {Value: []byte("2")}}})
		}
		requireUnresolved(t, c, keys)
		c.Pass(2 * time.Minute)
		requireUnresolved(t, c, keys)
		var runs uint64
		for _, name := range c.Names() {
			runs += c.Node(name).Stats().Runs.Errors
		}
		require.EqualValues(t, keys, runs)
	})
}

func TestNodesCountAFailureThatAReaderFoundFirstAndAfterASplit(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "fail", "a", "b", "c")
		isolate(c)
		fork(t, c.Node("b"), "k", "1", "2")
		for _, name := range []string{"b", "c"} {
			require.Equal(t, kv.Failed, get(t, c.Node(name), "k").State)
		}
		c.Pass(10 * time.Second)
		c.Converge()
		requireUnresolved(t, c, 1)
	})
}

func TestUnresolvedKeysAreReportedWhenTheyGrowAndAtMostOnceAMinute(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "fail", "a", "b")
		for i := range 10 {
			fork(t, c.Node("a"), strconv.Itoa(i), "1", "2")
			c.Pass(3 * time.Second)
		}
		require.Len(t, eventsOf(c, "b", engine.EventUnresolved), 1)
		c.Pass(3 * time.Minute)
		events := eventsOf(c, "b", engine.EventUnresolved)
		require.Len(t, events, 2)
		require.Equal(t, "carts", events[1].Table)
		require.Equal(t, "count=10", events[1].Attrs[0].String())
	})
}
