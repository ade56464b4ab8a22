package follower_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// The first commit deletes the copy of the previous login, which may be the last one.
func TestFollowingCommitsNothingBeforeACoreIsAccepted(t *testing.T) {
	cfg := follower.Config{Cores: []string{"a"}, Device: &follower.DeviceConfig{Prefixes: []string{}}}
	m := follower.NewMachine(cfg, rand.New(rand.NewPCG(1, 2)))
	require.NoError(t, m.Follow(0, "a/"))
	require.Empty(t, m.Unsaved(0, time.Now()))
}

// announce is begin with some rights.
func (s *script) announce(a feed.Access) {
	s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{{
		Kind: feed.Begin, Table: "t", ID: 1, Token: "token", Options: kv.TableOptions{Type: kv.OrderedSet}, Access: a,
	}}})
}

// copyWith connects a device, and compares its table t.
func (s *script) copyWith(a feed.Access, entries ...kv.Entry) {
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.announce(a)
	s.finish(s.compare(entries)...)
}

func TestFollowedPrefixesAreStored(t *testing.T) {
	want := startWithPrefixes(t, newDisk(), []string{"a/"}, 0, "a")
	require.NoError(t, want.machine.Follow(0, "b/"))
	want.copyWith(feed.Access{Read: feed.KeysWith("a/", "b/")}, entry("b/k", "1"))
	for _, d := range []*disk{want.disk, sampleDisk(t, "testdata/copy-1-prefixes.golden", want.disk)} {
		s := startWithPrefixes(t, d, []string{"a/", "c/"}, want.now, "a")
		require.Equal(t, "b/k=1", s.scan(kv.Query{Prefix: "b/"}))
		require.ErrorIs(t, s.snapshot.CheckFollowed("t", "c/k"), kv.ErrNotReady)
		require.ErrorIs(t, s.snapshot.CheckFollowed("t", "d/k"), follower.ErrNotFollowed)
	}
}

func TestPausedSpacesStayAsTheyWerePublished(t *testing.T) {
	s := startWithPrefixes(t, newDisk(), []string{"own/", "space/a/"}, 0, "a")
	member := feed.Access{Read: feed.KeysWith("own/", "space/a/"), Spaces: "7"}
	s.copyWith(member, entry("own/k", "1"), entry("space/a/k", "1"))
	s.send(liveLarge(entry("space/a/k", "large")))
	s.reach(s.cores["a"])
	s.announce(member)
	s.send(s.compare(nil)...) // this catch-up is cut after it has emptied the bucket
	require.NoError(t, s.machine.Follow(s.now, "space/b/"))
	s.drain()

	clear(s.fetches)
	s.copyWith(feed.Access{Read: feed.KeysWith("own/"), Spaces: "7", SpacesPaused: true}, entry("own/k", "2"))
	require.Equal(t, "own/k=2", s.scan(kv.Query{Prefix: "own/"}))
	require.Equal(t, "space/a/k=1", s.scan(kv.Query{Prefix: "space/a/"}))
	require.ErrorIs(t, s.snapshot.CheckFollowed("t", "space/b/k"), kv.ErrNotReady)
	require.Empty(t, s.fetches)
}

func TestADeviceNamesItsKeysToCopyANewSpace(t *testing.T) {
	s, before := startDevice(t, newDisk(), 0, "a"), feed.KeysWith("own/")
	s.copyWith(feed.Access{Read: before, Spaces: "0"}, entry("own/k", "1"))
	s.announce(feed.Access{Read: feed.KeysWith("own/", "space/a/"), Spaces: "7"})
	require.Equal(t, &before, s.conn.Request.Copies[0].Keys)
	require.True(t, s.conn.Request.Followed.All)
}
