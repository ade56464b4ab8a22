//go:build unix

package systemtest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// BenchmarkEventualIndexes measures the indexes of eventual tables on one node, by the processor time
// of the whole process, which includes background work and the clients. Run it with -benchtime 1x.
func BenchmarkEventualIndexes(b *testing.B) {
	b.Run("puts", benchIndexedPuts)
	for _, keys := range []int{*indexKeys / 10, *indexKeys} {
		b.Run(fmt.Sprintf("build and read/keys=%d", keys), func(b *testing.B) { benchIndexBuild(b, keys) })
	}
}

func openAlone(b *testing.B) *kvnode.Node {
	b.Helper()
	n := must(kvnode.Open(b.Context(), local(b, "a")))
	b.Cleanup(func() { require.NoError(b, n.Close(context.WithoutCancel(b.Context()))) })
	return n
}

func loadDocuments(b *testing.B, n *kvnode.Node, table string, keys int) {
	b.Helper()
	const stride = 7919
	must(n.CreateTable(b.Context(), table, kv.TableOptions{}))
	for i := range keys {
		require.NoError(b, n.Set(b.Context(), table, account(i), document(i*stride%(keys/keysPerCity), i)))
	}
}

// benchIndexedPuts alternates between a table without an index and one with. Every put changes the
// indexed field of a random key, and a final lookup waits until all rows are there.
func benchIndexedPuts(b *testing.B) {
	ctx, n, keys := b.Context(), openAlone(b), *indexKeys/10
	client := must(rest.NewClient(n.HTTPAddr()))
	defer client.Close()
	loadDocuments(b, n, "plain", keys)
	loadDocuments(b, n, "indexed", keys)
	require.NoError(b, buildIndex(ctx, n, "indexed", byCity()))
	const clients, rounds, putsPerClient = 16, 5, 2000
	for way, put := range map[string]func(table string, item kv.KV) error{
		"set":  func(table string, item kv.KV) error { return n.Set(ctx, table, item.Key, item.Value) },
		"put":  func(table string, item kv.KV) error { return errOf(n.Put(ctx, table, []kv.KV{item})) },
		"http": func(table string, item kv.KV) error { return errOf(client.Put(ctx, table, []kv.KV{item})) },
	} {
		used := map[string]time.Duration{}
		for _, table := range slices.Repeat([]string{"plain", "indexed"}, rounds) {
			items := make([]kv.KV, clients*putsPerClient)
			for i := range items {
				items[i] = kv.KV{Key: account(rand.IntN(keys)), Value: document(rand.IntN(keys/keysPerCity), i)}
			}
			used[table] += processorTimeOf(b, func() {
				var wg sync.WaitGroup
				for own := range slices.Chunk(items, putsPerClient) {
					wg.Go(func() {
						for _, item := range own {
							if err := put(table, item); err != nil {
								b.Error(err)
							}
						}
					})
				}
				wg.Wait()
				must(n.Count(ctx, "indexed", indexQuery("city", "none")))
			})
		}
		for table, d := range used {
			b.ReportMetric(float64(d.Nanoseconds())/(clients*putsPerClient*rounds), way+"-"+table+"-ns/put")
		}
		b.ReportMetric(used["plain"].Seconds()/used["indexed"].Seconds(), way+"-share")
	}
}

func benchIndexBuild(b *testing.B, keys int) {
	b.Helper()
	ctx, n := b.Context(), openAlone(b)
	loadDocuments(b, n, "t", keys)
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before, builds := heap(), make([]time.Duration, 5)
	for i := range builds {
		if i > 0 {
			require.NoError(b, n.DropIndex(ctx, "t", "city"))
		}
		builds[i] = processorTimeOf(b, func() { require.NoError(b, buildIndex(ctx, n, "t", byCity())) })
	}
	slices.Sort(builds)
	b.ReportMetric(builds[len(builds)/2].Seconds()*1000, "build-cpu-ms")
	b.ReportMetric((heap()-before)/float64(keys), "heap-B/key")
	b.ReportMetric(float64(must(n.Status(ctx)).IndexBytes)/float64(keys), "reported-B/key")
	const lookups = 5000
	used := processorTimeOf(b, func() {
		for range lookups {
			page := must(n.ScanPage(ctx, "t", indexQuery("city", fmt.Sprintf("city %08d", rand.IntN(keys/keysPerCity)))))
			require.Len(b, page.Entries, keysPerCity)
		}
	})
	b.ReportMetric(float64(used.Microseconds())/lookups, "lookup-cpu-µs")
}
