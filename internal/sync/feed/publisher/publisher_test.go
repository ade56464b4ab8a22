package publisher_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

// The sizes are so small that a few entries fill a frame, and a few dozen frames the ring buffer.
const chunkBytes, ringBytes = 100, 16 << 10

// rig is a publisher over a fake core with the eventual table t and the strong tables s1 and s2.
type rig struct {
	*fakeCore
	t         *testing.T
	publisher *publisher.Publisher
	metrics   publisher.Metrics
	// forbidden holds the names of the tables that the user may not read.
	forbidden sync.Map
	isRevoked atomic.Bool
	memory    *memlimit.Limit
	ctx       context.Context //nolint:containedctx // it ends the rig's feeds
	feeds     sync.WaitGroup
	erasures  atomic.Uint64
}

// newRig returns a rig for a test in virtual time, and checks at the test's end that nothing is left.
func newRig(t *testing.T) *rig {
	t.Helper()
	return newRigFor(t, time.Minute)
}

// newRigFor is newRig with another limit of its time.
func newRigFor(t *testing.T, limit time.Duration) *rig {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	r := &rig{fakeCore: &fakeCore{tables: map[string]feed.Table{}}, t: t, ctx: ctx, memory: memlimit.New(memlimit.MinBytes)}
	r.publisher = publisher.New(publisher.Config{
		Source: r.fakeCore, Devices: r.fakeCore, ChunkBytes: chunkBytes, RingBytes: ringBytes, MaxFeeds: 4, Metrics: &r.metrics, Memory: r.memory,
		Erasures: r.erasures.Load,
	})
	for _, name := range []string{"t", "s1", "s2"} {
		r.create(name)
	}
	t.Cleanup(func() {
		cancel()
		r.feeds.Wait()
		require.Zero(t, r.numOpen)
		require.Zero(t, r.metrics.Feeds.Load())
		require.Zero(t, r.metrics.RingBytes.Load())
		require.Equal(t, map[memlimit.Use]int64{memlimit.Requests: 0}, r.memory.Usage())
	})
	return r
}

// pipeSink has no buffer, so a replica that does not read blocks its connection at once.
type pipeSink struct{ *io.PipeWriter }

func (pipeSink) Flush() error { return nil }

func (r *rig) client() publisher.Client {
	return publisher.Client{
		User: "anna",
		MayRead: func(table string) bool {
			_, isForbidden := r.forbidden.Load(table)
			return !isForbidden && !r.isRevoked.Load()
		},
		CheckLogin: func() error {
			if r.isRevoked.Load() {
				return errors.New("revoked")
			}
			return nil
		},
	}
}

func (r *rig) open(req feed.Request) *feedtest.Reader {
	from, to := io.Pipe()
	context.AfterFunc(r.ctx, func() { _ = from.Close() })
	r.feeds.Go(func() { _ = to.CloseWithError(r.publisher.Serve(r.ctx, r.client(), req, pipeSink{to})) })
	return feedtest.NewReader(r.t, from, func(id string, s feed.Sync) error { return r.publisher.Sync("anna", id, s) })
}

// follow opens a feed of existing tables, and reads their catch-ups.
func (r *rig) follow(tables ...string) *feedtest.Reader {
	f := r.open(feed.Request{Tables: tables})
	f.Until("synced " + slices.Max(tables))
	return f
}

func (r *rig) fill(table string, keys int) {
	for i := range keys {
		r.write(fmt.Sprintf("%s k%d=v", table, i))
	}
}

func TestFullCopyIsFollowedByLiveChanges(t *testing.T) {
	for _, table := range []string{"t", "s1"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.write(table + " a=1")
			f := r.open(feed.Request{Tables: feed.Selection{table}})
			require.Equal(t, "a", f.First.Cluster.Self)
			require.Equal(t, []string{"begin " + table, "full " + table, "catch-up " + table + " a=1", "synced " + table}, f.Until("synced "+table))
			r.write(table + " b=2")
			r.write(table + " a=")
			r.write("s2 unselected=1")
			require.Equal(t, []string{"live " + table + " b=2", "live " + table + " -a"}, f.Sync())
		})
	}
}

func TestAReplicaGetsOverlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const want = `=overlap ["" "/x"] of 3`
		r := newRig(t)
		r.write("t a=overlap")
		f := r.open(feed.Request{Tables: feed.Selection{"t"}})
		require.Contains(t, f.Until("synced t"), "catch-up t a"+want)
		r.write("t b=overlap")
		r.write("t c=1")
		require.Equal(t, []string{"live t b" + want, "live t c=1"}, f.Sync())
	})
}

func TestOnlyADeviceGetsTheAncestorsOfTheLineage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		request := feed.Request{Tables: feed.Selection{"absent", "t"}}
		for f, want := range map[*feedtest.Reader]feed.Lineage{
			r.open(request):        {Origins: []uint64{1}},
			r.shop().open(request): {Origins: []uint64{1}, Ancestors: []uint64{3}, AcceptedAt: 1},
		} {
			for numClusters := 0; numClusters < 2; { // with the absence, and with the copy
				if c := f.Next().Cluster; c != nil {
					require.Equal(t, want, c.Lineage)
					numClusters++
				}
			}
		}
	})
}

func TestReplicaResumesWithOnlyWhatHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.write("t old=1", "s1 old=1")
		f := r.follow("s1", "t")
		f.Sync()
		r.catchUp = func(context.Context) error { return errors.New("a resume needs no peers") }
		r.write("t new=2", "s1 old=")
		want := []string{"begin s1", "begin t", "resume s1", "catch-up s1 -old", "synced s1", "resume t", "catch-up t new=2", "synced t"}
		<-time.After(time.Second)
		require.Equal(t, want, r.open(f.Resumption("s1", "t")).Until("synced t"))
		require.EqualValues(t, 2, r.metrics.Resumes.Load())

		r.catchUp = nil
		r.change(func() { r.floor = r.version })
		require.Subset(t, r.open(f.Resumption("s1", "t")).Until("synced t"), []string{"full s1", "full t", "catch-up t old=1"})
	})
}

// Otherwise the core could announce the drop of the earlier table, and the replica would lose its copy.
func TestCoreWithAnEarlierTableOfTheSameNameCatchesUpBeforeItAnnounces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.catchUp = func(ctx context.Context) error {
			r.change(func() { delete(r.tables, "t") })
			<-time.After(100 * time.Millisecond)
			r.change(func() { r.version, r.tables["t"] = 4, feed.Table{Name: "t", ID: 4} })
			return ctx.Err()
		}
		f := r.open(feed.Request{Tables: feed.Selection{"t"}, Copies: []feed.Copy{{Table: "t", ID: 4, Token: "4"}}})
		require.Equal(t, []string{"begin t"}, f.Until("begin t"))
		require.Equal(t, []string{"resume t"}, feedtest.Lines(f.Next())[:1])
	})
}

func TestLaggingCoreCatchesUpBeforeItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.catchUp = func(context.Context) error {
			r.write("t a=1")
			r.write("t b=2")
			return nil
		}
		f := r.open(feed.Request{Tables: feed.Selection{"t"}, Copies: []feed.Copy{{Table: "t", ID: 1, Token: "4"}}})
		require.Subset(t, f.Until("synced t"), []string{"resume t", "catch-up t b=2"})

		r.catchUp = func(context.Context) error {
			r.create("u")
			return nil
		}
		f = r.open(feed.Request{Tables: feed.Selection{"u"}, Copies: []feed.Copy{{Table: "u", ID: 6, Token: "6"}}})
		require.Equal(t, []string{"begin u", "resume u", "synced u"}, f.Until("synced u"), "it is never announced as absent")
	})
}

func TestCoreThatCannotCatchUpRefusesAndIsNotSilentMeanwhile(t *testing.T) {
	for _, req := range []feed.Request{
		{Tables: feed.Selection{"t"}},
		{Tables: feed.Selection{"s1"}, Copies: []feed.Copy{{Table: "s1", ID: 2}}, Strong: feed.Position{History: 1, Version: 99}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.catchUp = func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			}
			f, began := r.open(req), time.Now()
			require.Equal(t, feed.NotReady, f.Refusal())
			require.Equal(t, 5*time.Second, time.Since(began).Round(time.Second))
			require.GreaterOrEqual(t, len(f.Frames), 5)
			require.Zero(t, r.metrics.FullCopies.Load())
		})
	}
}

