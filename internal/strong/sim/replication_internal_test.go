package sim

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

func TestOthersTakeOverFromALeaderThatIsKilledHangsOrLeaves(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		for range 5 {
			leader, other := s.leader(), s.follower(0)
			leader.crash()
			require.Less(t, s.takes(func() { s.put(other, "k", "killed") }), 2*time.Second)
			leader.start()
			s.converge()

			leader, other = s.leader(), s.follower(0)
			leader.disk.hung = s.now + 4*time.Second
			s.put(other, "k", "the followers' disks are enough for one")
			require.Less(t, s.takes(func() { s.put(other, "k", "hung") }), 3*time.Second)
			require.False(t, leader.status(strong.Data).Leads())
			s.converge()

			leader, other = s.leader(), s.follower(0)
			require.Less(t, s.takes(func() {
				leader.enqueue(strong.Leave{})
				s.within(time.Second, func() bool { return !leader.core.IsNeeded() })
				leader.crash()
				s.put(other, "k", "left")
			}), 300*ms)
			leader.start()
			s.converge()
		}
	})
}

func TestLargeValueOverASlowLinkCausesNoElectionAndTravelsOnce(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		s.net.bytesPerSecond = 48e6 / 8
		leader, writer, late, elected := s.leader(), s.follower(0), s.follower(1), s.counts[string(shard.Elected)]
		late.crash()
		s.put(writer, "k", strings.Repeat("x", 8<<20))
		s.put(writer, "small", "x")
		late.start()
		s.converge()
		require.Equal(t, elected, s.counts[string(shard.Elected)])
		require.Less(t, s.net.links[writer.index][leader.index].bytes, 9<<20)
		require.Less(t, s.net.links[leader.index][late.index].bytes, 17<<20, "once while it was down, and once more")
	})
}

func TestMinorityTellsWhatIsUnknownFromWhatIsNotApplied(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		alone, leader := s.follower(0), s.leader()
		s.get(alone, "k")
		s.net.cut(leader, alone, time.Minute)
		require.InDelta(t, 5, s.takes(func() { require.ErrorIs(t, s.tryPut(alone, "k", "1"), strong.ErrOutcomeUnknown) }).Seconds(), 0.2)
		require.ErrorIs(t, s.tryPut(alone, "k", "2"), kv.ErrNoQuorum)
		_, _, err := alone.client().View(t.Context(), strong.Read{})
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		for n, seconds := range []float64{15.5, 0.5} {
			view, staleness, err := []*node{alone, leader}[n].client().View(t.Context(), strong.Read{Local: true})
			require.NoError(t, err)
			view.Close()
			require.InDelta(t, seconds, staleness.Seconds(), 0.9)
		}
		s.net.isolate(alone, 0)
		require.Equal(t, "1", s.get(alone, "k"))
	})
}

func TestWaitingCallsShareEntriesAndRounds(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		n := s.follower(0)
		before := n.status(strong.Data)
		s.together(100, func(i int) { s.put(n, strconv.Itoa(i), "v") })
		require.Equal(t, before.Version+100, n.status(strong.Data).Version)
		require.Equal(t, before.Applied+1, n.status(strong.Data).Applied)
		link := &s.net.links[n.index][s.leader().index]
		link.bytes = 0
		s.together(100, func(i int) { require.Equal(t, "v", s.get(n, strconv.Itoa(i))) })
		require.Less(t, link.bytes, 600)
	})
}

func TestCallsBeyondTheBoundAreRefusedAndNotApplied(t *testing.T) {
	t.Parallel()
	cluster(t, 1, strong.Config{MaxPendingBytes: 25_000}, func(s *scenario) {
		n, errs := s.nodes[0], make([]error, 3)
		s.together(3, func(i int) { errs[i] = s.tryPut(n, strconv.Itoa(i), strings.Repeat("x", 10_000)) })
		require.Equal(t, []error{nil, nil, kv.ErrOverloaded}, errs)
		require.Empty(t, s.get(n, "2"))
		s.put(n, "2", strings.Repeat("x", 20_000))
	})
}

