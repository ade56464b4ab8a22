package publisher_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

func keysWith(prefixes ...string) *access.Keys { return new(feed.KeysWith(prefixes...)) }

func TestNewPrefixIsSentWithoutAComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for _, key := range []string{"a/1", "b/1", "b/x/1", "c/1", "secret/1"} {
			r.write("t " + key + "=1")
		}
		s, c := r.shop("a/", "b/", "c/"), feedtest.NewCopy("t")
		f := s.open(feed.Request{Tables: feed.Selection{"t"}, Followed: keysWith("a/", "b/x/", "secret/")})
		f.CatchUp(c)
		require.Equal(t, []string{"a/1=1", "b/x/1=1"}, c.Lines())
		r.write("t c/1=2")
		require.Empty(t, f.Sync())

		req := f.Resumption("t")
		r.write("t a/2=2")
		r.write("t b/x/2=2")
		pause(time.Second)
		req.Followed = keysWith("b/", "secret/")
		req.Copies[0].Keys = keysWith("a/", "b/x/")
		require.Equal(t, []string{"begin t", "resume t", "catch-up t b/x/2=2", "catch-up t b/1=1", "synced t"}, s.open(req).Until("synced t"))
	})
}

func TestTokenOfNoPrefixesDoesNotResumeOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.write("t a/1=1")
		s, c := r.shop(), feedtest.NewCopy("t")
		f := s.open(feed.Request{Tables: feed.Selection{"t"}, Followed: keysWith()})
		f.CatchUp(c)
		require.Empty(t, c.Lines())
		for _, keys := range []*access.Keys{nil, keysWith(""), keysWith("a/")} {
			req, next := f.Resumption("t"), feedtest.NewCopy("t")
			req.Followed, req.Copies[0].Keys = keys, keys
			s.open(req).CatchUp(next)
			require.Equal(t, []string{"a/1=1"}, next.Lines())
		}
	})
}
