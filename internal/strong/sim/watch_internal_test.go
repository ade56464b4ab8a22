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
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// following is a watch of the table t that an actor consumes. It wraps the node, to count calls.
type following struct {
	*process
	calls int
	// seen lists the keys and marks, except progress marks. token is the latest token, and err the
	// error that ended the watch.
	seen  []string
	token string
	err   error
}

func (f *following) Call(ctx context.Context, call strong.Call) strong.Reply {
	f.calls++
	return f.process.Call(ctx, call)
}

// follow starts a watch, and returns once it has caught up. The watch pauses after each change.
func (s *scenario) follow(ctx context.Context, n *node, pattern, since string, pause time.Duration) *following {
	f := &following{process: n.process}
	changes, err := tables.New(f).WatchSince(ctx, "t", kv.Pattern{Key: pattern}, since)
	require.NoError(s.t, err)
	s.spawn(func() {
		for c, err := range changes {
			if f.err = err; err != nil {
				return
			}
			if f.token = c.Token; c.Mark != kv.Progressed {
				f.seen = append(f.seen, string(c.Mark)+c.Entry.Key)
				s.sleep(pause)
			}
		}
	})
	s.sleep(100*ms + pause)
	return f
}

// withBusyTable runs a scenario with a short change log. overrun overflows that log with writes to
// another table.
func withBusyTable(t *testing.T, script func(ctx context.Context, s *scenario, overrun func())) {
	t.Helper()
	withTable(t, 1, shard.Rules{ChangeLogBytes: 1000}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).CreateTable(ctx, "busy", kv.TableOptions{}))
		script(ctx, s, func() {
			for i := range 100 {
				s.fill("busy", strconv.Itoa(i))
			}
		})
	})
}

func TestIdleWatchIsNeitherWokenNorOverrunByWritesToOtherKeys(t *testing.T) {
	t.Parallel()
	withBusyTable(t, func(ctx context.Context, s *scenario, overrun func()) {
		f := s.follow(ctx, s.nodes[1], "a*", kv.SinceNow, 0)
		before := f.calls
		took := s.takes(func() {
			overrun()
			for i := range 100 {
				s.fill("t", "b"+strconv.Itoa(i))
			}
		})
		require.LessOrEqual(t, f.calls-before, 1+int(took/time.Second))
		s.fill("t", "a1", "b")
		overrun()
		s.fill("t", "a2")
		s.sleep(50 * ms)
		require.NoError(t, f.err)
		require.Equal(t, []string{"synced", "a1", "a2"}, f.seen)

		overrun()
		s.sleep(8 * time.Second)
		token := f.token
		s.fill("t", "a3")
		s.converge()
		require.Equal(t, []string{"a3", "synced"}, s.follow(ctx, s.nodes[2], "a*", token, 0).seen, "its token has kept up")
	})
}

func TestWatchSinceATokenThatABusyTableHasOverrunBeginsWithAReset(t *testing.T) {
	t.Parallel()
	withBusyTable(t, func(ctx context.Context, s *scenario, overrun func()) {
		s.fill("t", "a", "b")
		token := s.follow(ctx, s.nodes[0], "", kv.SinceNow, 0).token
		require.NoError(t, errOf(s.at(0).Delete(ctx, "t", []string{"a"}, kv.WriteOptions{})))
		overrun()
		f := s.follow(ctx, s.nodes[1], "", token, 0)
		require.NoError(t, f.err)
		require.Equal(t, []string{"reset", "b", "synced"}, f.seen)
	})
}

func TestSlowWatchMissesNothingOrEndsAsCompacted(t *testing.T) {
	t.Parallel()
	withBusyTable(t, func(ctx context.Context, s *scenario, overrun func()) {
		const pause = 12 * time.Second // the watch's registration has expired by then
		f := s.follow(ctx, s.nodes[1], "", kv.SinceNow, pause)
		s.fill("t", "a")
		s.sleep(pause - time.Second)
		s.fill("t", "b")
		s.sleep(2 * time.Second)
		s.fill("t", "c")
		overrun()
		s.sleep(pause)
		require.Equal(t, []string{"synced", "a", "b"}, f.seen)
		require.ErrorIs(t, f.err, kv.ErrCompacted)
	})
}

func TestWatchSeesTheChangesThatASnapshotBrings(t *testing.T) {
	t.Parallel()
	withNodes(t, slices.Repeat([]strong.Config{{Tuning: shard.Tuning{KeepLog: 300 * ms}}}, 3), func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
		s.converge()
		leader, n := s.leader(), s.follower(0)
		f := s.follow(kv.WithCallOptions(t.Context(), kv.CallOptions{Local: true}), n, "", kv.SinceNow, 0)
		installed := s.counts[string(shard.Installed)]
		s.net.isolate(n, 8*time.Second)
		require.NoError(t, errOf(putOne(t.Context(), s.at(leader.index), "v")))
		s.sleep(12 * time.Second)
		require.Greater(t, s.counts[string(shard.Installed)], installed)
		require.NoError(t, f.err, "a local watch needs no majority")
		require.Equal(t, []string{"synced", "k"}, f.seen)
	})
}

func TestWatchFailsWithinSecondsAtANodeThatIsCutOffAndOutlastsAnElection(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			lost := []*node{s.leader(), s.follower(0)}[seed%2]
			cutOff, other := s.follow(ctx, lost, "", kv.SinceNow, 0), s.follow(ctx, s.follower(1), "", kv.SinceNow, 0)
			s.sleep(s.upTo(3 * time.Second))
			s.net.isolate(lost, time.Minute)
			require.True(t, s.within(7*time.Second, func() bool { return cutOff.err != nil }))
			require.ErrorIs(t, cutOff.err, kv.ErrNoQuorum)
			require.NoError(t, errOf(putOne(ctx, s.at(s.leader().index), "v")))
			s.sleep(time.Second)
			require.NoError(t, other.err)
			require.Equal(t, []string{"synced", "k"}, other.seen)
		})
	}
}

func TestSlowWatchOfADroppedTableEndsWhereItsValuesAreGone(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		began := s.nodes[0].status(strong.Data).Version
		quick := s.follow(ctx, s.nodes[1], "*", kv.SinceNow, 0)
		slow := s.follow(ctx, s.nodes[2], "*", kv.SinceNow, time.Minute)
		s.fill("t", "a")
		s.sleep(time.Second) // the slow watcher has read a, and pauses
		s.fill("t", "b")
		require.NoError(t, s.at(0).DropTable(ctx, "t"))
		require.NoError(t, s.at(0).Tidy(ctx))
		s.sleep(70 * time.Second)

		require.Equal(t, []string{"synced", "a", "b"}, quick.seen)
		require.Equal(t, []string{"synced", "a"}, slow.seen)
		require.ErrorIs(t, quick.err, kv.ErrNoTable)
		require.ErrorIs(t, slow.err, kv.ErrNoTable)
		for _, n := range s.nodes {
			var discarded []string
			_, err := n.client().Changes(ctx, began, func(e shard.Entry) {
				if e.Fate == shard.Discarded {
					discarded = append(discarded, e.Key.Name())
				}
			})
			require.NoError(t, err)
			require.Equal(t, []string{"a", "b"}, discarded)
		}
	})
}