func TestSingleVoterKeepsAcknowledgedWritesAcrossACrash(t *testing.T) {
	t.Parallel()
	cluster(t, 1, strong.Config{}, func(s *scenario) {
		n := s.nodes[0]
		s.put(n, "k", "answered")
		n.swapDisk(n.disk.synced(), false)
		require.Equal(t, "answered", s.get(n, "k"))
	})
}

func TestNewLeaderSendsTheSnapshotThatItsMajorityNeeds(t *testing.T) {
	t.Parallel()
	tuning := shard.Tuning{KeepLog: time.Second, ChunkBytes: 1000, SnapshotBytesPerSecond: 20_000}
	cluster(t, 3, strong.Config{Tuning: tuning}, func(s *scenario) {
		leader, late := s.leader(), s.follower(0)
		before := late.status(strong.Data).Version
		late.crash()
		s.together(300, func(i int) { s.put(leader, strconv.Itoa(i), strings.Repeat("v", 100)) })
		s.sleep(2 * time.Second)
		leader.crash()
		late.start()
		require.Greater(t, s.takes(func() {
			s.within(10*time.Second, func() bool { return late.status(strong.Data).Version >= before+300 })
		}), 3*time.Second, "70 kB at the rate")
		require.Len(t, s.get(late, "299"), 100)
	})
}

func TestLogIsKeptForTwoMinutesAndForASnapshotInProgress(t *testing.T) {
	t.Parallel()
	for keep, is := range map[time.Duration]struct {
		downtime  time.Duration
		snapshots int
	}{0: {119 * time.Second, 0}, 300 * ms: {time.Second, 1}} {
		cluster(t, 3, strong.Config{Tuning: shard.Tuning{KeepLog: keep, ChunkBytes: 50, SnapshotBytesPerSecond: 200}}, func(s *scenario) {
			s.sleep(time.Second) // until the groups have raised their level
			leader, late := s.leader(), s.follower(0)
			s.net.cut(leader, late, is.downtime)
			s.put(leader, "k", "before")
			s.sleep(is.downtime + 500*ms)
			s.put(leader, "k", "meanwhile")
			s.converge()
			require.Equal(t, is.snapshots, s.counts[string(shard.Installed)])
		})
	}
}

func TestReplicaThatDiffersStopsAndTakesASnapshot(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{CacheBytes: 1}}, func(s *scenario) {
		for i, victim := range []*node{s.follower(0), s.leader()} {
			other := s.follower(1)
			s.put(other, "k", "old")
			s.put(other, "other", "takes its place in memory")
			s.sleep(3 * time.Second) // until the state is written
			victim.disk.Write(store.Batch{Ops: []store.Op{{Key: "d" + string(key("k"))}}})
			require.NoError(t, s.transact(other, 1, func(tx *strong.Tx) error {
				_, err := tx.Get(key("k"))
				return errors.Join(err, tx.Put(key("k"), []byte("new")))
			}))
			s.converge()
			require.Equal(t, i+1, s.counts[string(shard.Diverged)])
			require.Equal(t, "new", s.get(victim, "k"))
		}
	})
}

func TestWriteWhoseSessionHasExpiredIsUnknownAndNotAppliedAgain(t *testing.T) {
	t.Parallel()
	withNodes(t, make([]strong.Config, 3), func(s *scenario) {
		s.begin(shard.Rules{SessionLife: time.Second})
		n := s.follower(0)
		s.hold(n, s.leader(), 3*time.Second)
		require.Less(t, s.takes(func() { require.ErrorIs(t, s.tryPut(n, "k", "late"), strong.ErrOutcomeUnknown) }), 2*time.Second)
		s.put(n, "other", "in a new session")
		require.Empty(t, s.get(n, "k"))
	})
}

func TestKeyExpiresOnTimeWhateverTheLeadersClockSays(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		for _, skews := range [][2]time.Duration{{-time.Hour, 0}, {time.Hour, 0}, {time.Hour, time.Hour}} {
			n := s.leader()
			_, err := n.client().Write(t.Context(), nil, shard.Write{Key: key("k"), Value: []byte("v"), TTL: time.Second})
			require.NoError(t, err)
			n.skew, s.follower(0).skew = skews[0], skews[1]
			s.sleep(900 * ms)
			require.Equal(t, "v", s.get(n, "k"))
			s.sleep(300 * ms)
			require.Empty(t, s.get(n, "k"))
		}
	})
}
