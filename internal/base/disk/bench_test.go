package disk_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// BenchmarkCommit commits records of 100 bytes under keys that come in no order.
func BenchmarkCommit(b *testing.B) {
	value := make([]byte, 100)
	for _, sync := range []bool{true, false} {
		for _, records := range []int{1, 64} {
			b.Run(fmt.Sprintf("records=%d/sync=%t", records, sync), func(b *testing.B) {
				s := open(b, b.TempDir())
				i := 0
				for b.Loop() {
					var batch disk.Batch
					for range records {
						batch.Set(scattered(i), value)
						i++
					}
					require.NoError(b, s.Commit(&batch, sync))
				}
				b.ReportMetric(float64(i)/b.Elapsed().Seconds(), "records/s")
			})
		}
	}
}

// BenchmarkCommitOfMany has 64 writers that each wait for their own sync.
func BenchmarkCommitOfMany(b *testing.B) {
	s := open(b, b.TempDir())
	b.SetParallelism(64 / runtime.GOMAXPROCS(0))
	b.RunParallel(func(writer *testing.PB) {
		var batch disk.Batch
		batch.Set([]byte("key"), make([]byte, 100))
		for writer.Next() {
			require.NoError(b, s.Commit(&batch, true))
		}
	})
}

// BenchmarkOpenAndScan counts one key as one operation: -benchtime 1000000x is a million keys of
// 100 bytes.
func BenchmarkOpenAndScan(b *testing.B) {
	dir := b.TempDir()
	s := open(b, dir)
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 100)
	for i := 0; i < b.N; {
		var batch disk.Batch
		for ; i < b.N && batch.Len() < 1000; i++ {
			_, _ = random.Read(value)
			batch.Set(scattered(i), value)
		}
		require.NoError(b, s.Commit(&batch, false))
	}
	loaded := resident(b)
	require.NoError(b, s.Close())
	b.ResetTimer()
	s = open(b, dir)
	opened := b.Elapsed()
	keys := 0
	require.NoError(b, s.Scan(nil, nil, func(_, _ []byte) error { keys++; return nil }))
	b.StopTimer()
	require.Equal(b, b.N, keys)
	b.ReportMetric(float64(opened.Milliseconds()), "ms-to-open")
	b.ReportMetric(float64(s.Stats().Bytes)/float64(b.N), "disk-B/op")
	b.ReportMetric(loaded, "MiB-resident-loaded")
	b.ReportMetric(resident(b), "MiB-resident-scanned")
}

func scattered(i int) []byte { return fmt.Appendf(nil, "%016x", uint64(i)*0x9e3779b97f4a7c15) }

// resident returns this process's resident memory in MiB, or 0 if the system does not report it.
func resident(b *testing.B) float64 {
	b.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	var kib float64
	_, after, _ := strings.Cut(string(status), "VmRSS:")
	_, err = fmt.Sscan(after, &kib)
	require.NoError(b, err)
	return kib / 1024
}
