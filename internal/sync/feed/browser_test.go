package feed_test

// clients/javascript/test/offline-rules.test.js reads the golden file of this test, and messages.golden.

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

func TestMessagesOfABrowserMatchTheGoldenFile(t *testing.T) {
	const path = "testdata/browser.golden"
	var text []byte
	add := func(name string, message []byte) { text = fmt.Appendf(text, "%s %x\n", name, message) }

	add("request", feed.Request{
		IsDevice: true, Replica: "browser", Tables: feed.Selection{"s", "t"}, Copies: []feed.Copy{{Table: "t", ID: 1 << 63, Token: "w1", MustCompare: true}},
	}.Encode())
	withPrefixes := feed.Request{
		IsDevice: true, Tables: feed.Selection{"s", "t"}, Followed: new(feed.KeysWith("a/", "é/")),
		Copies: []feed.Copy{{Table: "s", ID: 1, Token: "w1"}, {Table: "t", ID: 2, Token: "w2", Keys: new(feed.KeysWith(""))}},
	}
	decoded, err := feed.DecodeRequest(withPrefixes.Encode())
	require.NoError(t, err)
	require.Equal(t, withPrefixes, decoded)
	add("prefixes", withPrefixes.Encode())
	opening := withPrefixes
	opening.Opening = &feed.Opening{User: "anna", Report: feed.Report{Pending: &kv.PendingSummary{}}, Sums: map[string][]uint64{"t": {1<<64 - 2, 0}}}
	decoded, err = feed.DecodeRequest(opening.Encode())
	require.NoError(t, err)
	require.Equal(t, opening, decoded)
	add("opening", opening.Encode())
	add("sync", feed.Sync{
		ID: 5, IsUrgent: true, Deliveries: []push.Delivery{{Table: "t", TableID: 2, Key: "\xff", Context: "ctx"}},
		Report: feed.Report{DeviceID: "0a1b", Pending: &kv.PendingSummary{Writes: 3, Blocked: 1, Bytes: 700, MaxBytes: 1 << 28, Age: time.Hour}},
		Sums:   &feed.Sums{Table: "t", Comparison: 1, Buckets: []uint64{0, 1<<64 - 2, 0}},
	}.Encode())
	add("push", browserPush().Encode())
	add("delivered", (&feed.Frame{Sections: []feed.Section{{Kind: feed.Delivered, Table: "t", Key: "\xff", Token: "ctx"}}}).Append(nil))

	var window feed.Window
	var blocks []byte
	for _, contents := range []string{"one 1, two 2", "two 2, one 1!", "one 3, two 2"} {
		blocks = window.AppendBlock(blocks, []byte(contents), feed.Subject{})
	}
	add("differences", blocks)

	context := backend.JoinContext([]byte("tag\xff"), []byte{partial.FullToken, 0xfb, 0xff})
	add("narrowed", []byte(partial.Narrow(context)))
	for _, e := range goldenEntries() {
		if e.Context = context; e.Exists() && e.Values == nil {
			add(fmt.Sprintf("entry/%d/%d", feed.HashOf(&e), feed.BucketOf(e.Key, feed.MaxBuckets)), feed.AppendEntry(nil, &e))
		}
	}
	resolved := &kv.Entry{
		Key: "k", Value: []byte("ab"), State: kv.Resolved, NumOverlaps: 1, Overlaps: []string{"/x"},
		Siblings: []kv.Version{{Value: []byte("a")}, {Value: []byte("ab")}, {Deleted: true}}, Base: &kv.Version{Value: []byte("b")},
	}
	_, withValues := feed.EncodeFetched(*resolved, feed.FetchEncoding{})
	_, withHashes := feed.EncodeFetched(*resolved, feed.FetchEncoding{HashesSiblings: true, AllowsPatches: true})
	require.Len(t, withValues, feed.EntryBytes(resolved)-len(resolved.Key))
	add("sibling-values", withValues)
	add("sibling-hashes", withHashes)
	for _, size := range []int{0, 1, 2, 3, 4, 8, 9, 16, 17, 32, 33, 128, 129, 240, 241, 1024, 1025, 1088, 5000} {
		sum := patch.XXH3.Of(bytes.Repeat([]byte("\xffabcdefghijkl"), size)[:size])
		add(fmt.Sprint("xxh3/", size), sum[:])
	}

	if *rewrite {
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(golden), string(text))
}

func browserPush() push.Request {
	at, device := goldenTime(), push.DeviceID{1, 15: 0xff}
	return push.Request{Writes: []push.Write{
		{
			Device: device, Number: 1000, Mark: 900, Table: "t", TableID: 1 << 63, Key: "tea", Context: "ctx", Value: []byte(`{"n":7}`), Base: []byte(`{"n":10}`),
			EditTime: at, Expires: at.Add(time.Hour), SendTime: at.UnixMilli(),
		},
		{Device: device, Number: 900, Mark: 900, Table: "t", TableID: 1 << 63, Key: "new", IsNew: true, TTL: new(kv.Forever), EditTime: at.Add(-time.Hour)},
		{Device: push.DeviceID{9}, Number: 1, Mark: 1, Table: "s", Key: "\xff", IsDelete: true, Base: []byte("b"), Encoding: push.NamedBase, SendTime: 1},
	}}
}

func TestIDOfAFeedNamesOnlyItsCore(t *testing.T) {
	id := feed.NewID("hub")
	require.True(t, feed.NamesCore(id) && feed.IsServedBy(id, "hub"))
	require.False(t, feed.IsServedBy(id, "hub2"))
	require.NotContains(t, id, "hub")
	require.NotEqual(t, id, feed.NewID("hub"))
}
