package follower_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// referring adds references to a section, as if the entries had a size.
func referring(s feed.Section, bytes int, entries ...kv.Entry) feed.Section {
	s.References = map[int]feed.Reference{}
	for _, e := range entries {
		s.References[len(s.Entries)] = feed.Reference{Bytes: bytes, Sum: feed.HashOf(&e)}
		s.Entries = append(s.Entries, kv.Entry{Key: e.Key})
	}
	return s
}

func liveLarge(entries ...kv.Entry) feed.Section { return referring(live(), 300_000, entries...) }

// respond answers the last request for an entry's key like a core that has the entry, but with at most some bytes.
func (s *script) respond(e kv.Entry, maxBytes int) {
	f, isRequested := s.fetches[e.Key]
	require.True(s.t, isRequested, "%s has not been requested", e.Key)
	delete(s.fetches, e.Key)
	head, encoded := feed.EncodeFetched(e, feed.FetchEncoding{})
	if f.Request.Digest == head.Digest {
		head.Offset = f.Request.Offset
	}
	s.machine.ReceiveHead(s.now, f.Stream, head)
	s.machine.ReceiveBytes(s.now, f.Stream, encoded[head.Offset:min(head.Offset+maxBytes, len(encoded))])
	s.machine.Fail(s.now, f.Stream, io.EOF)
	s.drain()
}

const whole = 1 << 20

// resume connects again, and resumes the table t without news.
func (s *script) resume() {
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.begin(1)
	s.finish(feed.Section{Kind: feed.Resume, Table: "t"})
}

func TestALargeEntryDelaysNoOtherAndContinuesOnTheNextConnection(t *testing.T) {
	s := newDevice(t, entry("a", "old"))
	s.send(liveLarge(entry("a", "large"), entry("b", "large")), live(entry("c", "small")))
	require.Equal(t, "a=old c=small", s.scan(kv.Query{}))
	require.NotContains(t, s.changes[0].Keys, "b", "a watch would report it as deleted")
	s.send(referring(live(), 20_000, entry("d", "medium")))
	s.respond(entry("d", "medium"), whole)
	require.Equal(t, "a=old c=small d=medium", s.scan(kv.Query{}))

	s.respond(entry("a", "large"), 5)
	s.resume()
	require.Equal(t, 5, s.fetches["a"].Request.Offset)
	require.False(t, s.snapshot.Covers(s.sync.Request.ID, "t"))
	s.respond(entry("a", "large"), whole)
	s.respond(entry("b", "large"), whole)
	require.Equal(t, "a=large b=large c=small d=medium", s.scan(kv.Query{}))
	require.True(t, s.snapshot.Covers(s.sync.Request.ID, "t"))

	s.send(liveLarge(entry("a", "large")))
	require.Empty(t, s.fetches, "the device has that version")
}

func TestAFetchedEntryNeverTakesAKeyBack(t *testing.T) {
	s := newDevice(t)
	s.send(liveLarge(entry("k", "1")))
	s.send(live(entry("k", "2")))
	s.respond(entry("k", "1"), whole)
	require.Equal(t, "k=2", s.scan(kv.Query{}))

	s.send(liveLarge(entry("k", "3")))
	s.respond(entry("k", "5"), whole)
	require.Equal(t, "k=2", s.scan(kv.Query{}), "the feed may still bring version 4")
}

func TestALargeEntryThatKeepsChangingIsStillUpdated(t *testing.T) {
	s := newDevice(t)
	s.show(delivered(entry("k", "1")))
	s.receive(feed.Frame{Sections: []feed.Section{liveLarge(entry("k", "1"))}, Answered: s.sync.Request.ID, Confirmed: []bool{true}})
	require.Equal(t, "k=1*", s.scan(kv.Query{}), "the copy lacks the write")
	s.respond(entry("k", "2"), whole)
	s.receive(feed.Frame{Sections: []feed.Section{liveLarge(entry("k", "3"))}, Answered: s.sync.Request.ID})
	s.receive(feed.Frame{Answered: s.sync.Request.ID, Confirmed: []bool{true}})
	require.Equal(t, "k=2", s.scan(kv.Query{}))
	s.respond(entry("k", "3"), whole)
	require.Equal(t, "k=3", s.scan(kv.Query{}))
}

func TestADamagedLargeEntryIsFetchedAgain(t *testing.T) {
	s := newDevice(t)
	s.send(liveLarge(entry("k", "large")))
	head, _ := feed.EncodeFetched(entry("k", "large"), feed.FetchEncoding{})
	_, damaged := feed.EncodeFetched(entry("k", "barge"), feed.FetchEncoding{})
	stream := s.fetches["k"].Stream
	s.machine.ReceiveHead(s.now, stream, head)
	s.machine.ReceiveBytes(s.now, stream, damaged)
	s.machine.Fail(s.now, stream, io.EOF)
	s.pass(time.Second)
	require.Empty(t, s.scan(kv.Query{}))
	require.Zero(t, s.fetches["k"].Request.Offset)
	s.respond(entry("k", "large"), whole)
	require.Equal(t, "k=large", s.scan(kv.Query{}))
}

func TestAwaitedEntriesCountTowardsTheMemoryLimit(t *testing.T) {
	s := newDevice(t)
	s.send(referring(live(), 128<<20, numbered(9, "huge")...))
	s.requireGet("t", follower.ErrTooLarge)
	require.Empty(t, s.fetches)
}

