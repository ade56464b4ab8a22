package engine_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestForgottenMemberHoldsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Crash("c")
		c.Pass(2 * time.Second)
		a := c.Node("a")
		put(t, a, "carts", "k", "1")
		c.Pass(2 * time.Second)
		require.Equal(t, 1, info(t, a, "carts").Unstable)
		require.NoError(t, a.Forget(t.Context(), "c"))
		require.Equal(t, 1, c.Count(engine.EventForgotten), "the node that was asked says so")
		c.Pass(2 * time.Second)
		for _, name := range []string{"a", "b"} {
			require.Zero(t, info(t, c.Node(name), "carts").Unstable)
			members, err := c.Node(name).Members(t.Context())
			require.NoError(t, err)
			require.Len(t, members, 2)
		}
	})
}

func TestConnectedOrUnknownMembersAreNotForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		require.ErrorIs(t, c.Node("a").Forget(t.Context(), "b"), kv.ErrMemberConnected)
		require.ErrorIs(t, c.Node("a").Forget(t.Context(), "a"), kv.ErrMemberConnected)
		require.ErrorIs(t, c.Node("a").Forget(t.Context(), "z"), kv.ErrNoMember)
	})
}

func TestMemberThatWasForgottenWhileDownComesBackWithItsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name, func(cfg *engine.Config) { cfg.ForgetAfter = time.Minute })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "union")
		put(t, c.Node("a"), "carts", "k", "x")
		put(t, c.Node("a"), "carts", "gone", "x")
		isolate(c)
		put(t, c.Node("a"), "carts", "k", "x,a")
		put(t, c.Node("b"), "carts", "k", "x,b")
		_, err := c.Node("b").Delete(t.Context(), "carts", []string{"gone"})
		require.NoError(t, err)
		c.Pass(90 * time.Second)
		require.NotZero(t, c.Count(engine.EventForgotten))
		require.Zero(t, info(t, c.Node("b"), "carts").Unstable)
		c.Net().Heal()
		c.Pass(10 * time.Second)
		for _, name := range []string{"a", "b", "c"} {
			require.Equal(t, "a,b,x", c.Node(name).Value(t.Context(), "carts", "k"))
			_, err := c.Node(name).Get(t.Context(), "carts", "gone")
			require.ErrorIs(t, err, kv.ErrNotFound)
			members, err := c.Node(name).Members(t.Context())
			require.NoError(t, err)
			require.Len(t, members, 3)
			require.Zero(t, info(t, c.Node(name), "carts").Unstable)
		}
	})
}

// TestQuorumIsRightWhenEveryNodeWasReplacedByOneWithANewName replaces three nodes one by one.
// Nobody waits for anything but the next node to be ready.
func TestQuorumIsRightWhenEveryNodeWasReplacedByOneWithANewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		put(t, c.Node("a"), "carts", "first", "1")
		for i, name := range []string{"a", "b", "c"} {
			c.Retire(name)
			for _, other := range c.Names() {
				took := c.Await(name+" is forgotten", func() bool {
					members, err := c.Node(other).Members(t.Context())
					return err == nil && len(members) == 2
				})
				require.Less(t, took, 100*time.Millisecond)
				_, err := c.Node(other).Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte(name)}}, kv.WithAck(kv.AckQuorum))
				require.NoError(t, err)
			}
			c.StartAll("new" + strconv.Itoa(i))
		}
		c.Crash("new0")
		c.Pass(2 * time.Second)
		w, err := c.Node("new1").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("two of three")}}, kv.WithAck(kv.AckQuorum))
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		everywhere(t, c, "first", "1")
	})
}

func TestNodeThatResignsHandsOnWhatOnlyItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"}) // nobody has noticed yet
		for i := range 100 {
			put(t, c.Node("b"), "carts", strconv.Itoa(i), "v", kv.WithAck(kv.AckLocal))
		}
		time.AfterFunc(500*time.Millisecond, c.Net().Heal)
		c.Retire("b")
		require.Equal(t, 100, info(t, c.Node("a"), "carts").Keys)
	})
}

