package publisher_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

func TestChangeIsCompressedAtMostOnceForAllDevicesOfItsPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		var compressed sync.Map // by the addresses of the blocks
		feeds := make([]*feedtest.Reader, 10)
		for i := range feeds {
			s := r.shop("team/", fmt.Sprintf("user%d/", i))
			s.onWrite = func(block []byte) {
				if block[0]&1 != 0 {
					compressed.Store(&block[0], true)
				}
			}
			feeds[i], _ = s.follow()
		}
		for size := 100; size < 4000; size += 25 {
			compressed.Clear()
			change := "t team/card=" + strings.Repeat("x", size)
			r.write(change)
			for _, f := range feeds {
				require.Equal(t, []string{"live " + change}, feedtest.Lines(f.Next()))
			}
			times := 0
			for range compressed.Range {
				times++
			}
			require.LessOrEqual(t, times, 1, "%d bytes", size)
			require.True(t, times == 1 || size < 512, "%d bytes are sent as they are", size)
		}
	})
}

func TestDevicesOfNestedPrefixesGetTheirChangesWhenNoMoreCanBeShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		prefixes, large := []string{"a", "aa", "aaa", "aaaa"}, "t aaaa="+strings.Repeat("x", 3000)
		feeds := make([]*feedtest.Reader, len(prefixes))
		for i, prefix := range prefixes {
			feeds[i], _ = r.shop(prefix).follow()
		}
		var want []string
		for _, change := range []string{"t a=1", "t aa=1", "t aaa=1", large} {
			r.write(change)
			want = append(want, "live "+change)
		}
		for i, f := range feeds {
			require.Equal(t, want[i:], f.Sync())
		}
	})
}

func TestStepLooksOnlyAtTheDevicesOfItsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		others := make([]*feedtest.Reader, 20)
		for i := range others {
			others[i], _ = r.shop(fmt.Sprintf("user%d/", i)).follow()
		}
		f, _ := r.shop("team/").follow()
		for i := range 50 {
			r.write(fmt.Sprint("t team/card=", i))
			f.Next()
			require.Equal(t, 1, r.publisher.NumActive())
		}
		r.write("t user3/card=1")
		require.Equal(t, []string{"live t user3/card=1"}, feedtest.Lines(others[3].Next()))
		r.create("t")
		for _, other := range others {
			other.Until("begin t")
		}
	})
}

func TestNeitherAVisitNorASingleSaveWaitsForARegularStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		watcher, _ := r.shop("a/").follow()
		pause(time.Second + time.Millisecond)
		began := time.Now() // virtual, so it advances only while all are waiting
		f := r.shop("a/").open(watcher.Resumption("t"))
		f.Until("synced t")
		f.SyncWith(feed.Sync{IsUrgent: true})
		r.write("t a/1=1")
		r.publisher.Confirm("shop", f.First.Feed, []push.Delivery{{Table: "t", Key: "a/1", Context: "1"}})
		watcher.Until("live t a/1=1")
		require.Zero(t, time.Since(began))
	})
}