func TestAFirstCopyWaitsForItsLargeEntriesAndKeepsThoseThatHaveArrived(t *testing.T) {
	all := []kv.Entry{entry("a", "large"), entry("b", "large")}
	s := startDevice(t, newDisk(), 0, "a")
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.begin(1)
	s.compare(all)
	s.finish(referring(feed.Section{Kind: feed.Bucket, Table: "t"}, 300_000, all...))
	s.respond(all[0], whole)
	s.requireGet("t", kv.ErrNotReady)

	s = startDevice(t, s.disk, time.Minute, "a")
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.begin(1)
	require.Empty(t, s.compare(all))
	s.finish()
	s.requireGet("t", kv.ErrNotReady)
	s.respond(all[1], whole)
	require.Equal(t, "a=large b=large", s.scan(kv.Query{}))
}

// The sample has rows that await an entry, with and without an earlier one.
func TestAwaitedEntriesAreStored(t *testing.T) {
	all := []kv.Entry{entry("a", "large"), entry("b", "large")}
	want := newDevice(t, entry("a", "old"))
	want.send(liveLarge(all...))
	s := startDevice(t, sampleDisk(t, "testdata/copy-1-awaited.golden", want.disk), want.now, "a")
	require.Equal(t, "a=old", s.scan(kv.Query{}))
	s.resume()
	for _, e := range all {
		s.respond(e, whole)
	}
	require.Equal(t, "a=large b=large", s.scan(kv.Query{}))
}

func TestAResumeThatIsCutTwiceBecomesAComparison(t *testing.T) {
	s := newDevice(t, numbered(1000, "old")...)
	for range 2 {
		s.reach(s.cores["a"])
		require.False(t, s.conn.Request.Copies[0].MustCompare)
		s.begin(1)
		s.send(feed.Section{Kind: feed.Resume, Table: "t"}, feed.Section{Kind: feed.CatchUp, Table: "t", Entries: numbered(2, "new")})
	}
	s.reach(s.cores["a"])
	require.True(t, s.conn.Request.Copies[0].MustCompare)
}

func TestAKeyThatBecomesReadableIsNotShownAsAbsent(t *testing.T) {
	s := startDevice(t, newDisk(), 0, "a")
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	narrow := feed.Access{Read: access.Keys{Prefixes: []string{"a"}}}
	s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{{Kind: feed.Begin, Table: "t", ID: 1, Token: "token", Access: narrow}}})
	s.finish(s.compare(nil)...)

	s.begin(1)
	s.compare([]kv.Entry{entry("b", "large")})
	s.finish(referring(feed.Section{Kind: feed.Bucket, Table: "t"}, 300_000, entry("b", "large")))
	require.Equal(t, narrow, s.snapshot.Access("t"))
	s.respond(entry("b", "large"), whole)
	require.Equal(t, "b=large", s.scan(kv.Query{}))
}

func TestADeleteEndsTheDownloadOfItsKey(t *testing.T) {
	s := newDevice(t)
	s.send(liveLarge(entry("k", "erased")))
	s.respond(entry("k", "erased"), 5)
	s.send(live(kv.Entry{Key: "k", Deleted: true}))
	s.send(liveLarge(entry("k", "erased")))
	require.Zero(t, s.fetches["k"].Request.Offset, "it has kept none of the bytes")
}

func TestARenamedDocumentKeepsItsOldKeyUntilTheNewOneHasArrived(t *testing.T) {
	text := strings.Repeat("x", 600)
	s := newDevice(t, entry("old", text), entry("small", "1"))
	s.send(live(kv.Entry{Key: "old", Deleted: true}, kv.Entry{Key: "small", Deleted: true}), referring(live(), 700, entry("new", text)))
	require.Equal(t, "old="+text, s.scan(kv.Query{}))

	s = startDevice(t, sampleDisk(t, "testdata/copy-1-held.golden", s.disk), time.Minute, "a")
	s.resume()
	require.Equal(t, "old="+text, s.scan(kv.Query{}))
	s.send(liveLarge(entry("later", text)))
	s.respond(entry("new", text), whole)
	require.Equal(t, "new="+text, s.scan(kv.Query{}), "a delete does not wait for later entries")
}

func TestAnErasedValueDoesNotStayBehindAnUnrelatedDownload(t *testing.T) {
	text := strings.Repeat("x", 600)
	s := newDevice(t, entry("a", text), entry("b", text))
	s.send(liveLarge(entry("huge", "")), live(kv.Entry{Key: "a", Deleted: true}))
	require.Equal(t, "b="+text, s.scan(kv.Query{}))

	s.send(referring(live(), 700, entry("similar", "")), live(kv.Entry{Key: "b", Deleted: true}))
	for range 2 {
		s.now += time.Hour
		s.resume()
		require.Equal(t, "b="+text, s.scan(kv.Query{}), "time without a connection does not count")
		s.pass(31 * time.Second)
		s.receive(feed.Frame{Answered: s.sync.Request.ID})
	}
	require.Empty(t, s.scan(kv.Query{}))
	require.Empty(t, startDevice(t, s.disk, s.now, "a").scan(kv.Query{}))
}

func TestAFurtherEntryOfAResponseIsShownOnlyIfItIsTheAwaitedOne(t *testing.T) {
	s := newDevice(t)
	s.send(liveLarge(entry("a", "1"), entry("b", "1"), entry("c", "1")))
	fetch := s.fetches["a"]
	decoded, err := feed.DecodeBatch(fetch.Request.EncodeBatch())
	require.NoError(t, err)
	require.Equal(t, fetch.Request, decoded)
	require.Len(t, decoded.More, 2)

	s.send(live(entry("b", "2")))
	s.send(liveLarge(entry("b", "3")))
	for _, r := range decoded.More {
		head, data := feed.EncodeFetched(entry(r.Key, "1"), feed.FetchEncoding{})
		s.machine.ReceiveMore(s.now, fetch.Stream, r.Key, head, data)
	}
	s.respond(entry("a", "1"), whole)
	require.Equal(t, "a=1 b=2 c=1", s.scan(kv.Query{}))
}
