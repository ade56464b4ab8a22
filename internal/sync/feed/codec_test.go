package feed_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file again")

func goldenTime() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC) }

func goldenEntries() []kv.Entry {
	at, actor := goldenTime(), clock.ActorFrom([clock.ActorSize]byte{1, 2, 3})
	version := func(value []byte, dot string) kv.Version {
		return kv.Version{Value: value, Stamp: 7, Time: at, Actor: actor, Dot: dot, Deleted: value == nil}
	}
	return []kv.Entry{
		{Key: "gone", Deleted: true},
		{Key: "k", Value: []byte("v"), State: kv.Single, Context: "ctx", Persistent: true, Siblings: []kv.Version{version([]byte("v"), "a:1")}},
		{Key: "empty", Value: []byte{}, State: kv.Single, Context: "3", Expires: at, Siblings: []kv.Version{{Value: []byte{}, Dot: "3", Expires: at}}},
		{Key: "bag", Values: [][]byte{{}, []byte("x")}, State: kv.Single, Context: "4", Siblings: []kv.Version{{Dot: "4"}}},
		{
			Key: "conflict", Value: []byte("b"), State: kv.Failed, Reason: "why", Conflict: "c1", New: true, Base: new(version([]byte("o"), "a:0")),
			Siblings: []kv.Version{version([]byte("a"), "a:2"), version(nil, "a:3"), version([]byte("b"), "a:4")},
		},
	}
}

func goldenFrames() map[string]feed.Frame {
	cluster := &feed.Cluster{Name: "shop", Self: "a", Cores: []feed.Core{{Name: "a", HTTP: "10.0.0.1:7070", IsReached: true}, {Name: "b"}}}
	strong := &feed.StrongState{History: 9, Version: 300, Time: goldenTime(), Staleness: kv.Forever}
	return map[string]feed.Frame{
		"device":  goldenDeviceFrame(),
		"patches": goldenPatchedFrame(),
		"first":   {Feed: "ID", Cluster: cluster},
		"lineage with ancestors": {Cluster: &feed.Cluster{Name: "shop", Self: "a", Lineage: feed.Lineage{
			Origins: []uint64{7}, RestoredAt: 1767323045006, Ancestors: []uint64{feed.UnknownOrigin, 3}, AcceptedAt: 1767323045007,
		}}},
		"lineage": {Cluster: &feed.Cluster{Name: "shop", Self: "a", Lineage: feed.Lineage{Origins: []uint64{7, 1 << 63}, RestoredAt: 1767323045006}}},
		"answer":  {Time: goldenTime(), Strong: strong, Answered: 5, ShouldMove: true},
		"refusal": {Refusal: &feed.RefusalError{Reason: feed.Overrun, Message: "too slow"}},
		"live":    {Time: goldenTime(), Sections: []feed.Section{{Kind: feed.Live, Table: "t", Entries: goldenEntries(), Token: "w1"}}},
		"tables": {Sections: []feed.Section{
			{Kind: feed.Begin, Table: "t", ID: 2, Options: kv.TableOptions{Type: kv.Set, TTL: "1h"}, Token: "w0"},
			{Kind: feed.Alter, Table: "s", ID: 17, Options: kv.TableOptions{Type: kv.Bag, Consistency: kv.Strong}},
			{Kind: feed.Absent, Table: "a"},
			{Kind: feed.Forbidden, Table: "f"},
			{Kind: feed.Local, Table: "l", ID: 3, Options: kv.TableOptions{Local: true}},
		}},
		"catch-up": {Sections: []feed.Section{
			{Kind: feed.Resume, Table: "s"},
			{Kind: feed.FullCopy, Table: "t"},
			{Kind: feed.CatchUp, Table: "t", Entries: goldenEntries()[:2]},
			{Kind: feed.Synced, Table: "t"},
		}},
	}
}

func goldenRequest() feed.Request {
	return feed.Request{
		Replica: "r", Started: goldenTime(), Tables: feed.Selection{"routes*", "s"}, Strong: feed.Position{History: 9, Version: 300},
		Copies: []feed.Copy{{Table: "routes", ID: 1, Token: "w1"}, {Table: "s", ID: 17}},
	}
}

func goldenSync() feed.Sync {
	copied := kv.FullCopy{Table: "t", Finished: goldenTime(), Duration: time.Second, Keys: 2, Bytes: 400}
	return feed.Sync{ID: 5, IsUrgent: true, Tables: feed.Selection{"t"}, Report: feed.Report{Changes: 7, IsCaughtUp: true, LastFullCopy: copied}}
}

func TestTimeThatTheListOfReplicasCannotShowIsRefused(t *testing.T) {
	_, err := feed.DecodeRequest(feed.Request{Started: goldenTime().AddDate(10_000, 0, 0)}.Encode())
	require.ErrorIs(t, err, feed.ErrMalformed)
}

func goldenMessages() map[string][]byte {
	all := map[string][]byte{"request": goldenRequest().Encode(), "sync": goldenSync().Encode()}
	all["request of a device"], all["sync of a device"] = goldenDeviceRequest().Encode(), goldenDeviceSync().Encode()
	for name, f := range goldenFrames() {
		all[name] = f.Append(nil)
	}
	return all
}

