package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins/examples"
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

// BenchmarkHealConflicts writes each key on both sides of a split. It measures from the
// reconnection until the nodes have converged and one of them has read every key, merged by the C
// handler. Use -benchtime 100000x.
func BenchmarkHealConflicts(b *testing.B) {
	ctx, l := b.Context(), threeNodes(b, nil)
	_, err := l.Node("a").InstallPlugin(ctx, "lines", examples.Union(), kvnode.Limits{})
	require.NoError(b, err)
	_, err = l.Node("a").CreateTable(ctx, "t", kvnode.TableOptions{Handler: "lines"})
	require.NoError(b, err)
	keys := make([]string, b.N)
	for i := range keys {
		keys[i] = fmt.Sprintf("key:%08d", i)
	}
	l.Cut([]string{"a"}, []string{"b", "c"})
	for name, peers := range map[string]int{"a": 0, "b": 1} {
		require.NoError(b, l.AwaitPeers(ctx, name, peers))
		putAll(b, l.Node(name), keys, name+"\n")
	}
	l.Heal()
	require.NoError(b, l.AwaitPeers(ctx, "a", 2))
	b.ReportAllocs()
	b.ResetTimer()
	require.Eventually(b, func() bool {
		x, errX := l.Node("a").Status(ctx)
		y, errY := l.Node("b").Status(ctx)
		z, errZ := l.Node("c").Status(ctx)
		return errors.Join(errX, errY, errZ) == nil && x.Digest == y.Digest && y.Digest == z.Digest
	}, time.Minute, 20*time.Millisecond)
	b.ReportMetric(b.Elapsed().Seconds(), "healed-s")
	for _, key := range keys {
		if entry, err := l.Node("a").Get(ctx, "t", key); err != nil || entry.State != kvnode.Resolved {
			b.Fatal(key, entry.State, err)
		}
	}
	b.StopTimer()
}

func putAll(b *testing.B, n *kvnode.Node, keys []string, value string) {
	b.Helper()
	for some := range slices.Chunk(keys, 1000) {
		kvs := make([]kvnode.KV, len(some))
		for i, key := range some {
			kvs[i] = kvnode.KV{Key: key, Value: []byte(value)}
		}
		_, err := n.Put(b.Context(), "t", kvs)
		require.NoError(b, err)
	}
}

// BenchmarkPutOnDisk writes 100 bytes at level all of three nodes in one process.
func BenchmarkPutOnDisk(b *testing.B) {
	dir := b.TempDir()
	lab, err := kvnode.OpenLab(b.Context(), []string{"a", "b", "c"}, func(c *kvnode.Config) {
		c.DataDir, c.Storage = filepath.Join(dir, c.Name), kvnode.OnDisk
	})
	require.NoError(b, err)
	defer func() { _ = lab.Close(b.Context()) }()
	node := lab.Node("a")
	for table, o := range map[string]kvnode.TableOptions{
		"memory": {Storage: kvnode.InMemory}, "always": {}, "100ms": {Sync: "100ms"},
	} {
		_, err := node.CreateTable(b.Context(), "t"+table, o)
		require.NoError(b, err)
	}
	for _, table := range []string{"memory", "always", "100ms"} {
		for _, writers := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("%s/writers=%d", table, writers), func(b *testing.B) {
				var next atomic.Int64
				var working sync.WaitGroup
				began := time.Now()
				for range writers {
					working.Go(func() {
						for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
							_, err := node.Put(b.Context(), "t"+table, []kvnode.KV{{Key: strconv.FormatInt(i%100_000, 10), Value: fmt.Appendf(nil, "%d %0*d", b.N, 99-len(strconv.Itoa(b.N)), i)}})
							if err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				working.Wait()
				b.ReportMetric(float64(b.N)/time.Since(began).Seconds(), "puts/s")
			})
		}
	}
}

// BenchmarkStartWithAMillionKeys measures the start of a standalone node, until it serves a million
// values of 100 bytes from its disk.
func BenchmarkStartWithAMillionKeys(b *testing.B) {
	dir := b.TempDir()
	start := func() *kvnode.Node {
		cfg := kvnode.DefaultConfig()
		cfg.Name, cfg.HTTP, cfg.Route = "a", "-", "127.0.0.1:0"
		cfg.DataDir, cfg.Storage = dir, kvnode.OnDisk
		n, err := kvnode.Open(b.Context(), cfg)
		require.NoError(b, err)
		require.NoError(b, n.AwaitReady(b.Context()))
		return n
	}
	const keys, batch = 1_000_000, 10_000
	n := start()
	_, err := n.CreateTable(b.Context(), "t", kvnode.TableOptions{})
	require.NoError(b, err)
	began := time.Now()
	for i := 0; i < keys; i += batch {
		kvs := make([]kvnode.KV, batch)
		for j := range kvs {
			kvs[j] = kvnode.KV{Key: fmt.Sprintf("key-%010d", i+j), Value: fmt.Appendf(make([]byte, 0, 100), "%0100d", (i+j)*7919)}
		}
		_, err := n.Put(b.Context(), "t", kvs)
		require.NoError(b, err)
	}
	b.Logf("written in %v", time.Since(began).Round(time.Millisecond))
	require.NoError(b, n.Close(b.Context()))
	for b.Loop() {
		n := start()
		info, err := n.Table(b.Context(), "t")
		require.NoError(b, err)
		require.Equal(b, keys, info.Keys)
		b.StopTimer()
		require.NoError(b, n.Close(b.Context()))
		b.StartTimer()
	}
	var size int64
	require.NoError(b, filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if info, statErr := d.Info(); err == nil && statErr == nil && !d.IsDir() {
			size += info.Size()
		}
		return err
	}))
	b.ReportMetric(float64(size)/keys, "disk-B/key")
}
