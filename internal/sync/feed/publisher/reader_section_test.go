package publisher_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

func hasSiblingValues(e kv.Entry) bool { return e.Siblings[0].Value != nil }

// keysWithSiblingValues syncs a feed, and says of each key since the last call whether it has come with those.
func keysWithSiblingValues(f *feedtest.Reader) map[string]bool {
	f.Sync()
	keys := map[string]bool{}
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			for _, e := range s.Entries {
				keys[e.Key] = hasSiblingValues(e)
			}
		}
	}
	f.Frames = nil
	return keys
}

func TestOnlyResolvedKeysLoseTheValuesOfSiblingsAndOnlyForDevicesThatAsk(t *testing.T) {
	for _, size := range []int{1, 600} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			request := feed.Request{Tables: feed.Selection{"t"}, ReadsPatches: true, FetchesLarge: true}
			feeds := map[*feedtest.Reader]bool{}
			writeAndCheck := func(version int) {
				for _, state := range []string{"kept", "resolved"} {
					r.write("t a/first=1") // the two forms of a section share the entries before the first conflict
					r.write(fmt.Sprintf("t a/%s=%s:%s", state, state, edited(version, size)))
					for f, getsValues := range feeds {
						want := map[string]bool{"a/first": true, "a/" + state: getsValues || state == "kept"}
						require.Equal(t, want, keysWithSiblingValues(f))
					}
				}
			}
			writeAndCheck(0)
			for i, asks := range []bool{true, true, false, false} {
				shop, asked := []*shop{r.shop(), r.shop("a/")}[i%2], request
				if asks {
					asked = feed.WithSiblingHashes(request)
				}
				f := shop.open(asked)
				f.CatchUp(feedtest.NewCopy("t"))
				require.Equal(t, !asks, keysWithSiblingValues(f)["a/resolved"], "in the catch-up")
				feeds[f] = !asks
				writeAndCheck(i + 1)
			}
			replica := r.open(feed.WithSiblingHashes(request))
			replica.Until("synced t")
			require.True(t, keysWithSiblingValues(replica)["a/resolved"], "only a device can ask")
			feeds[replica] = true
			writeAndCheck(5)
			r.erase()
		})
	}
}

func TestFetchedEntryHasTheValuesOfSiblingsUnlessItsFeedHasAskedForHashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, request := newRig(t), feed.Request{Tables: feed.Selection{"t"}, FetchesLarge: true}
		r.write("t k=resolved:" + strings.Repeat("x", feed.MaxInlineBytes))
		for getsValues, asked := range map[bool]feed.Request{true: request, false: feed.WithSiblingHashes(request)} {
			f := r.shop().open(asked)
			f.CatchUp(feedtest.NewCopy("t"))
			var blocks bytes.Buffer
			fetch := feed.EntryRequest{Table: "t", TableID: f.Resumption("t").Copies[0].ID, Key: "k"}
			require.NoError(t, r.publisher.SendEntry(r.ctx, "shop", f.First.Feed, fetch, &blocks))
			response := feed.Decompress(&blocks)
			head, err := feed.ReadEntryHead(response)
			require.NoError(t, err)
			data, err := io.ReadAll(response)
			require.NoError(t, err)
			e, err := feed.DecodeFetched("k", head, data)
			require.NoError(t, err)
			require.Equal(t, getsValues, hasSiblingValues(e))
		}
	})
}

func TestLargeEntryIsEncodedWholeOnlyWhileSomeReplicaNeedsThat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, large := newRig(t), "resolved:"+strings.Repeat("x", 100_000)
		device := r.shop().open(feed.Request{Tables: feed.Selection{"t"}, FetchesLarge: true})
		device.CatchUp(feedtest.NewCopy("t"))
		write := func() (reference feed.Reference, ringBytes int64) {
			r.write("t unread=1") // this blocks the connections, so that the next batch stays in the ring buffer
			pause(time.Second)
			r.write("t k=" + large)
			pause(time.Second)
			ringBytes = r.metrics.RingBytes.Load()
			require.Positive(t, ringBytes)
			device.Until("live t unread=1")
			return device.Next().Sections[0].References[0], ringBytes
		}
		alone, ringBytes := write()
		require.Less(t, ringBytes, int64(2000))

		replica := r.follow("t")
		beside, ringBytes := write()
		require.Greater(t, ringBytes, int64(300_000))
		require.NotZero(t, alone)
		require.Equal(t, beside, alone)
		require.Contains(t, replica.Sync(), fmt.Sprint("live t k=", large))
	})
}
