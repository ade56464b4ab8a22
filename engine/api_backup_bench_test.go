package engine_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// populateKeys gives a node keys with 256-byte values that are half incompressible, and returns
// their size.
func populateKeys(b *testing.B, n *enginetest.Node, keys int) (size int64) {
	b.Helper()
	random := rand.NewChaCha8([32]byte{1})
	news := make([]byte, 128)
	batch := make([]kv.KV, 0, 1000)
	for i := range keys {
		_, _ = random.Read(news)
		batch = append(batch, kv.KV{Key: fmt.Sprintf("key-%08d", i), Value: []byte(hex.EncodeToString(news))})
		size += int64(len(batch[len(batch)-1].Key) + len(batch[len(batch)-1].Value))
		if len(batch) == cap(batch) {
			_, err := n.Put(b.Context(), "t", batch)
			require.NoError(b, err)
			batch = batch[:0]
		}
	}
	return size
}

// peak records the maximum live heap while a stream passes through it.
type peak struct {
	io.ReadSeeker
	io.Writer

	passed, looked int
	live           uint64
}

func live() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func (p *peak) Write(b []byte) (int, error) {
	p.look(len(b))
	return p.Writer.Write(b)
}

func (p *peak) Read(b []byte) (int, error) {
	p.look(len(b))
	return p.ReadSeeker.Read(b)
}

func (p *peak) look(n int) {
	if p.passed += n; p.passed-p.looked >= 8<<20 {
		p.looked = p.passed
		p.live = max(p.live, live())
	}
}

// BenchmarkBackup backs up a single node, and reports the memory needed beyond the data.
func BenchmarkBackup(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			n := benchCluster(b, "a").Node("a")
			b.SetBytes(populateKeys(b, n, keys))
			for b.Loop() {
				require.NoError(b, n.Backup(b.Context(), io.Discard))
			}
			b.StopTimer()
			before := live()
			p := &peak{Writer: io.Discard}
			require.NoError(b, n.Backup(b.Context(), p))
			b.ReportMetric(float64(max(p.live, before)-before)/(1<<20), "MiB-beside")
			b.ReportMetric(float64(p.passed)/(1<<20), "MiB-file")
		})
	}
}

// BenchmarkRestore replaces an existing table, and reports the memory needed beyond the data.
func BenchmarkRestore(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000} {
		for _, nodes := range [][]string{{"a"}, {"a", "b"}}[:min(2, 200_000/keys+1)] {
			b.Run(fmt.Sprintf("keys=%d/nodes=%d", keys, len(nodes)), func(b *testing.B) {
				n := benchCluster(b, nodes...).Node("a")
				b.SetBytes(populateKeys(b, n, keys))
				file, err := os.Create(filepath.Join(b.TempDir(), "backup"))
				require.NoError(b, err)
				defer func() { _ = file.Close() }()
				require.NoError(b, n.Backup(b.Context(), file))
				for b.Loop() {
					_, err := n.Restore(b.Context(), file, kv.RestoreAs(kv.RestoreReplace))
					require.NoError(b, err)
				}
				b.StopTimer()
				before := live()
				p := &peak{ReadSeeker: file}
				out, err := n.Restore(b.Context(), p, kv.RestoreAs(kv.RestoreMerge))
				require.NoError(b, err)
				require.Equal(b, keys, out.Tables[0].Equal)
				b.ReportMetric(float64(max(p.live, before)-before)/(1<<20), "MiB-beside")
			})
		}
	}
}

// BenchmarkBackupWithLargeValues measures the cost of compressing incompressible values.
func BenchmarkBackupWithLargeValues(b *testing.B) {
	n := benchCluster(b, "a").Node("a")
	value := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{2}).Read(value)
	for i := range 64 {
		_, err := n.Put(b.Context(), "t", []kv.KV{{Key: strconv.Itoa(i), Value: bytes.Clone(value)}})
		require.NoError(b, err)
	}
	b.SetBytes(64 << 20)
	for b.Loop() {
		require.NoError(b, n.Backup(b.Context(), io.Discard))
	}
}
