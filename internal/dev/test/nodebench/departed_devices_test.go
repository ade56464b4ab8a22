package nodebench_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// BenchmarkDepartedDevices lets 100,000 users each write one key from a device that never returns. It reports how long
// a node then takes for its reports, and its heap before, with the receipts and after them. The keys are deleted, so
// that the difference between the last two is the receipts. What stays is in the bounded logs of changes and of recent
// writes. It takes over two minutes: run it with -benchtime 1x.
func BenchmarkDepartedDevices(b *testing.B) {
	const numDevices, period = 100_000, 2 * time.Minute
	for b.Loop() {
		cfg := kvnode.DefaultConfig()
		cfg.Name, cfg.HTTP, cfg.Route, cfg.CacheDir = "a", "127.0.0.1:0", "127.0.0.1:0", b.TempDir()
		cfg.Internal.ForgetDevicesAfter = period
		n, err := kvnode.Open(b.Context(), cfg)
		require.NoError(b, err)
		_, err = n.CreateTable(b.Context(), "notes", kvnode.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay})
		require.NoError(b, err)
		b.ReportMetric(heapMiB(), "MiB-before")

		start := time.Now()
		pushFromMany(b, n, numDevices)
		b.ReportMetric(time.Since(start).Seconds(), "s-pushes")
		numKnown := func() (known int) {
			for _, t := range engine.SummarizeReceipts(nodetest.Parts(n).Engine()) {
				known += t.Devices
			}
			return known
		}
		for name, path := range map[string]string{
			"health": "/v1/cluster/health", "status": "/v1/cluster/status", "metrics": "/metrics", "page": "/v1/cluster/replicas?limit=1000",
		} {
			b.ReportMetric(slowestGet(b, "http://"+n.HTTPAddr()+path).Seconds()*1000, "ms-"+name)
		}
		require.NoError(b, n.ClearTable(b.Context(), "notes"))
		require.Never(b, func() bool { return numKnown() != numDevices }, 5*time.Second, time.Second) // while the deletes are collected
		b.ReportMetric(heapMiB(), "MiB-with-receipts")

		require.Eventually(b, func() bool { return numKnown() == 0 }, 3*period, time.Second)
		b.ReportMetric(heapMiB(), "MiB-after")
		require.NoError(b, n.Close(b.Context()))
	}
}

func pushFromMany(b *testing.B, n *kvnode.Node, numDevices int) {
	b.Helper()
	e := nodetest.Parts(n).Engine()
	tables, err := e.TableDefinitions()
	require.NoError(b, err)
	var pushes errgroup.Group
	pushes.SetLimit(64)
	for i := range numDevices {
		w := push.Write{
			Number: 1, Mark: 1, Table: "notes", TableID: engine.TableID(e, tables[0]), Key: fmt.Sprintf("user/%d/note", i),
			Value: []byte("{}"), IsNew: true, SendTime: engine.SendTime(e, "notes"),
		}
		binary.LittleEndian.PutUint64(w.Device[:], uint64(i+1))
		pushes.Go(func() error {
			answers, err := nodetest.Parts(n).Push(b.Context(), fmt.Sprint("app:", i), []push.Write{w})
			if err == nil && answers[0].Outcome != push.Delivered {
				return fmt.Errorf("write %d: %s", i, answers[0].Message)
			}
			return err
		})
	}
	require.NoError(b, pushes.Wait())
}

// slowestGet returns the longest time of twenty requests.
func slowestGet(b *testing.B, url string) time.Duration {
	b.Helper()
	times := make([]time.Duration, 20)
	for i := range times {
		req, err := http.NewRequestWithContext(b.Context(), http.MethodGet, url, nil)
		require.NoError(b, err)
		start := time.Now()
		resp, err := http.DefaultClient.Do(req)
		require.NoError(b, err)
		_, err = io.Copy(io.Discard, resp.Body)
		times[i] = time.Since(start)
		require.NoError(b, err)
		require.NoError(b, resp.Body.Close())
		require.Equal(b, http.StatusOK, resp.StatusCode)
	}
	return slices.Max(times)
}

func heapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first only ages what is in pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}
