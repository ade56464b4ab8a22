package contentkind

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content/source"
)

func awaitEvent(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestSlowCheckOutlivesItsRequestAndServesLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []source.Member{{Name: "a", IsConnected: true}, {Name: "b"}, {Name: "c"}, {Name: "d", IsConnected: true}}
		s := newClearances(func() []source.Member { return slices.Clone(members) })
		var numChecks atomic.Int64
		go s.serve(t.Context(), time.Minute, func(ctx context.Context, _ bool) error {
			numChecks.Add(1)
			<-time.After(40 * time.Second)
			return ctx.Err()
		})
		request := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			c, err := s.result(ctx, awaitEvent)
			if err != nil {
				return err
			}
			return c.err
		}
		require.ErrorIs(t, request(), context.DeadlineExceeded)
		<-time.After(5 * time.Minute)
		require.NoError(t, request())
		members = slices.Delete(members, 1, 2)
		require.NoError(t, request(), "b was forgotten")
		require.EqualValues(t, 1, numChecks.Load())

		members[2].IsConnected = false
		require.ErrorIs(t, request(), context.DeadlineExceeded, "d may have had the copies")
		require.NoError(t, request())
		<-time.After(time.Hour)
		require.ErrorIs(t, request(), context.DeadlineExceeded, "the result is too old")
		require.NoError(t, request())
		require.EqualValues(t, 3, numChecks.Load())
	})
}
