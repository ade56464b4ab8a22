package systemtest_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func threeNodes(b *testing.B, tables map[string]kvnode.TableOptions) *kvnode.Lab {
	b.Helper()
	l, err := kvnode.OpenLab(b.Context(), []string{"a", "b", "c"}, nil)
	require.NoError(b, err)
	b.Cleanup(func() { _ = l.Close(context.WithoutCancel(b.Context())) })
	for name, o := range tables {
		_, err := l.Node("a").CreateTable(b.Context(), name, o)
		require.NoError(b, err)
	}
	return l
}

// BenchmarkUpdateAtHomeNode lets 64 clients of three nodes in one process add to ten keys, at level
// all.
func BenchmarkUpdateAtHomeNode(b *testing.B) {
	for verb, handler := range map[string]string{"update": "", "incr": "counter"} {
		b.Run(verb, func(b *testing.B) {
			l := threeNodes(b, map[string]kvnode.TableOptions{"t": {Handler: handler}})
			b.ResetTimer()
			took := atAllNodes(b, l, b.N, func(n *kvnode.Node, key string) (err error) {
				if verb == "incr" {
					_, err = n.Incr(b.Context(), "t", key, 1)
				} else {
					_, err = n.Update(b.Context(), "t", key, oneMore)
				}
				return err
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
			b.ReportMetric(took[b.N/2].Seconds()*1000, "median-ms")
			b.ReportMetric(took[b.N-1].Seconds()*1000, "slowest-ms")
			require.Equal(b, b.N, sumOf(b.Context(), l.Node("c"), "t"))
		})
	}
}

// BenchmarkPutWhileKeysExpire runs 16 writers beside a million keys with a time to live, at three
// nodes. In every other second as many keys expire as can be deleted in one second, so that seconds
// with and without that work can be compared. Then all the rest expire at once.
func BenchmarkPutWhileKeysExpire(b *testing.B) {
	const keys, wave, waves, last = 1_000_000, 2_500, 30, 20 * time.Second
	n := threeNodes(b, map[string]kvnode.TableOptions{"sessions": {}, "t": {}}).Node("a")
	begin := time.Now().Add(40 * time.Second)
	second := func(i int) time.Time { return begin.Add(time.Duration(i) * time.Second) }
	kvs := make([]kvnode.KV, wave)
	for i := range keys / wave {
		for j := range kvs {
			kvs[j] = kvnode.KV{Key: fmt.Sprintf("%08d", i*wave+j), Value: make([]byte, 92), Expires: second(2 * min(i, waves))}
		}
		_, err := n.Put(b.Context(), "sessions", kvs)
		require.NoError(b, err)
	}
	require.Positive(b, time.Until(begin), "the machine is too busy")
	putsUntil(b, n, begin)
	var ratios []float64
	var quiet float64
	for i := range waves {
		with, without := putsUntil(b, n, second(2*i+1)), putsUntil(b, n, second(2*i+2))
		ratios, quiet = append(ratios, with/without), quiet+without/waves
	}
	slices.Sort(ratios)
	b.ReportMetric(quiet, "puts/s")
	b.ReportMetric(ratios[waves/2], "ratio-in-turns")
	b.ReportMetric(putsUntil(b, n, second(2*waves).Add(last))/last.Seconds()/quiet, "ratio-all-ended")
	info, err := n.Table(b.Context(), "sessions")
	require.NoError(b, err)
	require.Zero(b, info.Keys)
	b.ReportMetric(float64(keys-waves*wave-info.Bytes/100)/last.Seconds(), "deleted/s")
}

// putsUntil runs 16 writers until a deadline, and returns the number of puts.
func putsUntil(b *testing.B, n *kvnode.Node, end time.Time) float64 {
	b.Helper()
	var puts atomic.Int64
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for now := time.Now(); now.Before(end); now = time.Now() {
				one := kvnode.KV{Key: strconv.FormatInt(puts.Add(1)%10_000, 10), Value: fmt.Appendf(nil, "%0100d", now.UnixNano())}
				if _, err := n.Put(b.Context(), "t", []kvnode.KV{one}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	return float64(puts.Load())
}
