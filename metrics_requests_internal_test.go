package kvnode

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

// BenchmarkRequestMetrics alternates between the cheapest request, a read over loopback, and the work
// that counting it takes. It reports the second as a share of the first.
func BenchmarkRequestMetrics(b *testing.B) {
	const batch = 100
	ctx := b.Context()
	n, err := Open(ctx, Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(b, err)
	defer func() { require.NoError(b, n.Close(ctx)) }()
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(b, err)
	defer client.Close()
	_, err = n.CreateTable(ctx, "t", TableOptions{})
	require.NoError(b, err)
	require.NoError(b, n.Set(ctx, "t", "k", make([]byte, 100)))
	route := n.metrics.requests.Route("benchmark")
	var reading, counting time.Duration
	for b.Loop() {
		began := time.Now()
		for range batch {
			if _, err := client.Value(ctx, "t", "k"); err != nil {
				b.Fatal(err)
			}
		}
		reading, began = reading+time.Since(began), time.Now()
		for range batch {
			request := route.Begin("t")
			request.End(http.StatusOK)
		}
		counting += time.Since(began)
	}
	b.ReportMetric(float64(counting.Nanoseconds())/float64(b.N*batch), "ns/count")
	b.ReportMetric(100*counting.Seconds()/reading.Seconds(), "%/read")
}
