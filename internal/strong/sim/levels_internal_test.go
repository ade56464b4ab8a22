package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// withFirstLevel runs a scenario with three nodes of level 1, for several seeds.
func withFirstLevel(t *testing.T, keepLog time.Duration, script func(*scenario)) {
	t.Helper()
	for seed := range uint64(10) {
		w := newWorld(seed, nil)
		for range 3 {
			w.addNode(strong.Config{Release: 1, Tuning: shard.Tuning{KeepLog: keepLog}}).start()
		}
		w.run(func() {
			s := &scenario{w, operator{w: w}, t}
			s.begin(shard.Rules{})
			script(s)
		})
		require.NoError(t, w.err, "seed %d", seed)
	}
}

func (n *node) restartWith(level uint64) {
	n.crash()
	n.config.Release = level
	n.start()
}

func (s *scenario) upgradeAll() {
	for _, n := range s.nodes {
		n.restartWith(2)
		s.sleep(s.upTo(time.Second))
	}
	s.requireLevel(2, s.nodes...)
}

func (s *scenario) requireLevel(level uint64, nodes ...*node) {
	s.t.Helper()
	s.sleep(4 * time.Second)
	for _, n := range nodes {
		require.Equal(s.t, level, n.status(strong.Meta).Release, n.name)
		require.Equal(s.t, level, n.status(strong.Data).Release, n.name)
	}
}

func (s *scenario) requireTooOld(n *node) {
	s.t.Helper()
	require.True(s.t, s.within(5*time.Second, func() bool { return n.status(strong.Data).Err != nil }))
	require.ErrorIs(s.t, n.status(strong.Data).Err, shard.ErrUnknownEntry)
	require.ErrorContains(s.t, s.tryPut(n, "k", "old"), "upgrade this node")
}

func TestLevelIsRaisedOnlyWhenEveryMemberSaysThatItUnderstandsIt(t *testing.T) {
	t.Parallel()
	withFirstLevel(t, 0, func(s *scenario) {
		a, b, c := s.leader(), s.follower(0), s.follower(1)
		a.restartWith(2)
		b.restartWith(3)
		s.requireLevel(1, a, b, c)
		b.crash()
		s.sleep(2 * time.Second)
		c.restartWith(2)
		s.requireLevel(1, a, c) // b's last report may be out of date
		b.start()
		s.requireLevel(2, a, b, c)
	})
}

func TestMemberThatIsSlowToReportIsNotTakenForAnOldOne(t *testing.T) {
	t.Parallel()
	withNodes(t, slices.Repeat([]strong.Config{{Release: 2}}, 3), func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		s.converge()
		slow := s.nodes[2]
		slow.crash()
		s.sleep(time.Second)
		s.nodes[0].restartWith(shard.LatestRelease)
		s.nodes[1].restartWith(shard.LatestRelease)
		create := func() error { return s.at(0).CreateTable(t.Context(), "b", kv.TableOptions{Type: kv.Bag}) }
		err := create()
		require.ErrorIs(t, err, kv.ErrNotReady)
		require.ErrorContains(t, err, "has not reported its release")

		s.after(6*time.Second, func() { slow.restartWith(shard.LatestRelease) })
		require.NoError(t, create())
	})
}

func TestLevelOutlastsRestartsSnapshotsAndARecovery(t *testing.T) {
	t.Parallel()
	withFirstLevel(t, 0, func(s *scenario) {
		s.upgradeAll()
		s.put(s.leader(), "k", "v")
		late := s.addNode(strong.Config{Release: 2})
		late.start()
		s.reseat(t.Context(), append(s.seats, shard.Seat{Address: late.core.Status().Address}))
		s.requireLevel(2, late)
		for _, n := range s.nodes {
			n.crash()
		}
		late.start()
		require.EqualValues(t, 2, late.status(strong.Data).Release)
		s.sleep(time.Second)
		require.NoError(t, late.Call(t.Context(), strong.Call{Recovery: &strong.Recovery{}}).Err)
		s.within(time.Second, func() bool { return late.status(strong.Data).Leads() })
		late.crash()
		require.EqualValues(t, 2, late.afterCrash().Shards[strong.Data].Release)
	})
}

func TestOldNodeThatReturnsStopsAndHarmsNobody(t *testing.T) {
	t.Parallel()
	for meets, is := range map[string]struct {
		keepLog    time.Duration
		hasApplied bool
	}{"its state": {0, true}, "the entry": {0, false}, "a snapshot": {300 * ms, false}} {
		withFirstLevel(t, is.keepLog, func(s *scenario) {
			a, b, old := s.leader(), s.follower(0), s.follower(1)
			a.restartWith(2)
			b.restartWith(2)
			s.converge()
			old.restartWith(2)
			if s.sleep(50 * ms); !is.hasApplied { // its messages get out, but it receives none
				s.hold(a, old, 3*time.Second)
				s.hold(b, old, 3*time.Second)
			}
			s.sleep(2 * time.Second)
			old.crash()
			s.put(a, "k", "new")
			s.requireLevel(2, a, b)
			old.restartWith(1)
			s.requireTooOld(old)
			require.Equal(t, "new", s.get(b, "k"), meets)
			s.put(a, "k", "newer")
			old.restartWith(2)
			s.requireLevel(2, old)
			require.Equal(t, "newer", s.get(old, "k"), meets)
		})
	}
}

func TestOldNodeThatIsGivenASeatStopsNeverVotesAndDelaysNoSnapshot(t *testing.T) {
	t.Parallel()
	withFirstLevel(t, 0, func(s *scenario) {
		s.upgradeAll()
		old := s.addNode(strong.Config{Release: 1})
		old.start()
		s.reseat(t.Context(), append(slices.Clone(s.seats), shard.Seat{Address: old.core.Status().Address, Votes: true}))
		s.requireTooOld(old)
		s.sleep(3 * time.Second)
		require.Len(t, s.leader().status(strong.Data).Roster.Voters, 3)
		require.NoError(t, old.disk.Scan("d", "m", store.Ascending, func(key string, _ []byte) bool {
			require.Failf(t, "it has taken a row", "%q", key)
			return false
		}))

		fresh := s.addNode(strong.Config{Release: 2})
		fresh.start()
		s.reseat(t.Context(), append(s.seats, shard.Seat{Address: fresh.core.Status().Address}))
		require.True(t, s.within(700*ms, func() bool { return fresh.status(strong.Data).Release == 2 }))
	})
}
