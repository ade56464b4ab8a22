package publisher_test

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// withOffer returns the request of a device whose token is too old, with the sums of its copy.
func withOffer(f *feedtest.Reader, c *feedtest.Copy, buckets int) feed.Request {
	req, sums := f.Resumption("t"), feed.Sums{Buckets: make([]uint64, buckets)}
	for e := range maps.Values(c.Entries) {
		sums.Add(&e)
	}
	req.Copies[0].MustCompare = true
	req.Opening = &feed.Opening{Sums: map[string][]uint64{"t": sums.Buckets}}
	return req
}

func comparisonOf(f *feedtest.Reader) (compare feed.Section) {
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			if s.Kind == feed.Compare {
				compare = s
			}
		}
	}
	return compare
}

func TestOpeningIsAnsweredAfterTheCatchUpWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s := r.shop("a/")
		f, _ := s.follow()
		r.write("t a/1=1")
		req, began := f.Resumption("t", "none"), time.Now() // virtual, so it advances only while all are waiting
		req.Opening = &feed.Opening{Identity: "{}"}
		f = s.open(req)
		require.Equal(t, []feed.Section{{Kind: feed.Identity, Token: "{}"}}, f.First.Sections)
		require.Subset(t, f.UntilAnswer(), []string{"absent none", "resume t", "synced t"})

		f = s.open(feed.Request{Tables: feed.Selection{"none"}, Opening: &feed.Opening{}})
		require.Equal(t, []string{"absent none"}, f.UntilAnswer())
		require.Zero(t, time.Since(began))
	})
}

func TestOfferedSumsAreUsedIfTheyAreFineEnoughAndOfTheSameKeys(t *testing.T) {
	for name, c := range map[string]struct {
		buckets  int
		prefixes []string
		isUsed   bool
	}{"as wanted": {8, nil, true}, "half": {4, nil, true}, "finer": {64, nil, true}, "coarse": {2, nil, false}, "other keys": {8, []string{"a/"}, false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.fill("t", 100)
				s := r.shop()
				f, copied := s.follow()
				req, began := withOffer(f, copied, c.buckets), time.Now()
				r.write("t a/1=1")
				s.grant(c.prefixes...)
				f = s.open(req)
				lines := f.UntilAnswer()
				compare := comparisonOf(f)
				require.Equal(t, c.isUsed, compare.Comparison == feed.OfferedComparison)
				if !c.isUsed {
					lines = f.SyncWith(feed.Sync{IsUrgent: true, Sums: feed.NewSums(&compare)})
				}
				require.Contains(t, lines, "synced t")
				require.Zero(t, time.Since(began))
				for _, frame := range f.Frames {
					copied.Apply(frame)
				}
				require.Contains(t, copied.Lines(), "a/1=1")
			})
		})
	}
}

func TestOpeningIsAnsweredWhileACatchUpWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.catchUp = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		f := r.shop().open(feed.Request{Tables: feed.Selection{"t"}, Opening: &feed.Opening{}})
		require.Equal(t, []string{"begin t"}, f.UntilAnswer())
	})
}

func TestAnswerThatFollowsACatchUpComesAfterAllThatThisHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.create("u")
		s := r.shop()
		f, copied := s.follow()
		catchUpContinues, stepContinues, numVisits := make(chan struct{}), make(chan struct{}), 0
		r.catchUp = func(context.Context) error {
			<-catchUpContinues
			return nil
		}
		r.afterVisit = func() {
			if numVisits++; numVisits == 2 {
				<-stepContinues
			}
		}
		req := withOffer(f, copied, 1)
		req.Tables = feed.Selection{"t", "u"}
		f = s.open(req)
		f.UntilAnswer()

		// The sync's step reads k=1 and stalls in the other table. Meanwhile the catch-up reads k=2.
		r.write("t k=1")
		r.write("u k=1")
		require.NoError(t, r.publisher.Sync("shop", f.First.Feed, feed.Sync{ID: 2, IsUrgent: true}))
		synctest.Wait()
		r.write("t k=2")
		close(catchUpContinues)
		lines := f.Until("synced t")
		close(stepContinues)
		for f.Frames[len(f.Frames)-1].Answered != 2 {
			lines = append(lines, feedtest.Lines(f.Next())...)
		}
		require.Subset(t, lines, []string{"live t k=1", "live t k=2"})
	})
}

func TestDeviceIsNotListedUnderAnotherUserThanItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for _, user := range []string{"shop", "anna"} {
			report := feed.Report{DeviceID: user, Pending: &kv.PendingSummary{}}
			r.shop().open(feed.Request{Tables: feed.Selection{"none"}, Opening: &feed.Opening{User: user, Report: report}}).UntilAnswer()
		}
		var ids []string
		for _, d := range r.publisher.Devices() {
			ids = append(ids, d.Device.ID)
		}
		require.ElementsMatch(t, []string{"shop", ""}, ids)
	})
}
