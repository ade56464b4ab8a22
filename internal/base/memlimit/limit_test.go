package memlimit_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

const mib = 1 << 20

// fill reserves pieces of one size until one is refused, and returns their sum.
func fill(l *memlimit.Limit, piece int64) (sum int64) {
	for l.TryReserve(piece) == nil {
		sum += piece
	}
	return sum
}

func TestNoLimitAllowsEverything(t *testing.T) {
	for _, l := range []*memlimit.Limit{nil, memlimit.New(0)} {
		l.Track(memlimit.Tables, func() int64 { return 1 << 50 })
		require.NoError(t, l.Reserve(t.Context(), 1<<50))
		l.Release(1 << 50)
		require.Less(t, l.Refresh(), l.DataShare())
		require.EqualValues(t, 64*mib, l.Scale(64*mib))
	}
}

func TestBudgetsShrinkOnlyBelowEightGiB(t *testing.T) {
	l := memlimit.New(512 * mib)
	require.EqualValues(t, 4*mib, l.Scale(64*mib))
	for _, limit := range []int64{8 << 30, 1 << 40} {
		l.Set(limit)
		require.EqualValues(t, 64*mib, l.Scale(64*mib))
	}
}

func TestRequestsGetWhatDataAndCachesLeave(t *testing.T) {
	l := memlimit.New(512 * mib)
	var data atomic.Int64
	l.Track(memlimit.Tables, data.Load)
	untrack := l.Track(memlimit.Caches, func() int64 { return 20 * mib })
	for _, c := range []struct{ data, room int64 }{{0, 292}, {128, 164}, {256, 56}, {272, 40}, {2048, 24}} {
		data.Store(c.data * mib)
		require.Equal(t, c.room*mib, fill(l, mib), "with %d MiB of data", c.data)
		require.Equal(t, map[memlimit.Use]int64{memlimit.Tables: c.data * mib, memlimit.Caches: 20 * mib, memlimit.Requests: c.room * mib}, l.Usage())
		require.Equal(t, c.data*mib, l.DataBytes())
		l.Release(c.room * mib)
	}
	data.Store(0)
	untrack()
	require.EqualValues(t, 312*mib, fill(l, mib))
}

func TestLargeRequestsLeaveRoomForSmallOnes(t *testing.T) {
	l := memlimit.New(512 * mib)
	fill(l, mib)
	require.EqualValues(t, 8*mib, fill(l, 1<<10))
	require.EqualValues(t, 2, l.NumRefused())
}

func TestReserveWaitsBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := memlimit.New(512*mib), time.Now()
		fill(l, mib)
		require.ErrorContains(t, l.Reserve(t.Context(), 600*mib), "needs 600 MiB")
		require.Zero(t, time.Since(start), "waiting cannot help")

		time.AfterFunc(100*time.Millisecond, func() { l.Release(mib) })
		require.NoError(t, l.Reserve(t.Context(), mib))
		require.Equal(t, 100*time.Millisecond, time.Since(start))

		require.ErrorIs(t, l.Reserve(t.Context(), mib), kv.ErrOverloaded)
		require.Equal(t, 400*time.Millisecond, time.Since(start))

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, l.Reserve(ctx, mib), context.Canceled)

		time.AfterFunc(time.Millisecond, func() { l.Set(1 << 30) })
		require.NoError(t, l.Reserve(t.Context(), mib))
	})
}

// process is short of memory while it is true.
type process struct{ atomic.Bool }

func (*process) AddOffHeap(int64)        {}
func (p *process) IsShortOfMemory() bool { return p.Load() }

func TestOnlyLargeRequestsWaitWhileTheProcessIsShortOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, isShort := memlimit.New(512*mib), new(process)
		l.UseProcess(isShort)
		isShort.Store(true)
		require.NoError(t, l.TryReserve(1<<10))
		require.ErrorIs(t, l.Reserve(t.Context(), mib), kv.ErrOverloaded)
		time.AfterFunc(10*time.Millisecond, func() { isShort.Store(false) })
		require.NoError(t, l.Reserve(t.Context(), mib))
	})
}
