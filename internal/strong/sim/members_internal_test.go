package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

func (s *scenario) tryBootstrap(coordinator string, with ...string) error {
	return s.named(coordinator).Call(s.t.Context(), strong.Call{Birth: &strong.Bootstrap{Nodes: with}}).Err
}

func TestBootstrapMakesOneThreeOrFiveDurableNodesVoters(t *testing.T) {
	t.Parallel()
	for disks, voters := range []int{1, 1, 1, 3, 3, 5, 5, 5} {
		withNodes(t, append([]strong.Config{{IsVolatile: true}}, make([]strong.Config, disks)...), func(s *scenario) {
			s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
			cfg := s.nodes[0].status(strong.Meta).Roster
			require.Len(t, cfg.Members, disks+1)
			require.Len(t, cfg.Voters, voters)
			require.Equal(t, disks == 0, slices.ContainsFunc(s.seats, func(seat shard.Seat) bool { return seat.Node == "a" && seat.Votes }))
		})
	}
	withNodes(t, []strong.Config{{IsVolatile: true}, {IsVolatile: true}}, func(s *scenario) {
		require.ErrorIs(t, s.tryBootstrap("a", "b"), strong.ErrNoDisk)
	})
}

func TestFailedBootstrapNamesMissingNodesAndReleasesPromises(t *testing.T) {
	t.Parallel()
	withNodes(t, make([]strong.Config, 3), func(s *scenario) {
		s.named("c").crash()
		err := s.tryBootstrap("a", "b", "c")
		require.ErrorIs(t, err, strong.ErrNotBootstrapped)
		require.ErrorContains(t, err, `no promise from ["c"]`)
		require.NoError(t, s.tryBootstrap("b", "a"))
		s.put(s.named("a"), "k", "v")
		s.named("c").start()
		require.ErrorContains(t, s.tryBootstrap("c", "a"), "a belongs to other Raft groups")
		require.ErrorIs(t, s.tryPut(s.named("c"), "k", "v"), strong.ErrNoReplica)
	})
}

func TestPromiseSurvivesACrashUntilItsCoordinatorIsBack(t *testing.T) {
	t.Parallel()
	withNodes(t, make([]strong.Config, 3), func(s *scenario) {
		a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
		c.crash()
		s.after(time.Second, a.crash)
		require.Error(t, s.tryBootstrap("a", "b", "c"))
		b.swapDisk(b.disk.synced(), false)
		require.ErrorContains(t, s.tryBootstrap("b"), "waiting for the bootstrap started by a")
		c.start()
		require.ErrorIs(t, s.tryBootstrap("c", "b"), strong.ErrNotBootstrapped)
		a.start()
		require.NoError(t, s.tryBootstrap("c", "b"))
	})
}

func TestNewMemberVotesOnlyWhenItHasCaughtUpAndGetsANewID(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		all := s.seats
		stays, returns := s.named(all[0].Node), s.named(all[1].Node)
		s.reseat(t.Context(), all[:1])
		s.converge()
		s.named(all[2].Node).crash()
		s.reseat(t.Context(), all)
		s.sleep(3 * time.Second)
		require.Len(t, stays.status(strong.Data).Roster.Voters, 1)
		s.named(all[2].Node).start()
		s.converge()
		require.Equal(t, []uint64{1, 4, 5}, returns.status(strong.Data).Roster.Voters)
	})
}

func TestVoterThatHasForgottenAChangeLearnsItFromTheDemoted(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		leader, demoted, seats := s.leader(), s.follower(0), slices.Clone(s.seats)
		for i := range seats {
			seats[i].Votes = seats[i].Node == leader.name
		}
		s.reseat(t.Context(), seats)
		s.converge()
		leader.disk.hung = s.now + time.Second
		s.spawn(func() { _ = s.tryPut(leader, "k", "only the learners have it") })
		s.sleep(50 * ms)
		require.NotEmpty(t, leader.afterCrash().Shards[strong.Data].Roster.Outgoing, "the scenario needs the change to be unsynced")
		leader.swapDisk(leader.disk.synced(), false)
		s.put(demoted, "k", "v")
	})
}

func TestCopiedDiskIsDetected(t *testing.T) {
	t.Parallel()
	for name, is := range map[string]struct{ before, after int }{
		"lower count": {2, 0}, "same count": {1, 0}, "higher count": {1, 2}, "made while it ran": {0, 0},
	} {
		trio(t, func(s *scenario) {
			n := s.follower(0)
			restart := func(times int) {
				for range times {
					s.sleep(200 * ms)
					n.crash()
					n.start()
				}
				s.sleep(300 * ms)
			}
			for n.status(strong.Meta).Leads() {
				n = s.follower(1)
			}
			// Let the group raise its level: a copy without that entry would be detected by its
			// log.
			s.sleep(time.Second)
			backup := n.disk.synced()
			if restart(is.before); is.before == 0 {
				s.put(n, "k", "confirmed")
				s.sleep(50 * ms)
			}
			s.net.isolate(n, time.Second)
			n.swapDisk(backup, true)
			restart(is.after)
			require.True(t, s.within(3*time.Second, func() bool { return !n.disk.isCopy }), name)
		})
	}
}

func TestNewDiskRejectsASnapshotMeantForTheOldOne(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{Tuning: shard.Tuning{KeepLog: 300 * ms}}, func(s *scenario) {
		leader, n := s.leader(), s.follower(0)
		s.net.cut(leader, n, time.Second)
		s.put(leader, "k", "v")
		s.sleep(900 * ms)
		n.disk.hung = s.now + time.Minute // so that the snapshot is resent
		s.sleep(500 * ms)
		n.swapDisk(store.NewMemory(), false)
		s.sleep(2 * time.Second)
		require.Empty(t, n.core.Status().Shards, "it would vote under the old disk's ID")
	})
}
