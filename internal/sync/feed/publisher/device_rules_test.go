package publisher_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// describeHandler changes the table t.
func (c *fakeCore) describeHandler(a feed.FullAccess) {
	c.change(func() {
		t := c.tables["t"]
		t.Access = a.AsAccess()
		c.tables["t"] = t
	})
}

// announcedRules returns the rules of each announcement in a feed.
func announcedRules(f *feedtest.Reader) (all []string) {
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			if s.Kind == feed.Begin || s.Kind == feed.Alter {
				all = append(all, feed.FullAccessOf(s.Access).RunRules)
			}
		}
	}
	return all
}

func TestFirstAnswerToADeviceFollowsThePluginsRules(t *testing.T) {
	for name, opening := range map[string]*feed.Opening{"with an opening": {}, "without": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.describeHandler(feed.FullAccess{IsIncomplete: true})
				time.AfterFunc(4*time.Second, func() { r.describeHandler(feed.FullAccess{RunRules: "new"}) })
				began := time.Now()
				f := r.shop().open(feed.Request{Tables: feed.Selection{"t"}, Opening: opening})
				if opening == nil {
					f.Sync()
				} else {
					f.UntilAnswer()
				}
				require.Equal(t, []string{"", "new"}, announcedRules(f))
				require.Less(t, time.Since(began), 5*time.Second)
			})
		})
	}
}

func TestSyncAfterAnActivationBringsTheNewRulesAndNoneBetween(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.describeHandler(feed.FullAccess{RunRules: "former"})
		s := r.shop()
		f, _ := s.follow()
		r.describeHandler(feed.FullAccess{IsIncomplete: true})
		silence := make(chan time.Duration, 1)
		time.AfterFunc(8*time.Second, func() {
			silence <- r.publisher.Devices()[0].Silence
			r.describeHandler(feed.FullAccess{RunRules: "new"})
		})
		checksBefore := s.checks.Load()
		f.Sync()
		require.Equal(t, []string{"former", "new"}, announcedRules(f))
		require.Less(t, s.checks.Load()-checksBefore, int64(20), "the waiting costs nothing")
		require.Less(t, <-silence, time.Second)
	})
}

func TestModuleThatNeverArrivesDelaysItsTableOnceWhileThatIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.create("other")
		r.describeHandler(feed.FullAccess{IsIncomplete: true})
		waitOf := func(table string) time.Duration {
			began := time.Now()
			r.shop().open(feed.Request{Tables: feed.Selection{table}}).Sync()
			return time.Since(began)
		}
		require.Less(t, waitOf("other"), time.Second)
		began := time.Now()
		r.open(feed.Request{Tables: feed.Selection{"t"}}).Sync()
		require.Less(t, time.Since(began), time.Second, "a replica needs no rules")
		require.InDelta(t, 10, waitOf("t").Seconds(), 1)
		require.Less(t, waitOf("t"), time.Second)
	})
}
