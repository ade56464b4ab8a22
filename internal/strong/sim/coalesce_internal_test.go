package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// withLowLatency runs a scenario with three nodes that have a fast network and fast disks.
func withLowLatency(t *testing.T, script func(*scenario)) {
	t.Helper()
	trio(t, func(s *scenario) {
		s.net.latency = ms / 20
		for _, n := range s.nodes {
			n.disk.latency = ms / 20
		}
		script(s)
	})
}

// framesOf counts the frames that the leader sends on a lane during a hundred calls of do.
func (s *scenario) framesOf(lane int, do func(leader *node)) (frames int) {
	leader := s.leader()
	before := s.net.links[leader.index]
	for range 100 {
		do(leader)
	}
	for i, l := range s.net.links[leader.index] {
		frames += l.frames[lane] - before[i].frames[lane]
	}
	return frames
}

func TestNextEntryTellsOfACommitAndTheLastCommitIsToldSoon(t *testing.T) {
	t.Parallel()
	withLowLatency(t, func(s *scenario) {
		require.Less(t, s.framesOf(strong.LaneBulk, func(leader *node) { s.put(leader, "k", "v") }), 220)
		s.sleep(3 * ms)
		for _, n := range s.nodes {
			require.Equal(t, s.leader().status(strong.Data).Version, n.status(strong.Data).Version)
		}
	})
}

func TestSmallEntryGoesToOneFollowerAtOnceAndSoonToTheOtherIfThatIsSilent(t *testing.T) {
	t.Parallel()
	withLowLatency(t, func(s *scenario) {
		put := func(value string) func(*node) { return func(leader *node) { s.put(leader, "k", value) } }
		require.Less(t, s.framesOf(strong.LaneBulk, put("v")), 140)
		require.GreaterOrEqual(t, s.framesOf(strong.LaneBulk, put(strings.Repeat("v", 20<<10))), 200)
		for i := range 4 {
			s.hold(s.follower(i%2), s.leader(), 10*ms)
			require.Less(t, s.takes(func() { s.put(s.leader(), "k", "v") }), 3*ms)
			require.Less(t, s.takes(func() { s.put(s.leader(), "k", "v") }), ms)
			s.sleep(20 * ms)
		}
	})
}

func TestFollowerThatWritesOrReadsIsToldOfACommitAtOnce(t *testing.T) {
	t.Parallel()
	withLowLatency(t, func(s *scenario) {
		require.Less(t, s.takes(func() { s.put(s.follower(0), "k", "1") }), ms)
		s.sleep(time.Second)
		s.put(s.leader(), "k", "2")
		require.Less(t, s.takes(func() { require.Equal(t, "2", s.get(s.follower(1), "k")) }), ms)
	})
}

func TestReadAsksOneFollowerAndSoonTheOtherIfThatIsSilent(t *testing.T) {
	t.Parallel()
	withLowLatency(t, func(s *scenario) {
		require.Less(t, s.framesOf(strong.LaneQuick, func(leader *node) { s.get(leader, "hello") }), 120)
		for i := range 4 {
			s.net.cut(s.follower(i%2), s.leader(), 10*ms)
			require.Less(t, s.takes(func() { s.get(s.leader(), "hello") }), 3*ms)
			require.Less(t, s.takes(func() { s.get(s.leader(), "hello") }), ms)
			s.sleep(10 * ms)
		}
	})
}

func TestWritersShareEntriesAndWaitOnlyBrieflyForOneInFlight(t *testing.T) {
	t.Parallel()
	withLowLatency(t, func(s *scenario) {
		leader := s.leader()
		before := leader.status(strong.Data).Applied
		s.together(64, func(i int) {
			for range 20 {
				s.put(leader, strconv.Itoa(i), "v")
			}
		})
		require.Less(t, leader.status(strong.Data).Applied-before, uint64(50))

		s.hold(s.follower(0), leader, shard.TickInterval)
		s.hold(s.follower(1), leader, shard.TickInterval)
		last := leader.status(strong.Data).Reach.Index
		for i, want := range []uint64{1, 1, 2} {
			s.spawn(func() { s.put(leader, strconv.Itoa(i), "v") })
			s.sleep(2 * ms)
			require.Equal(t, last+want, leader.status(strong.Data).Reach.Index)
		}
		s.sleep(time.Second)
	})
}