func TestPeerThatConnectsDuringTheCatchUpDoesNotMakeAMajority(t *testing.T) {
	for table, line := range map[string]string{"t": "full t", "gone": "absent gone"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.catchUp = func(context.Context) error {
				r.change(func() { r.reachesB = true })
				return nil
			}
			f := r.open(feed.Request{Tables: feed.Selection{table}, Copies: []feed.Copy{{Table: table, ID: 1, Token: "99"}}})
			f.Until(line)
			require.False(t, f.Frames[len(f.Frames)-1].Cluster.IsMajority())
			<-time.After(2 * time.Second)
			f.Sync()
			require.True(t, slices.ContainsFunc(f.Frames, func(f feed.Frame) bool { return f.Cluster != nil && f.Cluster.IsMajority() }))
		})
	}
}

func TestSyncWaitsForAKeyThatMovesToTheEndOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		moves := 0
		r.afterVisit = func() {
			if moves++; moves < 30 {
				r.write(fmt.Sprintf("t filler%d=v", moves))
				r.write(fmt.Sprintf("t hot=%d", moves))
			}
		}
		f := r.follow("t")
		r.write("t first=v")
		r.write("t hot=0")
		require.Contains(t, f.Sync(), "live t hot=29")
	})
}

func TestFramesEndBetweenTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.follow("s1", "s2")
		for i := range 40 {
			r.write(fmt.Sprintf("s1 k=%d", i), fmt.Sprintf("s1 l=%d", i), fmt.Sprintf("s2 k=%d", i))
		}
		f.Frames = nil
		require.Len(t, f.Sync(), 120)
		require.Greater(t, len(f.Frames), 5)
		for _, frame := range f.Frames {
			last := frame.Strong.Version - 4
			require.Subset(t, feedtest.Lines(frame), []string{fmt.Sprint("live s1 l=", last), fmt.Sprint("live s2 k=", last)})
			require.Zero(t, len(feedtest.Lines(frame))%3)
		}
	})
}

func TestTransformIsAnnouncedNoLaterThanTheTransactionsAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.follow("s1", "s2")
		r.create("s1")
		r.fill("s2", 12)
		lines := f.Until("synced s1")
		require.Equal(t, "begin s1", lines[0])
		require.Subset(t, lines, []string{"full s1", "live s2 k11=v"})
	})
}

func TestTablesAreAnnouncedAsTheyChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.open(feed.Request{Tables: feed.Selection{"u*", "later"}})
		require.Equal(t, []string{"absent later"}, f.Sync())
		r.create("u1")
		require.Equal(t, []string{"begin u1", "full u1", "synced u1"}, f.Until("synced u1"))
		r.change(func() {
			r.tables["u1"] = feed.Table{Name: "u1", ID: r.tables["u1"].ID, Options: kv.TableOptions{TTL: "1h"}}
			r.tables["u2"] = feed.Table{Name: "u2", ID: 99, Options: kv.TableOptions{Local: true}}
		})
		r.write("u2 private=1")
		require.Equal(t, []string{"alter u1", "local u2"}, f.Sync())
		r.change(func() {
			delete(r.tables, "u1")
			delete(r.tables, "u2")
		})
		require.Equal(t, []string{"absent u1", "absent u2"}, f.Sync())
		require.Empty(t, f.Sync())
		require.Equal(t, []string{"begin s1", "begin t"}, f.Sync("t", "s1"))
	})
}

func TestReplicaGetsOnlyWhatItsUserMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.forbidden.Store("s1", true)
		r.forbidden.Store("s2", true)
		f := r.open(feed.Request{Tables: feed.Selection{"*", "s2"}})
		require.Equal(t, []string{"forbidden s2", "begin t", "full t", "synced t"}, f.Until("synced t"), "s1 is not even named")
		r.forbidden.Store("t", true)
		r.write("t secret=1", "s1 secret=1")
		require.Equal(t, []string{"forbidden t"}, f.Until("forbidden t"))
		r.forbidden.Delete("t")
		require.Equal(t, []string{"begin t", "full t", "catch-up t secret=1", "synced t"}, f.Until("synced t"))

		r.isRevoked.Store(true)
		f.Frames = nil
		require.Equal(t, feed.Unauthorized, f.Refusal())
		require.Len(t, f.Frames, 1, "the replica is not told to drop its tables")
	})
}

func TestCatchUpStopsWhenTheRightIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 100)
		f := r.open(feed.Request{Tables: feed.Selection{"t"}})
		f.Until("full t")
		r.forbidden.Store("t", true)
		require.Less(t, len(f.Until("forbidden t")), 10, "only the frame that was being written")
		require.Empty(t, f.Sync())
	})
}

func TestStoppedReplicaDelaysNobodyAndIsToldToReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 30)
		stopped := r.open(feed.Request{Tables: feed.Selection{"t"}})
		stopped.Until("full t") // and so it stops within its catch-up
		f := r.follow("t")
		for i := range 50 {
			r.write(fmt.Sprintf("t k=%d%s", i, strings.Repeat(" ", 500)))
			began := time.Now()
			require.Equal(t, []string{fmt.Sprint("live t k=", i)}, f.Sync())
			require.LessOrEqual(t, time.Since(began), 20*time.Millisecond)
			require.LessOrEqual(t, r.metrics.RingBytes.Load(), int64(ringBytes))
		}
		require.Equal(t, feed.Overrun, stopped.Refusal())
	})
}

func TestCatchUpWaitsForMemoryAndReservesWhatASlowReplicaHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 30)
		r.memory.Force(memlimit.MinBytes)
		time.AfterFunc(time.Second, func() { r.memory.Release(memlimit.MinBytes) })
		began := time.Now()
		r.open(feed.Request{Tables: feed.Selection{"t"}}).Until("full t")
		require.GreaterOrEqual(t, time.Since(began), time.Second)
		synctest.Wait()
		require.GreaterOrEqual(t, r.memory.Usage()[memlimit.Requests], int64(chunkBytes))
	})
}

func TestLiveChangesOvertakeACatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 100)
		f := r.open(feed.Request{Tables: feed.Selection{"t"}})
		f.Until("full t")
		r.write("t new=1")
		<-time.After(50 * time.Millisecond)
		require.Less(t, len(f.Until("live t new=1")), 10)
	})
}

func TestFirstFrameCountsTheOtherFeedsThatSelectTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		require.Zero(t, r.open(feed.Request{}).First.Replicas)
		require.Zero(t, r.follow("t").First.Replicas)
		require.Equal(t, 1, r.open(feed.Request{}).First.Replicas)
	})
}

func TestLagGrowsWhileAReplicaIsStoppedAndEndsWithItsReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.follow("s1", "t")
		for i := range 4 {
			r.write("t k=v")
			r.write("s1 k=v")
			r.write("s2 unselected=v")
			<-time.After(time.Second)
			require.EqualValues(t, 2*(i+1), r.publisher.Replicas()[0].Lag)
		}
		require.Equal(t, kv.ReadReplicaSilent, r.publisher.Replicas()[0].State)
		require.Len(t, f.Sync(), 8)
		require.NoError(t, r.publisher.Sync("anna", f.First.Feed, feed.Sync{ID: 9, Report: feed.Report{Changes: 8, IsCaughtUp: true}}))
		require.Equal(t, []kv.ReadReplica{{User: "anna", State: kv.ReadReplicaFollowing, Tables: []string{"s1", "t"}}}, r.publisher.Replicas())
	})
}

func TestChangeIsReadOnceForAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		feeds := []*feedtest.Reader{r.follow("t"), r.follow("t"), r.follow("t"), r.follow("t")}
		r.write("t k=1")
		for _, f := range feeds {
			require.Equal(t, []string{"live t k=1"}, f.Sync())
		}
		r.change(func() { require.Equal(t, 1, r.numVisits) })
		require.ErrorIs(t, r.publisher.Serve(r.ctx, r.client(), feed.Request{}, nil), kv.ErrOverloaded)
	})
}

