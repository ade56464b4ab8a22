package publisher_test

import (
	"context"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// ResumeKeys leaves it to the publisher to hold back the other keys.
func (c *fakeCore) ResumeKeys(ctx context.Context, t feed.Table, token string, _ access.Keys) (feed.Log, error) {
	return c.Resume(ctx, t, token)
}

func (c *fakeCore) OpenTable(_ context.Context, t feed.Table) (feed.TableReader, error) {
	return fakeTable{c, t.ID}, nil
}

// HasDelivery takes the delivery's context for its value.
func (c *fakeCore) HasDelivery(d push.Delivery) (has bool) {
	c.change(func() {
		has = slices.ContainsFunc(c.writes, func(w fakeWrite) bool { return w.key == d.Key && w.value == d.Context })
	})
	return has
}

type fakeTable struct {
	core *fakeCore
	id   uint64
}

func (t fakeTable) current() (all []fakeWrite) {
	t.core.change(func() { all = latest(t.core.writes, t.id, 0) })
	return all
}

func (t fakeTable) Keys(keys access.Keys) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, w := range t.current() {
			if keys.Has(w.key) && !yield(w.key) {
				return
			}
		}
	}
}

func (t fakeTable) Count(keys access.Keys) int { return len(slices.Collect(t.Keys(keys))) }

func (t fakeTable) Sums(ctx context.Context, keys access.Keys, buckets int) ([]uint64, error) {
	return feedtest.Sums(ctx, t, keys, buckets)
}

func (t fakeTable) Get(_ context.Context, key string) (kv.Entry, error) {
	all := t.current()
	return *all[slices.IndexFunc(all, func(w fakeWrite) bool { return w.key == key })].entry(), nil
}

// shop is the user of a device. It has the same rights in every table.
type shop struct {
	rig *rig
	// received counts the bytes of its feeds, and checks the times that its rights were looked up.
	received, checks atomic.Int64
	// onCheck, if set, runs at each of those.
	onCheck func(access.Role)
	// onWrite, if set, gets each write to its feeds.
	onWrite func([]byte)

	mu          sync.Mutex
	read, write access.Keys
}

func (r *rig) shop(prefixes ...string) *shop {
	s := &shop{rig: r}
	s.grant(prefixes...)
	return s
}

// grant lets the user read the prefixes, or everything if there are none.
func (s *shop) grant(prefixes ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read = access.Keys{All: len(prefixes) == 0, Prefixes: prefixes}
}

func (s *shop) keys(role access.Role, _ string, o kv.TableOptions) access.Keys {
	if s.checks.Add(1); s.onCheck != nil {
		s.onCheck(role)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.read.All && !kinds.IsPlain(o):
		return access.Keys{}
	case role == access.Write:
		return s.write
	}
	return s.read
}

type countingSink struct {
	pipeSink

	shop *shop
}

func (s countingSink) Write(p []byte) (int, error) {
	s.shop.received.Add(int64(len(p)))
	if s.shop.onWrite != nil {
		s.shop.onWrite(p)
	}
	return s.pipeSink.Write(p)
}

func (s *shop) open(req feed.Request) *feedtest.Reader {
	r := s.rig
	client := publisher.Client{User: "shop", Keys: s.keys, MayRead: func(table string) bool { return s.keys(access.Read, table, kv.TableOptions{}).All }}
	from, to := io.Pipe()
	context.AfterFunc(r.ctx, func() { _ = from.Close() })
	req.IsDevice = true
	r.feeds.Go(func() {
		_ = to.CloseWithError(r.publisher.Serve(r.ctx, client, req, countingSink{pipeSink{to}, s}))
	})
	return feedtest.NewReader(r.t, feed.Decompress(from), func(id string, s feed.Sync) error { return r.publisher.Sync("shop", id, s) })
}

// follow opens a feed of the table t, and returns it with the first copy.
func (s *shop) follow() (*feedtest.Reader, *feedtest.Copy) {
	f, c := s.open(feed.Request{Tables: feed.Selection{"t"}}), feedtest.NewCopy("t")
	f.CatchUp(c)
	return f, c
}

func pause(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestDeviceGetsOnlyItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 100)
		r.write("t a/1=1")
		r.write("t b/1=1")
		s := r.shop("a/", "c/")
		f, c := s.follow()
		require.Equal(t, []string{"a/1=1"}, c.Lines())
		for _, frame := range f.Frames {
			require.False(t, slices.ContainsFunc(frame.Sections, func(s feed.Section) bool { return s.Buckets > 1 }), "the other keys are counted")
		}
		for _, w := range []string{"t c/1=overlap", "t b/1=", "t a/1=", "t a=1", "t b/2=overlap"} {
			r.write(w)
		}
		require.Equal(t, []string{"live t -a/1", `live t c/1=overlap ["" "/x"] of 3`}, f.Sync())

		req := f.Resumption("t")
		r.write("t b/2=")
		r.write("t a/2=2")
		pause(time.Second)
		require.Equal(t, []string{"begin t", "resume t", "catch-up t a/2=2", "synced t"}, s.open(req).Until("synced t"))
	})
}

