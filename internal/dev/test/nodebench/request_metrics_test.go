//go:build unix

package nodebench_test

import (
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"

	"github.com/kvnode/kvnode/rest"
)

const (
	// readerAddrVariable turns the benchmark into the client of the node at that address.
	readerAddrVariable = "BENCHMARK_READER_ADDR"
	readsPerRound      = 32_000
	countsPerRound     = 100 * readsPerRound
)

// BenchmarkRequestMetrics compares the processor time of counting a request with all that a node spends
// on its cheapest request, a GET from memory, including the kernel's part. The client is a child process,
// so that its time does not count. All goroutines count the same route and table, which contends the most.
func BenchmarkRequestMetrics(b *testing.B) {
	for _, clients := range []int{1, 32} {
		b.Run("clients="+strconv.Itoa(clients), func(b *testing.B) {
			if addr := os.Getenv(readerAddrVariable); addr != "" {
				readOverHTTP(b, addr, clients)
				return
			}
			compareCountingWithReading(b, clients)
		})
	}
}

func compareCountingWithReading(b *testing.B, clients int) {
	b.Helper()
	ctx := b.Context()
	n, err := kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(b, err)
	defer func() { require.NoError(b, n.Close(ctx)) }()
	_, err = n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(b, err)
	require.NoError(b, n.Set(ctx, "t", "k", make([]byte, 100)))
	route := nodetest.Parts(n).Metrics.Requests().Route("benchmark")
	var reading, counting time.Duration
	for b.Loop() {
		reading += processorTime(b, func() { runReader(b, n.HTTPAddr()) })
		counting += processorTime(b, func() {
			repeatConcurrently(clients, countsPerRound, func() {
				request := route.Begin("t")
				request.End(http.StatusOK)
			})
		})
	}
	perRead, perCount := float64(reading)/float64(b.N*readsPerRound), float64(counting)/float64(b.N*countsPerRound)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(perRead, "cpu-ns/read")
	b.ReportMetric(perCount, "cpu-ns/count")
	b.ReportMetric(100*perCount/perRead, "%/read")
}

func runReader(b *testing.B, addr string) {
	b.Helper()
	reader := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^$", "-test.bench="+b.Name()+"$", "-test.benchtime=1x")
	reader.Env = append(os.Environ(), readerAddrVariable+"="+addr)
	output, err := reader.CombinedOutput()
	require.NoError(b, err, "%s", output)
}

func readOverHTTP(b *testing.B, addr string, clients int) {
	b.Helper()
	client, err := rest.NewClient(addr)
	require.NoError(b, err)
	defer client.Close()
	repeatConcurrently(clients, readsPerRound, func() {
		if _, err := client.Value(b.Context(), "t", "k"); err != nil {
			b.Error(err)
			runtime.Goexit()
		}
	})
}

func repeatConcurrently(goroutines, total int, f func()) {
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for range total / goroutines {
				f()
			}
		})
	}
	all.Wait()
}

// processorTime returns the user and system time that this process, without its children, uses during f.
func processorTime(b *testing.B, f func()) time.Duration {
	b.Helper()
	var before, after syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	f()
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}
