package gateway_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

func newAdmission() *gateway.Admission {
	limits := gateway.Limits{MaxRequests: 1, MaxStreams: 1, MaxBodyBytes: 100, MaxStreamBytes: 100}
	return gateway.New(gateway.Config{Store: fakeStore{}, Limits: limits}).Admission()
}

func TestRequestsStreamsAndBodiesHaveSeparateLimits(t *testing.T) {
	t.Parallel()
	a := newAdmission()
	for _, admit := range []func() (gateway.Slot, error){a.AdmitRequest, a.AdmitStream} {
		slot, err := admit()
		require.NoError(t, err)
		_, err = admit()
		require.ErrorIs(t, err, kv.ErrOverloaded)
		slot.Release()
		_, err = admit()
		require.NoError(t, err)
	}
	require.NoError(t, a.ReserveBody(60))
	require.ErrorIs(t, a.ReserveBody(60), kv.ErrOverloaded)
	require.Equal(t, gateway.Stats{Requests: 2, BodyBytes: 60, Overloaded: 3}, a.Stats())
}

func TestStreamsWaitForMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission()
		require.NoError(t, a.ReserveStream(t.Context(), 500), "an entry above the limit is admitted alone")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, a.ReserveStream(ctx, 1), context.DeadlineExceeded)

		time.AfterFunc(time.Second, func() { a.ReleaseStream(500) })
		require.NoError(t, a.ReserveStream(t.Context(), 1))
		require.EqualValues(t, 1, a.Stats().StreamBytes)
	})
}