func TestChangesThatTheCoreHasLostEndOnlyTheFeedsOfTheirTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		eventual, strong, other := r.follow("t"), r.follow("s1"), r.open(feed.Request{})
		r.write("t k=1", "s1 k=1")
		r.change(func() { r.floor = r.version })
		require.Equal(t, feed.Overrun, eventual.Refusal())
		require.Equal(t, feed.Overrun, strong.Refusal())
		require.Empty(t, other.Sync())
	})
}

func TestUrgentSyncIsAnsweredAtOnceAndFlushesOnlyItsFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f, other := r.follow("t"), r.follow("t")
		other.Sync() // a regular step has just ended
		require.NoError(t, r.publisher.Sync("anna", other.First.Feed, feed.Sync{ID: 7}))
		began := time.Now()
		for id := uint64(1); id <= 2; id++ {
			r.write(fmt.Sprint("t k=", id))
			require.NoError(t, r.publisher.Sync("anna", f.First.Feed, feed.Sync{ID: id, IsUrgent: true}))
			answer := f.Next()
			require.Equal(t, id, answer.Answered)
			require.Equal(t, []string{fmt.Sprint("live t k=", id)}, feedtest.Lines(answer))
		}
		require.Less(t, time.Since(began), 2*time.Millisecond)
		require.EqualValues(t, 7, other.Next().Answered)
		require.Equal(t, 20*time.Millisecond, time.Since(began))
	})
}

func TestOnlyTheFeedsUserMaySyncAndOnlyOnceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		id := r.follow("t").First.Feed
		require.ErrorIs(t, r.publisher.Sync("bob", id, feed.Sync{ID: 1}), publisher.ErrNoFeed)
		require.ErrorIs(t, r.publisher.Sync("anna", "other", feed.Sync{ID: 1}), publisher.ErrNoFeed)
		var many feed.Selection
		for i := range feed.MaxPatterns {
			many = append(many, fmt.Sprint("u", i))
		}
		require.ErrorIs(t, r.publisher.Sync("anna", id, feed.Sync{ID: 1, Tables: many}), feed.ErrMalformed)
		require.NoError(t, r.publisher.Sync("anna", id, feed.Sync{ID: 1}))
		require.ErrorIs(t, r.publisher.Sync("anna", id, feed.Sync{ID: 2}), publisher.ErrSyncPending)
	})
}

func TestStrongTableWithoutAReplicaIsNeitherAbsentNorSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.pending = []string{"s1"}
		f := r.open(feed.Request{Tables: feed.Selection{"s1"}})
		require.Empty(t, r.follow("t").Sync(), "eventual tables do not wait")
		time.AfterFunc(2*time.Second, func() { r.change(func() { r.pending = nil }) })
		require.Equal(t, []string{"begin s1"}, f.Sync())

		r.change(func() { r.pending = []string{"s1"} })
		require.Equal(t, feed.NotReady, r.open(feed.Request{Tables: feed.Selection{"s1"}}).Refusal())
	})
}

func TestCoreThatIsNotReadyRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.open(feed.Request{})
		r.change(func() { r.tables = nil })
		require.Equal(t, feed.NotReady, f.Refusal())
		require.ErrorIs(t, r.publisher.Serve(r.ctx, r.client(), feed.Request{}, nil), kv.ErrNotReady)
	})
}

func TestIdlePublisherStepsWithPeriodicSyncsUntilSomethingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.follow("t")
		syncDelayAfter := func(pause time.Duration) time.Duration {
			<-time.After(pause)
			began := time.Now()
			f.Sync()
			return time.Since(began)
		}
		syncDelayAfter(time.Second) // a step of the idle publisher has just ended
		require.Zero(t, syncDelayAfter(25*time.Millisecond), "a step is due")
		require.Equal(t, 35*time.Millisecond, syncDelayAfter(5*time.Millisecond), "no step is due")

		for i, want := range []time.Duration{40 * time.Millisecond, 20 * time.Millisecond} {
			began := time.Now()
			r.write(fmt.Sprint("t k=", i))
			f.Until(fmt.Sprint("live t k=", i))
			require.Equal(t, want, time.Since(began))
		}
		require.Equal(t, 15*time.Millisecond, syncDelayAfter(25*time.Millisecond), "it is no longer idle")
	})
}