func TestPrefixRightRevealsNoOtherKindOfTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.write("s1 a/1=1")
		f := r.shop("a/").open(feed.Request{Tables: feed.Selection{"s*"}})
		require.Empty(t, f.Sync())
		require.Equal(t, []string{"forbidden s1"}, f.Sync("s1"))
	})
}

func TestWritesOfOtherKeysNeitherWakeADeviceNorCostItBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s := r.shop("a/")
		f, _ := s.follow()
		pause(time.Second)
		received, checks := s.received.Load(), s.checks.Load()
		for i := range 200 {
			r.write(fmt.Sprintf("t b/1=%d", i))
			pause(100 * time.Millisecond)
		}
		require.Equal(t, received, s.received.Load())
		require.Less(t, s.checks.Load()-checks, int64(50), "it checks its rights whenever it is woken")
		require.Zero(t, r.metrics.RingBytes.Load())
		require.Equal(t, kv.ReadReplicaCopying, r.publisher.Devices()[0].State, "it is not silent yet")
		r.write("t a/1=1")
		require.Equal(t, []string{"live t a/1=1"}, feedtest.Lines(f.Next()), "it needs no sync")
	})
}

func TestEachDeviceGetsExactlyItsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, random := newRig(t), rand.New(rand.NewPCG(1, 2))
		shops := []*shop{r.shop(), r.shop("a/"), r.shop("a/"), r.shop("a/a/", "b/"), r.shop("b/a/"), r.shop("bb/")}
		feeds := make([]*feedtest.Reader, len(shops))
		for i, s := range shops {
			feeds[i], _ = s.follow()
		}
		keys := []string{"a", "a/", "a/a/", "a/a/1", "a/b/1", "b/1", "b/a/1", "bb/1", "c"}
		for round := range 50 {
			changed := random.Perm(len(keys))[:1+random.IntN(3)]
			for _, k := range changed {
				r.write(fmt.Sprintf("t %s=%d", keys[k], round))
			}
			pause(time.Second / 10)
			for i, s := range shops {
				var want []string
				for _, k := range changed {
					if s.read.Has(keys[k]) {
						want = append(want, fmt.Sprintf("live t %s=%d", keys[k], round))
					}
				}
				require.ElementsMatch(t, want, feeds[i].SyncWith(feed.Sync{IsUrgent: true}))
			}
		}
	})
}

func TestDeviceMissesNoChangeWhileItsTableIsBeingAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s := r.shop("a/")
		write := sync.OnceFunc(func() {
			r.write("t a/1=1")
			<-time.After(time.Second)
		})
		s.onCheck = func(role access.Role) {
			if role == access.Write {
				write()
			}
		}
		require.Contains(t, s.open(feed.Request{Tables: feed.Selection{"t"}}).Until("compare t"), "live t a/1=1")
	})
}

func TestTokenOfAnIdleDeviceStaysUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigFor(t, time.Hour)
		s := r.shop("a/")
		f, _ := s.follow()
		r.write("t b/1=1")
		require.Empty(t, feedtest.Lines(f.Next()))
		r.change(func() { r.floor = r.version })
		require.Contains(t, r.shop("a/").open(f.Resumption("t")).Until("synced t"), "resume t")
		received := s.received.Load()
		pause(10 * time.Minute)
		require.Equal(t, received, s.received.Load(), "an unchanged token is not repeated")
	})
}

func TestChangedRightMakesKeysLeaveAndEnter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.write("t a/1=1")
		r.write("t b/1=1")
		s := r.shop("a/")
		f, c := s.follow()
		before := f.Resumption("t")
		s.grant("b/")
		r.write("t a/2=revoked")
		f.CatchUp(c)
		require.Equal(t, []string{"b/1=1"}, c.Lines())
		require.NotContains(t, fmt.Sprint(f.Frames), "a/2")

		s.mu.Lock()
		s.write = s.read
		s.mu.Unlock()
		alter := f.Next().Sections[0]
		require.Equal(t, feed.Alter, alter.Kind)
		require.Equal(t, []string{"b/"}, alter.Access.Write.Prefixes)

		for _, prefixes := range [][]string{{"b/"}, nil} {
			s.grant(prefixes...)
			require.Equal(t, []string{"begin t", "compare t"}, s.open(before).Until("compare t"), "the token is for other keys")
		}
	})
}

