package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// leaveBehind crashes a follower, and writes about 70 kB of state that it can only get from a
// snapshot.
func (s *scenario) leaveBehind() *node {
	s.sleep(time.Second) // until the groups have raised their level, after which only the data group gets entries
	leader, late := s.leader(), s.follower(0)
	late.crash()
	s.together(300, func(i int) { s.put(leader, strconv.Itoa(i), strings.Repeat("v", 100)) })
	s.sleep(2 * time.Second)
	return late
}

func TestSnapshotIsInstalledInBoundedBatches(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{KeepLog: time.Second, ChunkBytes: 500}}, func(s *scenario) {
		late, had, largest := s.leaveBehind(), 0, 0
		s.afterWrite = func(n *node) {
			if n == late {
				has := n.disk.bytes("d", "e")
				had, largest = has, max(largest, has-had)
			}
		}
		late.start()
		s.converge()
		require.Greater(t, had, 30_000)
		require.Less(t, largest, 5000)
		require.Zero(t, late.disk.bytes("i", "j"), "staged rows")
	})
}

func TestInstallResumesAfterACrashAtEveryBatchWithoutAnyOtherNode(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{KeepLog: time.Second, ChunkBytes: 500}}, func(s *scenario) {
		late, crashes := s.leaveBehind(), 0
		want := s.leader().status(strong.Data)
		s.afterWrite = func(n *node) {
			if n.disk.isInstalling() && len(n.writing.Ops) > 10 { // not the batch that only records a start
				crashes++
				s.net.isolate(n, time.Minute)
				s.after(0, func() { n.swapDisk(n.disk.synced(), false) })
			}
		}
		late.start()
		require.True(t, s.within(10*time.Second, func() bool { return late.status(strong.Data).Hash == want.Hash }))
		require.Greater(t, crashes, 5)
		require.Equal(t, s.leader().disk.bytes("d", "e"), late.disk.bytes("d", "e"))
		s.net.isolate(late, 0)
		require.Len(t, s.get(late, "299"), 100)
	})
}

func TestLeaderWaitsForALongInstallAndKeepsItsLog(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{KeepLog: time.Second, ChunkBytes: 100}}, func(s *scenario) {
		late := s.leaveBehind()
		late.start()
		s.afterWrite = func(n *node) {
			if n.disk.latency = ms; n.disk.isInstalling() {
				n.disk.latency = 500 * ms
			}
		}
		require.Greater(t, s.takes(func() {
			for s.counts[string(shard.Installed)] == 0 {
				s.put(s.leader(), "k", "meanwhile")
				s.sleep(200 * ms)
			}
		}), 5*time.Second)
		s.converge()
		require.Equal(t, 1, s.counts[string(shard.Installed)])
	})
}

func TestMemberCatchesUpWhileMoreIsWrittenThanTheLogKeepsAndFasterThanSnapshotsAreSent(t *testing.T) {
	t.Parallel()
	tuning := shard.Tuning{LogBytes: 5000, ChunkBytes: 1000, SnapshotBytesPerSecond: 2000}
	cluster(t, 3, strong.Config{Tuning: tuning}, func(s *scenario) {
		late, leader := s.leaveBehind(), s.leader()
		late.start()
		for range 200 {
			s.put(leader, "k", strings.Repeat("v", 500))
			s.sleep(50 * ms)
		}
		require.Equal(t, 1, s.counts[string(shard.Installed)])
		require.InDelta(t, leader.status(strong.Data).Applied, late.status(strong.Data).Applied, 2)
		s.sleep(time.Second)
		require.NoError(t, leader.checkLogSize())
	})
}

func TestSnapshotThatGetsNowhereDoesNotHoldTheLogBeyondItsBound(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{LogBytes: 5000, ChunkBytes: 100}}, func(s *scenario) {
		late, leader := s.leaveBehind(), s.leader()
		late.start()
		s.afterWrite = func(n *node) {
			if n.disk.bytes("i", "j") > 0 {
				s.after(0, n.crash)
			}
		}
		require.True(t, s.within(5*time.Second, func() bool { return !late.isUp }))
		s.put(leader, "k", strings.Repeat("v", 100_000))
		s.sleep(time.Second)
		require.NoError(t, leader.checkLogSize())
	})
}

func TestRemovedMemberDeletesItsRowsAndCanReturn(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		all := s.seats
		removed := s.named(all[2].Node)
		s.reseat(t.Context(), all[:2])
		s.converge()
		for range 2 {
			s.sleep(time.Second)
			require.Zero(t, removed.disk.bytes("d", "m")+removed.disk.bytes("s", "t"), "data, logs and state")
			_, _, err := removed.client().View(t.Context(), strong.Read{Local: true})
			require.ErrorIs(t, err, kv.ErrNotReady)
			removed.crash()
			removed.start()
		}
		s.reseat(t.Context(), all)
		s.converge()
		require.NotEmpty(t, s.get(removed, "hello"))
	})
}
