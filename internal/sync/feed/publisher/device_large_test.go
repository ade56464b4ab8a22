package publisher_test

import (
	"bytes"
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

// sectionsOf returns the entries and the references that a feed has had so far.
func sectionsOf(f *feedtest.Reader) (numEntries, numReferences int) {
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			numEntries, numReferences = numEntries+len(s.Entries)-len(s.References), numReferences+len(s.References)
		}
	}
	return numEntries, numReferences
}

func TestOnlyADeviceThatAsksGetsReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, large := newRig(t), strings.Repeat("x", feed.MaxInlineBytes)
		r.write("t a/1=" + large)
		for _, s := range []*shop{r.shop(), r.shop("a/")} {
			for fetchesLarge, want := range map[bool][2]int{false: {2, 0}, true: {0, 2}} {
				f := s.open(feed.Request{Tables: feed.Selection{"t"}, FetchesLarge: fetchesLarge})
				f.CatchUp(feedtest.NewCopy("t"))
				r.write("t a/1=" + large)
				f.Sync()
				numEntries, numReferences := sectionsOf(f)
				require.Equal(t, want, [2]int{numEntries, numReferences})
			}
		}
	})
}

func TestALargeEntryContinuesAfterAChangeUntilAnErasureAndNeedsTheRightsOfItsFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, large := newRig(t), strings.Repeat("x", 600_000)
		r.write("t a/1=" + large)
		r.write("t b/1=secret")
		s := r.shop("a/")
		f, _ := s.follow()
		req := feed.EntryRequest{Table: "t", TableID: f.Resumption("t").Copies[0].ID, Key: "a/1"}
		fetch := func() (feed.EntryHead, []byte) {
			var blocks bytes.Buffer
			require.NoError(t, r.publisher.SendEntry(r.ctx, "shop", f.First.Feed, req, &blocks))
			response := feed.Decompress(&blocks)
			head, err := feed.ReadEntryHead(response)
			require.NoError(t, err)
			data, err := io.ReadAll(response)
			require.NoError(t, err)
			return head, data
		}
		head, start := fetch()
		r.write("t a/1=changed")
		req.Digest, req.Offset = head.Digest, len(start)
		_, rest := fetch()
		e, err := feed.DecodeFetched("a/1", head, append(start, rest...))
		require.NoError(t, err)
		require.Len(t, e.Value, len(large))

		r.erasures.Add(1)
		pause(6 * time.Second)
		_, rest = fetch()
		require.Less(t, len(rest), 100, "an erasure has emptied the cache")

		alone := len(rest)
		req.More = []feed.EntryRequest{{Table: "t", TableID: req.TableID, Key: "b/1"}}
		_, rest = fetch()
		require.Len(t, rest, alone, "each entry of a batch needs the right")

		refuses := func(user string, req feed.EntryRequest) {
			require.ErrorIs(t, r.publisher.SendEntry(r.ctx, user, f.First.Feed, req, io.Discard), kv.ErrNotReady)
		}
		refuses("anna", req)
		refuses("shop", feed.EntryRequest{Table: "t", TableID: req.TableID, Key: "b/1"})
		refuses("shop", feed.EntryRequest{Table: "t", TableID: req.TableID + 1, Key: "a/1"})
		s.grant("c/")
		refuses("shop", req)
		pause(3 * time.Minute) // the cache expires, and returns its memory
	})
}
