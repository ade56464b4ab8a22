package store_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/store"
)

// blockedReader counts its reads, which wait until done is closed.
type blockedReader struct {
	store.Reader

	numReads atomic.Int32
	done     chan struct{}
}

func (r *blockedReader) Get(string) ([]byte, error) {
	r.numReads.Add(1)
	<-r.done
	return nil, nil
}

func TestThrottleLimitsConcurrentReadsWhileThereAreLargeRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle, disk := store.NewThrottle(2), &blockedReader{done: make(chan struct{})}
		for range 1000 {
			go func() { _, _ = throttle.Wrap(disk).Get("k") }()
		}
		synctest.Wait()
		require.EqualValues(t, 2, disk.numReads.Load())
		close(disk.done)
		synctest.Wait()
		throttle.Note(1 << 10)
		require.False(t, throttle.IsActive())
		throttle.Note(1 << 20)
		require.True(t, throttle.IsActive())
	})
}

func TestThrottledScanMayReadWhileItVisits(t *testing.T) {
	rows := store.NewMemory()
	rows.Write(store.Batch{Ops: []store.Op{{Key: "k", Value: []byte("v")}}})
	r, found := store.NewThrottle(1).Wrap(rows), ""
	require.NoError(t, r.Scan("a", "z", store.Ascending, func(key string, _ []byte) bool {
		value, _ := r.Get(key)
		found = string(value)
		return true
	}))
	require.Equal(t, "v", found)
}

func TestCacheKeepsNoRowBeyondItsCapacityAndNoOutdatedOne(t *testing.T) {
	c, small := store.NewCache(1000), store.Cached{Row: []byte("v"), Since: 1}
	c.Change("k", small)
	c.Change("k", store.Cached{Row: make([]byte, 2000), Since: 2})
	require.Zero(t, c.Bytes())
	c.Offer("k", small, 1)
	_, ok := c.Get("k", 2)
	require.False(t, ok)
}
