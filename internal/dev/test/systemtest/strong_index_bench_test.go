//go:build unix

package systemtest_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var indexKeys = flag.Int("index-keys", 1_000_000, "keys of the larger table of BenchmarkIndexes; the smaller has a tenth")

// keysPerCity is how many keys have each value of the field city.
const keysPerCity = 10

// indexBench is three voters with data directories and the plugin calc.
type indexBench struct {
	*voters
	// idle is the result of processorTimeOfWait for a cluster without work.
	idle time.Duration
}

// BenchmarkIndexes measures indexes and jobs on three nodes in this process, whose processor times
// and heaps therefore add up. Clients use the nodes in turn. Run it with -benchtime 1x.
func BenchmarkIndexes(b *testing.B) {
	ctx, v := openBank(b, 0)
	must(v.at(0).InstallPlugin(ctx, "calc", calcModule(), kv.Limits{}))
	c := indexBench{voters: v, idle: processorTimeOfWait(b)}
	b.Run("puts", c.puts)
	b.Run("writes during jobs", func(b *testing.B) { c.writesDuringJobs(b, *indexKeys/10) })
	for _, keys := range []int{*indexKeys / 10, *indexKeys} {
		b.Run(fmt.Sprintf("build and read/keys=%d", keys), func(b *testing.B) { c.buildAndRead(b, keys) })
	}
}

// document returns a value of about 100 bytes.
func document(city, id int) []byte {
	return fmt.Appendf(nil, `{"name":"%016x","city":"city %08d","id":%d,"note":"%016x"}`, rand.Uint64(), city, id, rand.Uint64())
}

// load creates a table. The keys of one city are far apart, and the cities of neighbouring keys too,
// so that the order of an index is not that of the table.
func (c indexBench) load(b *testing.B, table string, keys int) {
	b.Helper()
	const batchKeys, stride = 5000, 7919
	must(c.at(0).CreateTable(b.Context(), table, strongOfType(kv.OrderedSet)))
	for from := 0; from < keys; from += batchKeys {
		var batch []kv.KV
		for i := from; i < min(from+batchKeys, keys); i++ {
			batch = append(batch, kv.KV{Key: account(i), Value: document(i*stride%(keys/keysPerCity), i)})
		}
		must(c.at(0).Put(b.Context(), table, batch))
	}
}

// puts alternates between tables without an index, with one, and with a unique one. Each client
// overwrites keys of its own, and each put changes the indexed field. The ratios are the medians of
// the rounds.
func (c indexBench) puts(b *testing.B) {
	b.Helper()
	const rounds, keysPerClient = 5, 100
	ctx, tables := b.Context(), []string{"plain", "indexed", "unique"}
	for _, table := range tables {
		c.load(b, table, 0)
	}
	require.NoError(b, buildIndex(ctx, c.at(0), "indexed", byCity()))
	require.NoError(b, buildIndex(ctx, c.at(0), "unique", byUniqueID()))
	var last atomic.Int64
	for _, clients := range []int{1, 64} {
		var rates [3][]float64 // of the first table, and for the others the ratio to that
		for round := range rounds {
			for i, table := range tables {
				var t throughput
				t.measure(b, clients, func(ctx context.Context, client int) error {
					id := int(last.Add(1))
					return c.at(id).Set(ctx, table, account(client*keysPerClient+id%keysPerClient), document(rand.IntN(1e8), id))
				})
				if rates[i] = append(rates[i], t.rate()); i > 0 {
					rates[i][round] /= rates[0][round]
				}
			}
		}
		for i, unit := range []string{"plain-puts/s", "indexed/plain", "unique/plain"} {
			b.ReportMetric(slices.Sorted(slices.Values(rates[i]))[rounds/2], fmt.Sprintf("%02d-clients-%s", clients, unit))
		}
	}
	b.ReportMetric(0, "ns/op")
}