func TestNodeThatResignsTakesNoWritesAndComesBackAsAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		b := c.Node("b")
		require.NoError(t, b.Resign(t.Context()))
		_, err := putAt(t, b, kv.AckLocal)
		require.ErrorIs(t, err, kv.ErrClosed)
		c.Pass(30 * time.Second) // it does not register again while it still runs
		require.Zero(t, c.Count(engine.EventForgotten))
		c.Crash("b")
		c.StartAll("b")
		c.Pass(time.Second)
		members, err := c.Node("a").Members(t.Context())
		require.NoError(t, err)
		require.Len(t, members, 2)
		_, err = putAt(t, c.Node("a"), kv.AckQuorum)
		require.NoError(t, err)
		c.Crash("b")
		c.Pass(2 * time.Second)
		_, err = putAt(t, c.Node("a"), kv.AckQuorum)
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		require.ErrorContains(t, err, "b is down: start it or repair the network, or 'kvnode cluster forget' it")
	})
}

func TestNodeThatNobodyHearsCannotResign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		isolate(c)
		require.ErrorContains(t, c.Node("a").Resign(t.Context()), "no other member was there")
	})
}

func TestNodeDoesNotResignWhenTheContextHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, c.Node("b").Resign(ctx), context.Canceled)
		c.Pass(time.Second)
		members, err := c.Node("a").Members(t.Context())
		require.NoError(t, err)
		require.Len(t, members, 2)
		_, err = putAt(t, c.Node("b"), kv.AckQuorum)
		require.NoError(t, err)
	})
}

func TestLastMemberResignsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		begin := time.Now()
		c.Retire("a")
		require.Less(t, time.Since(begin), time.Second)
	})
}

// TestWhatALeftMemberHasSeenIsNotRememberedForEver covers members that deregistered while
// connected, and those that never registered.
func TestWhatALeftMemberHasSeenIsNotRememberedForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		status, err := c.Node("b").Status(t.Context())
		require.NoError(t, err)
		put(t, c.Node("a"), "carts", "k", "v")
		c.Pass(5 * time.Second)
		require.True(t, engine.Remembers(c.Node("a").Engine, status.Actor))
		c.Retire("b")
		c.Pass(2 * time.Second)
		require.False(t, engine.Remembers(c.Node("a").Engine, status.Actor))
	})
}

// TestNoWriteIsLostWhenNodesAreReplacedOverALossyNetwork replaces random nodes right after they
// have accepted writes at level local.
func TestNoWriteIsLostWhenNodesAreReplacedOverALossyNetwork(t *testing.T) {
	for seed := range testsize.Pick[uint64](2, 20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			c := enginetest.NewCluster(t, seed)
			c.StartAll("a", "b", "c")
			create(t, c.Node("a"), "carts", "")
			c.Net().SetFaults(bus.Faults{Drop: 0.02, Duplicate: 0.05, Reorder: 0.1, Delay: time.Millisecond, Jitter: 5 * time.Millisecond})
			written := 0
			for i := range 6 {
				names := c.Names()
				leaves := names[random.IntN(len(names))]
				for range 20 {
					put(t, c.Node(leaves), "carts", strconv.Itoa(written), "v", kv.WithAck(kv.AckLocal))
					written++
				}
				c.Retire(leaves)
				c.Await("the next one is ready", c.Start("new"+strconv.Itoa(i)).Ready)
			}
			c.Net().SetFaults(bus.Faults{})
			c.Converge()
			for _, name := range c.Names() {
				require.Equal(t, written, info(t, c.Node(name), "carts").Keys, "seed %d", seed)
				members, err := c.Node(name).Members(t.Context())
				require.NoError(t, err)
				require.Len(t, members, 3, "seed %d", seed)
			}
		})
	}
}