func TestAnswerConfirmsOnlyTheWritesThatItsFramesHave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f, _ := r.shop("a/").follow()
		ask := feed.Sync{IsUrgent: true, Deliveries: []push.Delivery{
			{Table: "t", Key: "a/1", Context: "1"}, {Table: "t", Key: "a/2", Context: "2"}, {Table: "t", Key: "b/1", Context: "unreadable"},
		}}
		r.write("t a/1=1")
		require.Equal(t, []string{"live t a/1=1"}, f.SyncWith(ask))
		require.Equal(t, []bool{true, false, true}, f.Frames[len(f.Frames)-1].Confirmed)
		r.write("t a/2=2")
		require.Equal(t, []string{"live t a/2=2"}, f.SyncWith(ask))
		require.Equal(t, []bool{true, true, true}, f.Frames[len(f.Frames)-1].Confirmed)
	})
}

func TestFeedConfirmsAPushAfterItsEntryWithoutASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f, _ := r.shop("a/").follow()
		had, lacked := push.Delivery{Table: "t", Key: "a/1", Context: "1"}, push.Delivery{Table: "t", Key: "a/2", Context: "2"}
		r.write("t a/1=1")
		r.publisher.Confirm("shop", f.First.Feed, []push.Delivery{had, lacked})
		require.Equal(t, []string{"live t a/1=1", "delivered t"}, f.Until("delivered t"))
		require.Contains(t, f.Frames[len(f.Frames)-1].Sections, feed.Section{Kind: feed.Delivered, Table: "t", Key: "a/1", Token: "1"})

		r.publisher.Confirm("stranger", f.First.Feed, []push.Delivery{had})
		r.publisher.Confirm("shop", f.First.Feed, slices.Repeat([]push.Delivery{had}, 7000))
		require.Empty(t, f.Sync(), "one is of another user, and the others are beyond the limit")
		for range 2 { // the room comes back, and a repeated write needs no change of the table
			r.publisher.Confirm("shop", f.First.Feed, slices.Repeat([]push.Delivery{had}, 4000))
			require.Len(t, f.Until("delivered t"), 4000)
		}
	})
}

func TestComparisonRemovesDeletedKeysAndSendsFewOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fill("t", 60)
		s := r.shop()
		f, c := s.follow()
		require.Len(t, c.Entries, 60)
		req := f.Resumption("t")
		req.Copies[0].MustCompare, c.Received = true, 0
		r.write("t k7=")
		s.open(req).CatchUp(c)
		require.Len(t, c.Entries, 59)
		require.Less(t, c.Received, 30)

		for key := range c.Entries {
			r.write("t " + key + "=")
		}
		s.open(req).CatchUp(c)
		require.Empty(t, c.Entries)
	})
}

func TestSumsOfACancelledComparisonAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		f := r.shop().open(feed.Request{Tables: feed.Selection{"t"}})
		f.Until("compare t")
		old := feed.NewSums(&f.Frames[len(f.Frames)-1].Sections[0])
		r.create("t")
		f.Until("compare t")
		current := feed.NewSums(&f.Frames[len(f.Frames)-1].Sections[0])
		require.Empty(t, append(f.SyncWith(feed.Sync{Sums: old}), f.Sync()...))
		require.Equal(t, []string{"synced t"}, append(f.SyncWith(feed.Sync{Sums: current}), f.Sync()...))
	})
}

func TestDevicesShareCompressedSectionsAndCopyStrongTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.write("s1 k=1")
		s, large := r.shop(), strings.Repeat("tea", 50_000)
		f, _ := s.follow()
		require.Equal(t, []string{"begin s1", "full s1", "catch-up s1 k=1", "synced s1"}, append(f.Sync("s1"), f.Sync()...))
		for _, table := range []string{"t", "s1"} {
			r.write(table + " k=" + large)
			require.Equal(t, []string{"live " + table + " k=" + large}, f.Sync())
		}
		require.Less(t, s.received.Load(), int64(len(large)/20))
		require.EqualValues(t, s.received.Load(), r.metrics.SentBytes.Load())
	})
}

func TestDevicesAreNotBalancedAndHaveTheirOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s := r.shop()
		for range 5 {
			f, _ := s.follow()
			f.SyncWith(feed.Sync{Report: feed.Report{IsCaughtUp: true}})
		}
		pause(time.Second)
		received := s.received.Load()
		r.publisher.AskToMove()
		pause(10 * time.Second)
		require.Equal(t, received, s.received.Load())
		require.Zero(t, r.follow("t").First.Replicas)
	})
}
