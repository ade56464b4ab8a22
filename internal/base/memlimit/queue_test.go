package memlimit_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// ask begins a user's reservation, and returns once that has ended or waits.
func ask(ctx context.Context, l *memlimit.Limit, u *memlimit.User, bytes int64) <-chan error {
	result := make(chan error, 1)
	go func() { result <- l.Reserve(memlimit.WithUser(ctx, u), bytes) }()
	synctest.Wait()
	return result
}

func TestAnEndUserOvertakesTheBacklogOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, eve := memlimit.New(256*mib), new(memlimit.User)
		l.Force(l.Room())
		var last <-chan error
		for range 16 {
			last = ask(t.Context(), l, eve, mib)
		}
		anna := ask(t.Context(), l, new(memlimit.User), mib)
		<-time.After(5 * time.Second)
		require.NotZero(t, l.NumShortages(), "slow clients are to lose their memory")
		require.Zero(t, l.NumRefused())
		l.Release(2 * mib)
		require.NoError(t, <-anna)
		require.ErrorIs(t, <-last, kv.ErrOverloaded)
	})
}

func TestSmallerReservationsDoNotStarveAnEndUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := memlimit.New(256 * mib)
		l.Force(l.Room() - 2*mib)
		anna := ask(t.Context(), l, new(memlimit.User), 3*mib)
		<-time.After(3 * time.Second)
		require.Empty(t, ask(t.Context(), l, new(memlimit.User), mib))
		l.Release(mib)
		require.NoError(t, <-anna)
	})
}

func TestEndUsersDoNotWaitForEachOthersBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, eve, began := memlimit.New(256*mib), new(memlimit.User), time.Now()
		l.Force(l.Room())
		eve.Held.Store(l.Room())
		anna := ask(t.Context(), l, new(memlimit.User), mib)
		require.ErrorIs(t, <-ask(t.Context(), l, eve, mib), kv.ErrOverloaded)
		require.Less(t, time.Since(began), time.Second)
		l.Release(eve.Held.Swap(0))
		require.NoError(t, <-anna)
	})
}

func TestALoadWaitsOnlyForTheReservationsOfItsOwnUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, eve := memlimit.New(256*mib), new(memlimit.User)
		l.Force(l.Room())
		response := ask(t.Context(), l, eve, mib)
		require.NoError(t, l.ReserveAfterOwn(memlimit.WithUser(t.Context(), new(memlimit.User)), 1))
		load := make(chan error, 1)
		go func() { load <- l.ReserveAfterOwn(memlimit.WithUser(t.Context(), eve), 1) }()
		<-time.After(time.Second)
		require.Empty(t, load)
		l.Release(2 * mib)
		require.NoError(t, <-response)
		require.NoError(t, <-load)
	})
}
