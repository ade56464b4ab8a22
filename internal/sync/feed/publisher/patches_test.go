package publisher_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

func (*fakeCore) FindValue(context.Context, feed.Table, string, string, func([]byte) bool) []byte {
	return nil
}

func edited(version, size int) string { return fmt.Sprint(version, strings.Repeat("x", size), version) }

// patchedKeys syncs a feed, and returns the keys that have come with patches.
func patchedKeys(f *feedtest.Reader) (keys []string) {
	f.Frames = nil
	f.Sync()
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			for i := range s.Patched {
				keys = append(keys, s.Entries[i].Key)
			}
		}
	}
	return keys
}

// erase makes the publisher drop the values that it has remembered.
func (r *rig) erase() {
	r.erasures.Add(1)
	pause(6 * time.Second)
}

func TestPatchesGoOnlyToThoseWhoAskAndMayReadTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		write := func(version int) {
			r.write("t a/1=" + edited(version, 600))
			r.write("t b/1=" + edited(version, 600))
			r.write("s1 s=" + edited(version, 600))
		}
		write(1)
		plainReplica, replica := r.follow("s1", "t"), r.open(feed.Request{Tables: feed.Selection{"s1", "t"}, ReadsPatches: true})
		replica.Until("synced s1", "synced t")
		plainDevice, _ := r.shop().follow()
		device := r.shop("a/").open(feed.Request{Tables: feed.Selection{"t"}, ReadsPatches: true, FetchesLarge: true})
		device.CatchUp(feedtest.NewCopy("t"))
		device.Sync()
		replica.Sync()

		write(2)
		require.ElementsMatch(t, []string{"a/1", "b/1", "s"}, patchedKeys(replica))
		require.Equal(t, []string{"a/1"}, patchedKeys(device))
		for _, f := range []*feedtest.Reader{plainReplica, plainDevice} {
			require.Empty(t, patchedKeys(f))
			require.False(t, f.First.AcceptsPatches)
		}

		r.erase()
		write(3)
		require.Empty(t, patchedKeys(replica), "the erasure has removed the sources")
		r.erase()
	})
}

func TestRememberedValuesAreBoundedAndOutlastTheirFeedsOnlyForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigFor(t, time.Minute)
		f := r.open(feed.Request{Tables: feed.Selection{"t"}, ReadsPatches: true})
		f.Until("synced t")
		for i := range 16 {
			r.write(fmt.Sprintf("t %d=%s", i, edited(1, 500_000)))
			f.Sync()
		}
		f.Sync()
		require.InDelta(t, 4.5*(1<<20), r.memory.Usage()[memlimit.Network], 1<<19)
		r.write("t 15=" + edited(2, 500_000))
		require.Equal(t, []string{"15"}, patchedKeys(f))
		r.write("t 0=" + edited(2, 500_000))
		require.Empty(t, patchedKeys(f), "the oldest value has been evicted")
		pause(12 * time.Minute) // the rig then checks that no memory is left
	})
}
