package systemtest_test

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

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