func decodeFrame(b []byte) (feed.Frame, error) { return feed.NewDecoder(bytes.NewReader(b)).Next() }

func TestMessagesAreEncodedAsInTheGoldenFile(t *testing.T) {
	const path = "testdata/messages.golden"
	var text []byte
	all := goldenMessages()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		text = fmt.Appendf(text, "%s\n%s\n", name, hex.Dump(all[name]))
	}
	if *rewrite {
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(golden), string(text))
}

func TestMessagesAreDecodedAsTheyWere(t *testing.T) {
	for name, want := range goldenFrames() {
		got, err := decodeFrame(want.Append(nil))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	req, err := feed.DecodeRequest(goldenRequest().Encode())
	require.NoError(t, err)
	require.Equal(t, goldenRequest(), req)
	sync, err := feed.DecodeSync(goldenSync().Encode())
	require.NoError(t, err)
	require.Equal(t, goldenSync(), sync)
}

func TestFramesShareNoMemory(t *testing.T) {
	first, second := goldenFrames()["live"], goldenFrames()["tables"]
	d := feed.NewDecoder(bytes.NewReader(second.Append(first.Append(nil))))
	got, err := d.Next()
	require.NoError(t, err)
	_, err = d.Next()
	require.NoError(t, err)
	require.Equal(t, first, got)
	_, err = d.Next()
	require.Equal(t, io.EOF, err)
}

func TestTruncatedMessagesAreRefused(t *testing.T) {
	all := goldenMessages()
	for n := 1; n < len(all["live"]); n++ {
		_, err := decodeFrame(all["live"][:n])
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	}
	for n := range all["request"] {
		_, err := feed.DecodeRequest(all["request"][:n])
		require.ErrorIs(t, err, feed.ErrMalformed)
	}
	_, err := feed.DecodeSync(append(all["sync"], 0))
	require.ErrorIs(t, err, feed.ErrMalformed)
}

func TestAnotherVersionIsRefusedAsSuch(t *testing.T) {
	all := goldenMessages()
	all["first"][4]++
	all["request"][0] = feed.OpeningVersion + 1
	_, err := decodeFrame(all["first"])
	require.ErrorIs(t, err, feed.ErrVersion)
	_, err = feed.DecodeRequest(all["request"])
	require.ErrorIs(t, err, feed.ErrVersion)
}

func TestDecodingIsBounded(t *testing.T) {
	_, err := decodeFrame(binary.BigEndian.AppendUint32(nil, feed.MaxFrameBytes+1))
	require.ErrorIs(t, err, feed.ErrMalformed)
	// Each of these copies has three bytes on the wire, and far more in memory.
	_, err = feed.DecodeRequest(feed.Request{Copies: make([]feed.Copy, 250_000)}.Encode())
	require.ErrorContains(t, err, "too large")
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	for name, req := range map[string]feed.Request{
		"empty pattern":    {Tables: feed.Selection{""}},
		"invalid pattern":  {Tables: feed.Selection{"a["}},
		"repeated pattern": {Tables: feed.Selection{"a", "b", "a"}},
		"long pattern":     {Tables: feed.Selection{strings.Repeat("a", feed.MaxNameBytes+1)}},
		"long name":        {Replica: strings.Repeat("a", feed.MaxNameBytes+1)},
		"repeated copy":    {Copies: []feed.Copy{{Table: "a"}, {Table: "a"}}},
		"nameless copy":    {Copies: []feed.Copy{{}}},
	} {
		_, err := feed.DecodeRequest(req.Encode())
		require.ErrorIs(t, err, feed.ErrMalformed, name)
	}
	_, err := feed.DecodeSync(feed.Sync{}.Encode())
	require.ErrorIs(t, err, feed.ErrMalformed)
}

func TestACoreThatKnowsOnlyItselfIsNoMajorityOfTheOldMembers(t *testing.T) {
	alone := feed.Cluster{Cores: []feed.Core{{Name: "a", IsReached: true}}}
	require.True(t, alone.IsMajority())
	require.False(t, alone.ReachesMajorityOf([]feed.Core{{Name: "a"}, {Name: "b"}}))
}

// FuzzWhatIsDecodedSurvivesEncoding also shows that no input makes a decoder panic.
func FuzzWhatIsDecodedSurvivesEncoding(f *testing.F) {
	for _, b := range goldenMessages() {
		f.Add(b)
		f.Add(b[4:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if frame, err := decodeFrame(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)); err == nil {
			encoded := frame.Append(nil)
			again, err := decodeFrame(encoded)
			require.NoError(t, err)
			require.Equal(t, encoded, again.Append(nil))
		}
		if req, err := feed.DecodeRequest(b); err == nil {
			again, err := feed.DecodeRequest(req.Encode())
			require.NoError(t, err)
			require.Equal(t, req, again)
		}
		if sync, err := feed.DecodeSync(b); err == nil {
			again, err := feed.DecodeSync(sync.Encode())
			require.NoError(t, err)
			require.Equal(t, sync, again)
		}
	})
}
