package systemtest_test

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkStrongHotKey alternates between clients that put their own keys and clients that all
// increment one key, and reports the ratio of the two rates. Any error, and any sum that is not
// exact, fails it.
func BenchmarkStrongHotKey(b *testing.B) {
	for _, load := range []struct{ clients, nodes int }{{1, 1}, {64, 1}, {64, 3}, {256, 3}} {
		b.Run(fmt.Sprintf("clients=%d/nodes=%d", load.clients, load.nodes), func(b *testing.B) {
			_, v := openBank(b, 0)
			var puts, incrs throughput
			for b.Loop() {
				puts.measure(b, load.clients, func(ctx context.Context, i int) error {
					return v.at(i%load.nodes).Set(ctx, "bank", strconv.Itoa(i), []byte("1"))
				})
				incrs.measure(b, load.clients, func(ctx context.Context, i int) error {
					return errOf(v.at(i%load.nodes).Incr(ctx, "bank", "hot", 1))
				})
			}
			require.Equal(b, incrs.calls.Load(), must(must(v.at(0).Get(b.Context(), "bank", "hot")).Number()))
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(puts.rate(), "puts/s")
			b.ReportMetric(incrs.rate(), "incrs/s")
			b.ReportMetric(incrs.rate()/puts.rate(), "incrs/put")
		})
	}
}

// throughput accumulates calls and the time that they took.
type throughput struct {
	calls atomic.Int64
	took  time.Duration
}

// measure lets each client call in a loop for half a second, with the default timeout.
func (t *throughput) measure(b *testing.B, clients int, call func(ctx context.Context, client int) error) {
	b.Helper()
	ctx, began := b.Context(), time.Now()
	require.NoError(b, atOnce(clients, func(i int) (err error) {
		for err == nil && time.Since(began) < time.Second/2 {
			err = call(ctx, i)
			t.calls.Add(1)
		}
		return err
	}))
	t.took += time.Since(began)
}

func (t *throughput) rate() float64 { return float64(t.calls.Load()) / t.took.Seconds() }
