package gateway_test

import (
	"bytes"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

func admissionWithin(memory *memlimit.Limit) *gateway.Admission {
	limits := gateway.Limits{MaxRequests: 4096, MaxStreams: 16_384}
	return gateway.New(gateway.Config{Store: fakeStore{}, Limits: limits, Memory: memory}).Admission()
}

func TestMemoryLimitsStreamsAndConnections(t *testing.T) {
	t.Parallel()
	memory := memlimit.New(512 << 20)
	a, numStreams := admissionWithin(memory), 0
	for _, err := a.AdmitStream(); err == nil; _, err = a.AdmitStream() {
		numStreams++
	}
	require.Equal(t, 1024, numStreams)
	require.EqualValues(t, 16<<20, memory.Usage()[memlimit.Connections])

	log := slog.New(slog.DiscardHandler)
	require.EqualValues(t, 20, gateway.NewConnections(20, log).Within(memory).Limit())
	connections := gateway.NewConnections(100, log).Within(memory)
	memory.Set(256 << 10)
	isWithinLimit, _ := connections.Add()
	require.True(t, isWithinLimit)
	isWithinLimit, mayAnswer := connections.Add()
	require.False(t, isWithinLimit)
	require.True(t, mayAnswer)
	require.EqualValues(t, 16<<20+64<<10, memory.Usage()[memlimit.Connections])
}

func TestARequestWaitsForMemoryLessThanASecondInAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory, began := memlimit.New(memlimit.MinBytes), time.Now()
		r := admissionWithin(memory).NewReservation()
		require.NoError(t, r.Grow(gateway.RequestBytes))
		require.Zero(t, memory.Usage()[memlimit.Requests])
		memory.Force(memory.Room())
		time.AfterFunc(200*time.Millisecond, func() { memory.Release(1 << 20) })
		require.NoError(t, r.Grow(1<<20))
		require.ErrorIs(t, r.Grow(1<<20), kv.ErrOverloaded)
		require.Equal(t, 500*time.Millisecond, time.Since(began))
		r.Release()

		r, began = admissionWithin(memory).NewReservation(), time.Now()
		require.NoError(t, memory.TryReserve(1<<20))
		for _, after := range []time.Duration{200 * time.Millisecond, 400 * time.Millisecond} {
			time.AfterFunc(after, func() { memory.Release(1 << 20) })
		}
		require.NoError(t, r.Grow(1<<20))
		require.NoError(t, r.Grow(1<<20))
		require.ErrorIs(t, r.Grow(1<<20), kv.ErrOverloaded)
		require.Equal(t, 400*time.Millisecond, time.Since(began), "it has waited enough")
		r.Release()
		require.Equal(t, memory.Room()-2<<20, memory.Usage()[memlimit.Requests])
	})
}

func TestEachVersionOfAValueIsReservedOnce(t *testing.T) {
	t.Parallel()
	memory := memlimit.New(memlimit.MinBytes)
	a, old, current := admissionWithin(memory), bytes.Repeat([]byte("a"), 1000), bytes.Repeat([]byte("b"), 1000)
	var pins []gateway.Pin
	for _, value := range [][]byte{old, old, current, bytes.Clone(current)} {
		pinned := a.PinnedCopy("k", value)
		require.Equal(t, value, pinned)
		pin, err := a.Pin(t.Context(), "k", pinned, 10, gateway.Stored)
		require.NoError(t, err)
		pins = append(pins, pin)
	}
	_, err := a.Pin(t.Context(), "k", current, memlimit.MinBytes, gateway.Copied)
	require.ErrorIs(t, err, kv.ErrOverloaded)
	for i, want := range []int64{2040, 2030, 1020, 1010} {
		require.Equal(t, want, memory.Usage()[memlimit.Requests])
		pins[i].Release()
	}
	require.Zero(t, memory.Usage()[memlimit.Requests])
}

func TestAFullNodeKeepsFewerIdleConnections(t *testing.T) {
	memory := memlimit.New(memlimit.MinBytes)
	connections := gateway.NewConnections(1000, slog.New(slog.DiscardHandler)).Within(memory)
	for range 300 {
		connections.Add()
	}
	memory.Refresh()
	require.False(t, connections.AreCrowded())
	memory.Track(memlimit.Tables, memory.DataShare)
	memory.Refresh()
	require.True(t, connections.AreCrowded())
}
