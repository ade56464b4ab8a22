//go:build unix

package systemtest_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// BenchmarkStrongIdleWatchers reports the processor time of a write beside 500 watchers of other
// keys, divided by that of a write without watchers. The two alternate, at one node with one
// client.
func BenchmarkStrongIdleWatchers(b *testing.B) {
	const watchers, writes = 500, 2000
	for _, watched := range []string{"other", "busy"} {
		b.Run("table="+watched, func(b *testing.B) {
			ctx := b.Context()
			l, err := kvnode.OpenLab(ctx, []string{"a"}, func(c *kvnode.Config) { c.DataDir = b.TempDir() })
			require.NoError(b, err)
			defer func() { require.NoError(b, l.Close(ctx)) }()
			n := l.Node("a")
			for _, table := range []string{"other", "busy"} {
				must(n.CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong}))
			}
			write := func() time.Duration {
				began := processorTime(b)
				for i := range writes {
					require.NoError(b, n.Set(ctx, "busy", strconv.Itoa(i), []byte("v")))
				}
				return processorTime(b) - began
			}
			var alone, beside time.Duration
			for write(); b.Loop(); {
				alone += write()
				stop := watchIdly(b, n, watched, watchers)
				beside += write()
				stop()
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(alone.Microseconds())/float64(b.N*writes), "µs/write")
			b.ReportMetric(float64(beside)/float64(alone), "times")
		})
	}
}

// watchIdly starts watchers on prefixes that nobody writes to, and returns once they have caught
// up.
func watchIdly(b *testing.B, n *kvnode.Node, table string, watchers int) (stop func()) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	var synced, ended sync.WaitGroup
	for i := range watchers {
		changes := must(n.WatchSince(ctx, table, kv.Pattern{Key: fmt.Sprintf("idle:%d:*", i)}, kv.SinceNow))
		synced.Add(1)
		ended.Go(func() {
			for c, err := range changes {
				if c.Mark == kv.Synced {
					synced.Done()
				} else if c.Mark == "" && ctx.Err() == nil {
					b.Errorf("an idle watcher got %v, %v", c, err)
				}
			}
		})
	}
	synced.Wait()
	return func() {
		cancel()
		ended.Wait()
	}
}

func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
