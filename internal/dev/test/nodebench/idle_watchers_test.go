//go:build unix

package nodebench_test

import (
	"context"
	"iter"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"

	"github.com/kvnode/kvnode/rest"
)

// idleWatchers describes watchers that get none of the benchmark's writes.
type idleWatchers struct {
	name, table string
	// prefix and suffix surround the watcher's number in its pattern. Without a prefix it watches all keys.
	prefix, suffix     string
	overHTTP, isPaused bool
}

// BenchmarkIdleWatchers compares the processor time of a put on an eventual table without watchers and
// with 500 idle ones. The library's put is the cheapest, so it shows any cost most clearly.
func BenchmarkIdleWatchers(b *testing.B) {
	for _, w := range []idleWatchers{
		{name: "keys", table: "t", prefix: "user:9999"},
		{name: "prefixes", table: "t", prefix: "user:", suffix: ":*"},
		{name: "prefixes over HTTP", table: "t", prefix: "user:", suffix: ":*", overHTTP: true},
		{name: "suffixes", table: "t", prefix: "*:cart:"},
		{name: "another table", table: "other"},
		{name: "not reading", table: "t", isPaused: true},
	} {
		b.Run(w.name, w.compare)
	}
}

func (w idleWatchers) compare(b *testing.B) {
	b.Helper()
	const puts = 50_000
	ctx := b.Context()
	n, err := kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(b, err)
	defer func() { require.NoError(b, n.Close(ctx)) }()
	for _, table := range []string{"t", "other"} {
		_, err = n.CreateTable(ctx, table, kvnode.TableOptions{})
		require.NoError(b, err)
	}
	keys, value := make([]string, 10_000), make([]byte, 100)
	for i := range keys {
		keys[i] = "user:" + strconv.Itoa(i)
	}
	put := func() {
		for i := range puts {
			if i%len(keys) == 0 {
				value[0]++ // an unchanged value would not be written
			}
			if err := n.Set(ctx, "t", keys[i%len(keys)], value); err != nil {
				b.Fatal(err)
			}
		}
	}
	put()
	var without, with time.Duration
	for b.Loop() {
		runtime.GC() // so that neither measurement pays for the garbage of starting or stopping watchers
		without += processorTime(b, put)
		stop := w.start(b, n)
		runtime.GC()
		with += processorTime(b, put)
		stop()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(without)/float64(b.N*puts), "cpu-ns/put-without")
	b.ReportMetric(float64(with)/float64(b.N*puts), "cpu-ns/put-with")
	b.ReportMetric(float64(with)/float64(without), "ratio")
}

func (w idleWatchers) start(b *testing.B, n *kvnode.Node) (stop func()) {
	b.Helper()
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(b, err)
	ctx, cancel := context.WithCancel(b.Context())
	var readers sync.WaitGroup
	for i := range 500 {
		var p kvnode.Pattern
		if w.prefix != "" {
			p.Key = w.prefix + strconv.Itoa(i) + w.suffix
		}
		var changes iter.Seq2[kvnode.Change, error]
		if w.overHTTP {
			changes, err = client.Watch(ctx, w.table, p)
			require.NoError(b, err)
		} else {
			changes = n.Watch(ctx, w.table, p)
		}
		if !w.isPaused {
			readers.Go(func() { changes(func(kvnode.Change, error) bool { return true }) })
		}
	}
	<-time.After(50 * time.Millisecond) // until they wait
	return func() {
		cancel()
		readers.Wait()
		client.Close()
		<-time.After(50 * time.Millisecond)
	}
}
