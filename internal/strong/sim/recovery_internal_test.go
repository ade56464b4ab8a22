package sim

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

func (s *scenario) tryRecover(n *node) error {
	req := &strong.Recovery{From: n.status(strong.Data).Group.Generation}
	return n.Call(s.t.Context(), strong.Call{Recovery: req}).Err
}

func (s *scenario) recover(n *node) {
	s.t.Helper()
	require.True(s.t, s.within(10*time.Second, func() bool { return s.tryRecover(n) == nil }))
	require.True(s.t, s.within(time.Second, func() bool { return n.status(strong.Data).Leads() }))
}

func (s *scenario) awaitGenerationStatus(n *node, want strong.GenerationStatus) {
	s.t.Helper()
	s.within(5*time.Second, func() bool { return n.afterCrash().Standing != strong.Current })
	require.Equal(s.t, want, n.afterCrash().Standing)
}

// local reads the key k from a node's replica.
func (s *scenario) local(n *node) shard.Entry {
	s.t.Helper()
	view, _, err := n.client().View(s.t.Context(), strong.Read{Local: true})
	require.NoError(s.t, err)
	defer view.Close()
	e, err := view.Get(key("k"))
	require.NoError(s.t, err)
	return e
}

func TestRecoveryIsRefusedWhileAMajorityExists(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		s.follower(0).crash()
		require.ErrorIs(t, s.tryRecover(s.follower(1)), strong.ErrHasMajority)
		s.put(s.leader(), "k", "v")
	})
}

// confirmOnly makes the leader acknowledge a write that only one follower has stored, and crash
// before it tells that follower of the commit.
func (s *scenario) confirmOnly(follower *node, id shard.ID, w shard.Write) {
	s.t.Helper()
	for s.nodes[0].status(id).Reign.Leader == follower.status(id).ID {
		follower.crash()
		s.sleep(5 * time.Second)
		follower.start()
		s.converge()
	}
	leader := s.nodes[slices.IndexFunc(s.nodes, func(n *node) bool { return n.status(id).Leads() })]
	client := strong.Client{Node: leader.process, Shard: id}
	_, err := client.Write(s.t.Context(), nil, shard.Write{Key: w.Key, Delete: true}) // opens its session
	require.NoError(s.t, err)
	s.converge()
	s.nodes[3-leader.index-follower.index].crash()
	logEnd := follower.status(id).Reach
	s.spawn(func() {
		for follower.status(id).Reach == logEnd {
			s.sleep(ms / 10)
		}
		s.hold(leader, follower, time.Hour)
	})
	_, err = client.Write(s.t.Context(), nil, w)
	require.NoError(s.t, err)
	leader.crash()
}

func TestOrphanedNodeShowsAWriteThatItStoredButDidNotApply(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		lost, recoverer := s.follower(0), s.follower(1)
		s.confirmOnly(lost, strong.Data, shard.Write{Key: key("k"), Value: []byte("answered")})
		lost.crash()
		recoverer.start()
		s.recover(recoverer)
		lost.start()
		s.awaitGenerationStatus(lost, strong.Orphaned)
		lost.swapDisk(lost.disk.synced(), false)
		require.Equal(t, "answered", string(s.local(lost).Value))
		var last shard.Entry
		_, err := lost.client().Changes(t.Context(), s.local(lost).Version-1, func(e shard.Entry) { last = e })
		require.NoError(t, err)
		require.Equal(t, s.local(lost), last)
	})
}

// An uncommitted decision may have been overruled by a later leader, whose own decision is
// published.
func TestRecoveryTakesNoDecisionOfTheMetaGroupThatIsNotCommitted(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		recoverer, decision := s.follower(0), shard.Table(0).Key("u")
		s.confirmOnly(recoverer, strong.Meta, shard.Write{Key: decision, Value: []byte("17")})
		s.recover(recoverer)
		view, _, err := strong.Client{Node: recoverer.process, Shard: strong.Meta}.View(t.Context(), strong.Read{})
		require.NoError(t, err)
		defer view.Close()
		e, err := view.Get(decision)
		require.NoError(t, err)
		require.Empty(t, e.Value)
	})
}

func TestRecoveryKeepsAWriteThatTheSurvivorHasConfirmedAndNotApplied(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		recoverer := s.follower(0)
		s.confirmOnly(recoverer, strong.Data, shard.Write{Key: key("k"), Value: []byte("answered")})
		require.Empty(t, s.local(recoverer).Value)
		s.recover(recoverer)
		require.Equal(t, "answered", s.get(recoverer, "k"))
		recoverer.swapDisk(recoverer.disk.synced(), false)
		s.put(recoverer, "other", "v")
		require.Equal(t, "answered", s.get(recoverer, "k"))
	})
}

// The survivor is a deposed leader, whose successor has given the same version to another write.
func TestRecoveryGivesUncommittedWritesVersionsOfTheirOwn(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		recoverer, lost := s.leader(), s.follower(0)
		client, next := clientWithTimeout(recoverer, strong.Data, time.Minute), recoverer.status(strong.Data).Version+1
		s.net.isolate(recoverer, time.Hour)
		var answered shard.Version
		var err error
		s.spawn(func() { _ = s.tryPut(recoverer, "k", "first") })
		s.sleep(10 * ms)
		dependent := s.spawn(func() {
			answered, err = client.Write(t.Context(), []shard.Read{{Key: key("k"), Version: next}}, shard.Write{Key: key("k"), Value: []byte("second")})
		})
		s.put(lost, "k", "lost")
		s.put(lost, "k", "lost too")
		s.recover(recoverer)
		s.join(dependent)
		require.NoError(t, err)
		got := s.local(recoverer)
		require.Equal(t, "second", string(got.Value))
		require.Greater(t, got.Version, s.local(lost).Version)
		require.Equal(t, got.Version, answered)
		recoverer.swapDisk(recoverer.disk.synced(), false)
		require.Equal(t, got, s.local(recoverer))
	})
}

