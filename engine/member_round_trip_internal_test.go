package engine

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestALongLinkWithStallsDisconnectsNobody(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	c := newDistantCluster(t, "e1", "e2", "u1")
	c.jitter, c.events = 50*time.Millisecond, nil
	c.start("u2")
	c.await(time.Second, func() bool { return len(c.core("u2").members.sorted) == 3 })
	var numWrites, numAcked int
	for end := c.now.Add(10 * time.Minute); c.now.Before(end); numWrites++ { // the first stall precedes u2's first sample
		c.stalledUntil = c.now.Add(1500 * time.Millisecond)
		_, err := c.nodes["e1"].d.Call(func(ctx context.Context, e *Engine) error {
			_, err := e.Put(ctx, "carts", []kv.KV{{Key: "k", Value: fmt.Append(nil, numWrites)}}, kv.WithAck(kv.AckAll))
			return err
		}, func(_ int, err error) {
			require.NoError(t, err)
			numAcked++
		})
		require.NoError(t, err)
		for next := c.now.Add(3*time.Second + time.Duration(c.random.Int64N(int64(8*time.Second)))); c.now.Before(next); c.pass(TickInterval) {
			require.False(t, slices.ContainsFunc(c.core("e1").members.sorted, func(p *peer) bool { return !p.isResponsive() }), "the homes have changed")
		}
	}
	require.Equal(t, numWrites, numAcked)
	require.False(t, slices.ContainsFunc(c.events, func(e namedEvent) bool { return e.Kind == EventMemberDown }), "a member was disconnected")
	require.InDelta(t, 0.25, c.siteAt("e1", "u").RoundTrip.Seconds(), 0.05)
}

func TestTheFailureTimeoutFollowsTheRoundTrip(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "e2", "u1", "u2")
	timeToNotice := func(member string) float64 {
		actor := c.core(member).shared.cfg.Actor
		c.kill(member)
		return c.await(time.Minute, func() bool { return c.core("e1").members.peers[actor] == nil }).Seconds()
	}
	require.InDelta(t, 1.2, timeToNotice("e2"), 0.3, "in the same site")
	require.InDelta(t, 4.2, timeToNotice("u2"), 0.3, "at 200 ms")

	c.roundTrip = 100 * time.Millisecond
	c.pass(minRoundTripSamples * (pingInterval + time.Second))
	members, err := c.nodes["e1"].d.engine.Members(t.Context())
	require.NoError(t, err)
	for _, m := range members {
		require.Equal(t, map[string]time.Duration{"u1": c.roundTrip}[m.Name], m.RoundTrip, m.Name)
	}
	require.True(t, c.core("e1").isIdle(), "pings are not activity")
	require.InDelta(t, 2.7, timeToNotice("u1"), 0.3, "at 100 ms")
}

func TestOneStallDoesNotChangeTheRoundTrip(t *testing.T) {
	t.Parallel()
	var r roundTrips
	for _, ms := range []time.Duration{80, 80, 1580, 82, 81, 80, 1580} {
		r.add(ms * time.Millisecond)
		require.Less(t, r.median, 90*time.Millisecond)
	}
	require.Len(t, r.samples, numRoundTripSamples)
}

func TestPingsGoOnlyToOtherSites(t *testing.T) {
	t.Parallel()
	f, pings := newTestCluster(t), map[string]bool{}
	f.change = func(cfg *Config) {
		if cfg.Name == "far" {
			cfg.Site = "us"
		}
	}
	f.deliver = func(from, to string, e Transmit) bool {
		if FrameName(e.Payload) == "ping" {
			pings[from+">"+to] = true
		}
		return true
	}
	for _, name := range []string{"a", "b", "far"} {
		f.start(name)
	}
	f.run(3 * time.Second)
	require.Len(t, f.core("far").members.sorted, 2)
	require.Equal(t, map[string]bool{"a>far": true, "far>a": true, "b>far": true, "far>b": true}, pings)
}

func TestRequestsAndHandoffsCrossALongLinkOnce(t *testing.T) {
	t.Parallel()
	const numKeys = 8
	c := newDistantCluster(t, "e1", "u1")
	c.create("e1", "ordered", kv.TableOptions{Order: kv.HomeOrder})
	c.roundTrip = 300 * time.Millisecond
	c.pass(minRoundTripSamples * (pingInterval + time.Second))
	c.resetCounts()
	for i := range numKeys {
		isDone := false
		_, err := c.nodes["e1"].d.Call(func(ctx context.Context, e *Engine) error {
			_, err := e.Put(ctx, "ordered", []kv.KV{{Key: strconv.Itoa(i), Value: []byte("v")}}, kv.WithAck(kv.AckLocal))
			return err
		}, func(_ int, err error) {
			require.NoError(t, err)
			isDone = true
		})
		require.NoError(t, err)
		c.await(time.Second, func() bool { return isDone })
	}
	require.Positive(t, c.numCrossed["answer"])
	require.Equal(t, c.numCrossed["answer"], c.numCrossed["request"])
	require.Less(t, c.numCrossed["request"], numKeys, "only the keys whose home is u1")
	require.Equal(t, numKeys, c.numCrossed["canvass"], "one handoff for each key")
}
