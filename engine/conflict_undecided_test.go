package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// requireUndecided lets some time pass, and expects each node to count that many keys of carts.
func requireUndecided(t *testing.T, c *enginetest.Cluster, after time.Duration, want int) {
	t.Helper()
	c.Pass(after)
	for _, name := range c.Names() {
		s, err := c.Node(name).Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, s.Undecided, name)
		require.Equal(t, want, info(t, c.Node(name), "carts").Undecided, name)
	}
}

func TestEveryNodeCountsOnlyTheConflictsThatNeedAPerson(t *testing.T) {
	testsize.SkipUnderRace(t)
	for handler, each := range map[string]int{"": 1, "keep": 1, "fail": 1, "union": 0} {
		t.Run(handler, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := open(t, handler, "a", "b")
				fork(t, c.Node("a"), "equal", "1", "1")
				fork(t, c.Node("a"), "k", "1", "2")
				fork(t, c.Node("a"), "l", "1", "1", "2")
				requireUndecided(t, c, 5*time.Second, 2*each)
				c.Start("late")
				requireUndecided(t, c, 10*time.Second, 2*each)
				put(t, c.Node("b"), "carts", "k", "over")
				requireUndecided(t, c, 2*time.Second, each)
				activateAs(t, c.Node("a"), "fixed", "union fixed")
				requireUndecided(t, c, 5*time.Second, 0)
			})
		})
	}
}

func TestANodeThatHasMissedAKeepCountsTheKeyAfterAMinute(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const keys = 40
		c := open(t, "keep", "a", "b")
		alterCarts(t, c.Node("a"), kv.TableOptions{Ack: kv.AckLocal})
		c.Net().SetFaults(bus.Faults{Drop: 0.25})
		for i := range keys {
			fork(t, c.Node("a"), strconv.Itoa(i), "1", "2")
		}
		c.Pass(10 * time.Second)
		c.Net().SetFaults(bus.Faults{})
		requireUndecided(t, c, 70*time.Second, keys)
	})
}

func TestUndecidedKeysFollowTheOptionsOfATableWithoutAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		a := c.Node("a")
		alterCarts(t, a, kv.TableOptions{Deletes: kv.VisibleDeletes})
		fork(t, a, "k", "1", "2")
		write(t, a, kv.KV{Key: "deleted", Siblings: []kv.Version{{Deleted: true}, {Value: []byte("1")}}})
		requireUndecided(t, c, 0, 2)
		alterCarts(t, a, kv.TableOptions{Deletes: kv.HiddenDeletes})
		requireUndecided(t, c, 0, 1)
		alterCarts(t, a, kv.TableOptions{Unresolved: kv.LWW})
		requireUndecided(t, c, 0, 0)
	})
}

func TestUndecidedCountFallsWithoutWaitingForAPass(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "keep", "a")
		fork(t, c.Node("a"), "equal", "1", "1") // so that the number of conflicts is no bound
		for i := range 5 {
			fork(t, c.Node("a"), strconv.Itoa(i), "1", "2")
		}
		requireUndecided(t, c, 5*time.Second, 5)
		for i := range 5 {
			put(t, c.Node("a"), "carts", strconv.Itoa(i), "over")
			requireUndecided(t, c, 300*time.Millisecond, 4-i)
		}
	})
}

func TestReplayTriesAnotherConfigurationWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		for config, want := range map[string]string{"y": "y:1,2", "": ":1,2"} {
			r, err := c.Node("a").Replay(t.Context(), kv.ReplayQuery{Table: "carts", HandlerConfig: &config})
			require.NoError(t, err)
			require.Equal(t, want, string(r[0].After.Value))
		}
		everywhere(t, c, "k", "x:1,2")
	})
}