func TestLostVotersThatLiveStopWhenTheyHearOfARecovery(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		recoverer, lost := s.follower(0), []*node{s.leader(), s.follower(1)}
		s.net.isolate(recoverer, 20*time.Second)
		s.recover(recoverer)
		for i := range 20 {
			s.put(lost[i%2], "k", "lost "+strconv.Itoa(i))
		}
		s.put(recoverer, "k", "recovered")
		theirs := s.local(lost[1])
		require.Greater(t, s.local(recoverer).Version, theirs.Version)
		_, err := recoverer.client().Changes(t.Context(), theirs.Version, func(shard.Entry) {})
		require.ErrorIs(t, err, shard.ErrCompacted)

		s.sleep(20 * time.Second)
		for _, n := range lost {
			s.awaitGenerationStatus(n, strong.Orphaned)
		}
		recoverer.crash()
		for _, n := range lost {
			n.crash()
			n.start()
		}
		s.sleep(5 * time.Second)
		for _, n := range lost {
			require.False(t, n.status(strong.Data).Leads())
			require.ErrorIs(t, s.tryPut(n, "k", "late"), strong.ErrSuperseded)
		}
		require.Equal(t, theirs, s.local(lost[1]))
	})
}

func TestObsoleteSurvivorJoinsAsANewDiskAndTellsTheLostVoters(t *testing.T) {
	t.Parallel()
	cluster(t, 5, strong.Config{}, func(s *scenario) {
		recoverer, survivor, lost := s.follower(0), s.follower(1), []*node{s.leader(), s.follower(2), s.follower(3)}
		for _, n := range lost {
			n.crash()
		}
		s.recover(recoverer)
		s.awaitGenerationStatus(survivor, strong.Obsolete)
		survivor.swapDisk(store.NewMemory(), false)
		s.seats, s.epoch = []shard.Seat{{Address: s.address(recoverer), Votes: true}}, 1
		s.reseat(t.Context(), append(s.seats, shard.Seat{Address: s.address(survivor)}))
		s.converge()
		require.NotEmpty(t, s.get(survivor, "hello"))

		recoverer.crash()
		lost[1].start()
		s.sleep(time.Second)
		survivor.enqueue(strong.StalePeer{Address: s.address(lost[1])})
		s.awaitGenerationStatus(lost[1], strong.Obsolete)
	})
}

func TestOnlyOneOfTwoRecoveriesContinues(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		one, other := s.follower(0), s.follower(1)
		s.leader().crash()
		s.net.isolate(one, 10*time.Second)
		s.recover(one)
		s.recover(other)
		if one.status(strong.Data).Group.Generation < other.status(strong.Data).Group.Generation {
			one, other = other, one
		}
		s.sleep(15 * time.Second)
		other.enqueue(strong.StalePeer{Address: s.address(one)})
		one.enqueue(strong.StalePeer{Address: s.address(other)})
		s.awaitGenerationStatus(other, strong.Orphaned)
		s.put(one, "k", "v")
	})
}

func TestRecoveryIsNotAnnouncedBeforeItIsOnDisk(t *testing.T) {
	t.Parallel()
	cluster(t, 5, strong.Config{}, func(s *scenario) {
		recoverer, survivor := s.follower(0), s.follower(1)
		for _, n := range []*node{s.leader(), s.follower(2), s.follower(3)} {
			n.crash()
		}
		s.sleep(5 * time.Second)
		recoverer.disk.hung = s.now + time.Minute
		require.NoError(t, s.tryRecover(recoverer))
		s.sleep(time.Second)
		require.True(t, recoverer.status(strong.Data).IsConcluding)
		require.Equal(t, strong.Current, survivor.core.Status().Standing)
	})
}

// On the node that recovers both groups, the meta group's log may end earlier than the data
// group's.
func TestTableThatTheMetaGroupHasForgottenSharesItsKeysWithNoNewOne(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		s.fill("t", "k")
		meta := strong.Client{Node: s.nodes[0].process, Shard: strong.Meta}
		_, err := meta.Write(ctx, nil, shard.Write{Key: shard.Table(0).Key("t"), Delete: true})
		require.NoError(t, err)
		require.NoError(t, s.at(1).CreateTable(ctx, "new", kv.TableOptions{}))
		_, err = s.at(1).Get(ctx, "new", "k")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.NoError(t, s.at(1).DropTable(ctx, "t"))
	})
}

func TestNothingChangesTablesThatWereCeded(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		s.fill("t", "before")
		changes, err := s.at(2).WatchSince(ctx, "t", kv.Pattern{}, kv.SinceNow)
		require.NoError(t, err)
		err = s.at(1).Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
			if err := tx.Put("t", "during", nil); err != nil {
				return err
			}
			return s.at(0).Cede(ctx)
		})
		require.ErrorIs(t, err, kv.ErrTwoGroups)
		_, err = s.at(2).Put(ctx, "t", []kv.KV{{Key: "after"}}, kv.WriteOptions{})
		require.ErrorIs(t, err, kv.ErrTwoGroups)
		require.ErrorIs(t, s.at(2).CreateTable(ctx, "new", kv.TableOptions{}), kv.ErrTwoGroups)
		require.ErrorIs(t, s.at(2).DropTable(ctx, "t"), kv.ErrTwoGroups)
		for c, end := range changes {
			require.Empty(t, c.Entry.Key)
			err = end
		}
		require.ErrorIs(t, err, kv.ErrTwoGroups)
		info, err := s.at(1).Table(ctx, "t")
		require.NoError(t, err)
		require.Equal(t, 1, info.Keys)
	})
}
