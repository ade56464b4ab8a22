package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestLagIsTheAgeOfTheOldestWriteThatASiteLacks(t *testing.T) {
	t.Parallel()
	const weeks = 6 * 7 * 24 * time.Hour
	c := newDistantCluster(t, "e1", "e2", "u1", "u2")
	requireLag := func(node string, want time.Duration, why string) {
		t.Helper()
		require.InDelta(t, want.Seconds(), c.siteAt(node, "u").Lag.Seconds(), 1, why)
		require.InDelta(t, want.Seconds(), c.core(node).shared.leastLag().Seconds(), 1, why)
	}
	c.put("e2", "carts", "old", "v")
	c.pass(2 * time.Second)
	c.put("u1", "carts", "theirs", "v")
	c.pass(TickInterval / 2)
	c.cutSites()
	require.Equal(t, "v", c.values("e1", "carts", "theirs"))
	require.Zero(t, c.siteAt("e1", "u").Lag, "the site has everything, including its own last write")

	first := c.now
	for i := range 5 {
		c.put("e2", "carts", "k", strconv.Itoa(i))
		c.pass(time.Second)
	}
	requireLag("e1", 5*time.Second, "a write of another member counts, even if it is overwritten")
	c.pass(2 * recordAbsenceAfter)
	c.now = c.now.Add(weeks)
	c.put("e2", "carts", "k", "later")
	c.pass(time.Second)
	requireLag("e1", c.now.Sub(first), "after weeks")
	require.Zero(t, c.siteAt("e1", "e").Lag)

	c.kill("e1")
	c.start("e1")
	c.pass(5 * time.Second)
	requireLag("e1", c.now.Sub(first)+6*time.Second, "after a restart it counts from the cut")

	c.kill("u2")
	c.drops = nil
	c.await(5*time.Second, func() bool { return c.siteAt("e1", "u").Lag+c.siteAt("e2", "u").Lag == 0 })
	require.Equal(t, "later", c.values("u1", "carts", "k"), "one member of the site is enough")
}

func TestLagStaysSmallUnderWritesAndAfterRestarts(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "e2", "u1")
	for i := range 200 {
		c.put([]string{"e1", "e2"}[i%2], "carts", strconv.Itoa(i%100), strconv.Itoa(i))
		c.pass(TickInterval)
		require.Less(t, c.siteAt("e1", "u").Lag, 4*time.Second, "two repair rounds, with their round trips")
	}
	c.create("e1", "plain", kv.TableOptions{Storage: kv.OnDisk})
	c.put("e1", "plain", "k", "v")
	c.pass(2 * time.Second)
	c.cutSites()
	c.kill("e1")
	c.start("e1")
	c.await(5*time.Second, c.nodes["e1"].d.Ready)
	c.pass(time.Second)
	c.drops = nil
	c.await(5*time.Second, c.isInSync)
	c.pass(2 * time.Second)
	require.Zero(t, c.siteAt("e1", "u").Lag, "a node that has lost its watermarks learns them again")
}

func TestTrafficIsSummedBySite(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	e := c.nodes["e1"].d.engine
	e.CountTraffic(c.core("u1").shared.cfg.Actor.String(), 10, 1)
	e.CountTraffic(c.core("u2").shared.cfg.Actor.String(), 20, 2)
	e.CountTraffic("a stranger", 40, 4)
	c.restart("e1")
	s := c.siteAt("e1", "u")
	require.Equal(t, []uint64{30, 3}, []uint64{s.BytesSent, s.BytesReceived})
	require.Zero(t, c.siteAt("e1", "e").BytesSent)
}