// writesDuringJobs reports the latency of writes without a job, during a build on their table,
// during the transform of another table, and while that table's old rows are deleted afterwards.
func (c indexBench) writesDuringJobs(b *testing.B, keys int) {
	b.Helper()
	ctx := b.Context()
	c.load(b, "written", keys)
	c.load(b, "transformed", keys)
	wait := func() error {
		<-time.After(3 * time.Second)
		return nil
	}
	c.writeDuring(b, "no-job", keys, wait)
	c.writeDuring(b, "build", keys, func() error { return buildIndex(ctx, c.at(0), "written", byCity()) })
	c.writeDuring(b, "transform", keys, func() error { return runTransform(ctx, c.at(0), "transformed", "keep") })
	c.writeDuring(b, "cleanup", keys, wait)
	require.Equal(b, []int{keys}, indexRows(ctx, c.at(0), "written"))
	b.ReportMetric(0, "ns/op")
}

// writeDuring lets 16 clients overwrite random keys of the table written while a job runs.
func (c indexBench) writeDuring(b *testing.B, name string, keys int, job func() error) {
	b.Helper()
	var (
		isOver atomic.Bool
		times  [16][]time.Duration
	)
	began := time.Now()
	require.NoError(b, atOnce(len(times)+1, func(i int) (err error) {
		if i == len(times) {
			defer isOver.Store(true)
			return job()
		}
		for err == nil && !isOver.Load() {
			began := time.Now()
			err = c.at(i).Set(b.Context(), "written", account(rand.IntN(keys)), document(rand.IntN(keys), 0))
			times[i] = append(times[i], time.Since(began))
		}
		return err
	}))
	all := slices.Sorted(slices.Values(slices.Concat(times[:]...)))
	b.ReportMetric(time.Since(began).Seconds(), name+"-s")
	b.ReportMetric(all[len(all)*99/100].Seconds()*1e3, name+"-p99-ms")
	b.ReportMetric(all[len(all)-1].Seconds()*1e3, name+"-max-ms")
}

// buildAndRead reports the cost of a build with the compactions that it causes, and then the median
// of linearizable reads of one city.
func (c indexBench) buildAndRead(b *testing.B, keys int) {
	b.Helper()
	ctx, table := b.Context(), "keys-"+strconv.Itoa(keys)
	c.load(b, table, keys)
	processorTimeUntilIdle(b, c.idle)
	took := processorTimeOf(b, func() {
		b.ReportMetric(heapMiB(), "heap-before-MiB")
		began, peak := time.Now(), watchHeap()
		defer func() { b.ReportMetric(peak(), "heap-peak-MiB") }()
		require.NoError(b, buildIndex(ctx, c.at(0), table, byCity()))
		b.ReportMetric(time.Since(began).Seconds(), "build-s")
	})
	b.ReportMetric((took + processorTimeUntilIdle(b, c.idle)).Seconds(), "build-cpu-s")

	times := make([]time.Duration, 3000)
	for i := range times {
		times[i] = timeIndexRead(b, c.at(i), table, rand.IntN(keys/keysPerCity))
	}
	slices.Sort(times)
	b.ReportMetric(float64(times[len(times)/2].Microseconds()), "read-median-µs")
	b.ReportMetric(0, "ns/op")
}

func timeIndexRead(b *testing.B, n *kvnode.Node, table string, city int) time.Duration {
	b.Helper()
	q, began := indexQuery("city", fmt.Sprintf("city %08d", city)), time.Now()
	page := must(n.ScanPage(b.Context(), table, q))
	took := time.Since(began)
	require.Len(b, page.Entries, keysPerCity)
	return took
}

// heapMiB returns the size of the heap's objects, including garbage.
func heapMiB() float64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return float64(sample[0].Value.Uint64()) / (1 << 20)
}

// watchHeap samples heapMiB until the returned function is called, which returns the peak.
func watchHeap() (stop func() float64) {
	var (
		sampler sync.WaitGroup
		isOver  atomic.Bool
		peak    float64
	)
	sampler.Go(func() {
		for ; !isOver.Load(); <-time.After(10 * time.Millisecond) {
			peak = max(peak, heapMiB())
		}
	})
	return func() float64 {
		isOver.Store(true)
		sampler.Wait()
		return peak
	}
}
