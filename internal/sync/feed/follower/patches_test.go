package follower_test

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

func documentEntry(version int) kv.Entry { return entry("k", string(document(version))) }

// sendPatches sends one section in which the key k has each of the versions, as a patch against the one before.
func (s *script) sendPatches(source int, versions ...int) {
	section := feed.StartSection(nil, feed.Live, "t")
	for _, version := range versions {
		section, _ = feed.AppendPatched(section, new(documentEntry(version)), document(source))
		source = version
	}
	section = feed.EndSection(section, "later")
	f, err := feed.NewDecoder(bytes.NewReader(append(new(feed.Frame).AppendStart(nil, len(section)), section...))).Next()
	require.NoError(s.t, err)
	require.Len(s.t, f.Sections[0].Patched, len(versions))
	s.receive(f)
}

func (s *script) requireVersion(want int) {
	s.t.Helper()
	e, err := s.get("t", "k")
	require.NoError(s.t, err)
	require.Equal(s.t, want, versionOf(e.Value))
}

func TestReplicaReconnectsAfterAPatchFailsAndThenAsksForNone(t *testing.T) {
	s := newScript(t, follower.Config{})
	for _, asksAgain := range []bool{true, false} {
		s.copy("t", kv.TableOptions{}, documentEntry(1))
		s.sendPatches(1, 20, 300)
		s.requireVersion(300)
		s.sendPatches(4000, 4001)
		s.requireVersion(300)
		s.awaitConnection()
		require.Equal(t, asksAgain, s.conn.Request.ReadsPatches)
	}
	s.pass(time.Minute)
	s.awaitConnection()
	require.True(t, s.conn.Request.ReadsPatches)
}

func TestDeviceFetchesWhatItCannotExpandAndThenFetchesItWhole(t *testing.T) {
	s := newDevice(t, documentEntry(1))
	first := ofCluster(1, firstFrame("a", "abc", 0))
	first.AcceptsPatches = true
	s.reach(first)
	s.begin(1)
	s.finish(feed.Section{Kind: feed.Resume, Table: "t"})
	s.sendPatches(4000, 4001)
	s.requireVersion(1)
	f := s.fetches["k"]
	require.Equal(t, feed.SourceIDOf(document(1)), f.Request.Copy)

	head, encoded := feed.EncodeFetched(documentEntry(4001), feed.FetchEncoding{AllowsPatches: true, Source: document(4000)})
	s.machine.ReceiveHead(s.now, f.Stream, head)
	s.machine.ReceiveBytes(s.now, f.Stream, encoded)
	s.machine.Fail(s.now, f.Stream, io.EOF)
	s.pass(time.Second)
	s.requireVersion(1)
	require.False(t, s.fetches["k"].Request.ReadsPatches)
	s.respond(documentEntry(4001), whole)
	s.requireVersion(4001)
}
