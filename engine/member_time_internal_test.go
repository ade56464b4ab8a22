package engine

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/steady"
)

// Whole engines cannot show this, because their monotonic time comes from Config.Now too.
func TestClockThatJumpsWithoutAMajorityDeletesNothingEarly(t *testing.T) {
	t.Parallel()
	start := time.UnixMilli(1_800_000_000_000)
	for _, heard := range [][]string{nil, {"b"}, {"b", "c"}} {
		v := &clusterView{self: "a", known: []catalogue.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}}
		c := clusterClock{last: new(atomic.Pointer[clockReading]), heard: map[string]peerClock{}}
		for _, name := range heard {
			c.heard[name] = peerClock{began: start.UnixMilli(), since: start}
		}
		now := start
		for _, skew := range []time.Duration{0, 24 * time.Hour, 0, time.Minute} {
			now = now.Add(time.Hour)
			c.update(v, now, now.Add(skew))
			at, isConfirmed := c.safeTime(v, now, now.Add(skew))
			require.Equal(t, now.UnixMilli(), at.UnixMilli(), "%v, %v", heard, skew)
			require.Equal(t, heard != nil, isConfirmed)
		}
		for _, skew := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
			c.update(v, now, now.Add(skew))
			at, _ := c.safeTime(v, now, now.Add(skew))
			require.LessOrEqual(t, at.UnixMilli(), now.UnixMilli(), "%v, %v", heard, skew)
		}
	}
}

func TestOnlyAMemberThatHasKeptRunningConfirmsDowntime(t *testing.T) {
	t.Parallel()
	now := time.Now()
	stopped := now.Add(-time.Hour)
	own := steady.Start(steady.Machine(), steady.State{Time: stopped.UnixMilli()})
	for uptime, want := range map[time.Duration]time.Time{time.Second: stopped, steady.SettleTime: now} {
		began := now.Add(-uptime)
		c := clusterClock{own: own, heard: map[string]peerClock{"b": {began: began.UnixMilli(), since: began, at: now}}}
		require.WithinDuration(t, want, timeOf(c.settled(instantAt(now), now)), time.Minute)
	}
}

func TestWrongClockGainsNoInfluenceWhenMembersAreForgotten(t *testing.T) {
	t.Parallel()
	start := time.UnixMilli(1_800_000_000_000)
	for _, skew := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		members := []catalogue.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}
		correct := peerClock{began: start.UnixMilli(), since: start}
		c := clusterClock{last: new(atomic.Pointer[clockReading]), heard: map[string]peerClock{"b": correct, "c": correct}}
		for now := start; len(members) > 0; now, members = now.Add(time.Hour), members[:len(members)-1] {
			v := &clusterView{self: "a", known: members}
			c.update(v, now, now.Add(skew))
			require.Equal(t, now.UnixMilli(), c.last.Load().time, "%v, %v", members, skew)
			at, _ := c.safeTime(v, now, now.Add(skew))
			require.LessOrEqual(t, at.UnixMilli(), now.UnixMilli(), "%v, %v", members, skew)
		}
	}
}
