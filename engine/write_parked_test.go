package engine_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func cutBothWays(c *enginetest.Cluster, x, y string) {
	c.Net().CutLink(x, y)
	c.Net().CutLink(y, x)
}

// The link returns in one direction, so b hears the newest edit of a, and cannot ask for the earlier ones.
func TestEditThatArrivesWithoutItsAncestorsFailsNoKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		a, b := c.Node("a"), c.Node("b")
		c.Net().Cut([]string{"a"}, []string{"b", "c"}) // briefly, since a sends nothing to a member that it takes for down
		for range 3 {
			add(t, a, 100)
			add(t, b, 1)
			c.Pass(10 * time.Millisecond)
		}
		c.Net().Heal()
		c.Net().CutLink("b", "a")
		c.Net().CutLink("c", "a")
		add(t, b, 1)
		add(t, a, 100)
		for range 20 {
			c.Pass(time.Second)
			require.Equal(t, kv.Single, get(t, b, "k").State)
			require.Equal(t, "14", string(get(t, b, "k").Value))
		}
		heal(c)
		everywhere(t, c, "k", "414")
	})
}

// Each edit of b builds on one of a, which c can get only from b.
func TestHotKeyIsAcknowledgedAcrossAMissingLinkWithoutWaitingForRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, numRounds = 5 * time.Millisecond, 50
		c := openSums(t, kv.TableOptions{})
		c.Net().SetFaults(memory.Faults{Delay: delay})
		cutBothWays(c, "a", "c")
		c.Pass(3 * time.Second)
		for range numRounds {
			add(t, c.Node("a"), 1)
			began := time.Now()
			add(t, c.Node("b"), 1)
			require.LessOrEqual(t, time.Since(began), 5*delay, "the edit, a fetch and the acknowledgement")
		}
		everywhere(t, c, "k", strconv.Itoa(10+2*numRounds))
	})
}

// The nodes take turns at one key, and many an edit reaches the third node before its parent.
func TestEditThatOvertakesItsParentWaitsForItWithoutRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numEdits = 60
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		c.Net().SetFaults(memory.Faults{Delay: time.Microsecond, Jitter: 200 * time.Microsecond})
		for i := range numEdits {
			add(t, c.Node(c.Names()[i%3]), 1)
			c.Pass(100 * time.Microsecond)
		}
		c.Pass(time.Millisecond)
		everywhere(t, c, "k", strconv.Itoa(10+numEdits))
	})
}

// The frames of the home protocol carry the newest version of a key, whose ancestors only b has got from a.
func TestUpdateAtAHomeNodeThatLacksTheAncestorsCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		c.Net().SetFaults(memory.Faults{Delay: time.Millisecond})
		for i := range 12 {
			key := "k" + strconv.Itoa(i)
			put(t, c.Node("a"), "carts", key, "10", kv.WithAck(kv.AckAll))
			cutBothWays(c, "a", "c")
			for range 3 {
				edit(t, c.Node("a"), get(t, c.Node("a"), key), 100)
				edit(t, c.Node("c"), get(t, c.Node("c"), key), 1)
				c.Pass(3 * time.Millisecond)
			}
			c.Net().Heal()
			began := time.Now()
			total, err := c.Node("b").Incr(t.Context(), "carts", key, 1000)
			require.NoError(t, err)
			require.EqualValues(t, 1313, total.Number)
			require.Less(t, time.Since(began), 150*time.Millisecond, "no frame had to be sent again")
		}
	})
}

func TestPutOfAMergedValueFromTheOtherSideIsRefusedWithANextStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, b := c.Node("a"), c.Node("b")
		isolate(c)
		fork(t, a, "k", "110", "11")
		merged := get(t, a, "k")
		putAt := func(n *enginetest.Node, opts ...kv.WriteOption) error {
			return tryPut(t.Context(), n, "k", plus(merged, 1000), append(opts, kv.WithContext(merged.Context))...)
		}
		err := putAt(b)
		require.ErrorIs(t, err, kv.ErrStaleContext)
		require.ErrorContains(t, err, "try again, or at the node of the read")
		require.NoError(t, putAt(a))
		require.NoError(t, putAt(b, kv.WithBase(merged.Value)), "with its base, the put can be merged")
		heal(c)
		c.Pass(5 * time.Second)
		require.NoError(t, putAt(b), "trying again helps once the split has healed")
		everywhere(t, c, "k", "3111")
	})
}

// The put at b is older than the version that it replaces, and must still be found to descend from it.
func TestPutThatPrecedesItsParentAtASlowClockIsMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "c")
		slow := func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(-5 * time.Second) } }
		require.NoError(t, c.Start("b", slow).AwaitReady(t.Context()))
		a, b := c.Node("a"), c.Node("b")
		create(t, a, "carts", "sum")
		isolate(c)
		absent := token(t, a, "carts", "k")
		put(t, a, "carts", "k", "100", kv.WithContext(absent))
		second, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("10")}}, kv.WithContext(absent))
		require.NoError(t, err)
		c.Crash("c") // with all members up, a fallback plan would hide the fault
		put(t, b, "carts", "k", "11", kv.WithContext(second.Contexts[0]))
		heal(c)
		c.Pass(15 * time.Second)
		everywhere(t, c, "k", "111")
		require.Equal(t, kv.Resolved, get(t, a, "k").State)
	})
}

// The frames of b overtake the edits of a, and together exceed the room for parked frames. The last alone does so too.
func TestEditsBeyondTheRoomForParkedFramesStillArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		c.Net().CutLink("a", "c")
		random := rand.NewChaCha8([32]byte{})
		values := map[string][]byte{}
		for i, size := range []int{400 << 10, 400 << 10, 400 << 10, 1100 << 10} {
			key := "large" + strconv.Itoa(i)
			put(t, c.Node("a"), "carts", key, "1")
			c.Pass(time.Millisecond)
			values[key] = make([]byte, size)
			_, _ = random.Read(values[key])
			put(t, c.Node("b"), "carts", key, string(values[key]))
		}
		c.Pass(200 * time.Millisecond)
		for key, value := range values {
			require.Len(t, get(t, c.Node("c"), key).Value, len(value), key)
		}
	})
}
