//go:build unix

package systemtest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// processorTimeUsed returns what the process has spent so far, in all its threads.
func processorTimeUsed(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// processorTimeOf returns what the process spends while do runs, background work included.
func processorTimeOf(b *testing.B, do func()) time.Duration {
	b.Helper()
	runtime.GC()
	before := processorTimeUsed(b)
	do()
	return processorTimeUsed(b) - before
}

// processorTimeOfWait returns what the process spends in a period that is long enough for the store
// to begin its next round of compactions.
func processorTimeOfWait(b *testing.B) time.Duration {
	b.Helper()
	before := processorTimeUsed(b)
	<-time.After(6 * time.Second)
	return processorTimeUsed(b) - before
}

// processorTimeUntilIdle waits for the flushes and compactions that a job has left behind, and
// returns what they cost beyond the idle rate. Otherwise the next job would be charged for them.
func processorTimeUntilIdle(b *testing.B, idle time.Duration) (total time.Duration) {
	b.Helper()
	for numIdle := 0; numIdle < 2; {
		used := processorTimeOfWait(b)
		if total += max(0, used-idle); used < 2*idle+20*time.Millisecond {
			numIdle++
		} else {
			numIdle = 0
		}
	}
	return total
}

func openStrong(b *testing.B) (context.Context, *kvnode.Node) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
	b.Cleanup(cancel)
	n := must(kvnode.Open(ctx, configWithDir(b, "a", b.TempDir())))
	b.Cleanup(func() { require.NoError(b, n.Close(context.WithoutCancel(ctx))) })
	require.NoError(b, createBank(ctx, n))
	return ctx, n
}

// putKeys writes keys with 100 random bytes each, in their order and a thousand at a time.
func putKeys(ctx context.Context, n *kvnode.Node, keys int) {
	batch := make([]kv.KV, 1000)
	for from := 0; from < keys; from += len(batch) {
		for i := range batch {
			value := batch[i].Value[:0]
			for len(value) < 100 {
				value = binary.BigEndian.AppendUint32(value, rand.Uint32())
			}
			batch[i] = kv.KV{Key: account(from + i), Value: value}
		}
		must(n.Put(ctx, "bank", batch))
	}
}

// dropAndSweep returns when the keys of the dropped table have been deleted. The drop uses up one
// version, and so does each batch of deletes.
func dropAndSweep(ctx context.Context, b *testing.B, n *kvnode.Node, keys int) {
	b.Helper()
	const batchKeys = 5000
	var version uint64
	reporting := kv.WithCallOptions(ctx, kv.CallOptions{Report: func(at kv.VersionInfo) { version = at.Version }})
	_, _ = n.Get(reporting, "other", "absent")
	require.NotZero(b, version)
	end := version + uint64(keys/batchKeys) + 2
	require.NoError(b, n.DropTable(ctx, "bank"))
	for version < end {
		require.NoError(b, ctx.Err())
		<-time.After(250 * time.Millisecond)
		_, _ = n.Get(reporting, "other", "absent")
	}
}

// BenchmarkStrongScale reports the processor time of jobs on a strong table at one node, and for
// each size the ratio to the previous size. Run it with -benchtime 1x.
func BenchmarkStrongScale(b *testing.B) {
	before := map[string]time.Duration{}
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(strconv.Itoa(keys), func(b *testing.B) {
			ctx, n := openStrong(b)
			must(n.CreateTable(ctx, "other", kvnode.TableOptions{Consistency: kvnode.Strong}))
			idle := min(processorTimeOfWait(b), processorTimeOfWait(b))
			job := func(name string, do func()) {
				took := processorTimeOf(b, do) + processorTimeUntilIdle(b, idle)
				b.ReportMetric(took.Seconds(), name+"-cpu-s")
				if before[name] > 0 {
					b.ReportMetric(float64(took)/float64(before[name]), name+"-times")
				}
				before[name] = took
			}
			backup := bytes.NewBuffer(bytes.Repeat([]byte{1}, 200*keys)[:0])
			job("load", func() { putKeys(ctx, n, keys) })
			job("overwrite", func() { putKeys(ctx, n, keys) })
			job("backup", func() { require.NoError(b, n.Backup(ctx, backup)) })
			job("clear", func() { require.NoError(b, n.ClearTable(ctx, "bank")) })
			job("restore", func() { must(n.Restore(ctx, bytes.NewReader(backup.Bytes()))) })
			require.Equal(b, keys, must(n.Table(ctx, "bank")).Keys)
			job("drop", func() { dropAndSweep(ctx, b, n, keys) })
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkStrongCreateAfterDrops reports the processor time of creating and dropping a table, for
// the first hundred names and for a hundred after 900. Run it with -benchtime 1x.
func BenchmarkStrongCreateAfterDrops(b *testing.B) {
	ctx, n := openStrong(b)
	var took [10]time.Duration
	for round := range took {
		took[round] = processorTimeOf(b, func() {
			for i := range 100 {
				name := fmt.Sprintf("t%d-%d", round, i)
				must(n.CreateTable(ctx, name, kvnode.TableOptions{Consistency: kvnode.Strong}))
				require.NoError(b, n.DropTable(ctx, name))
			}
		})
	}
	b.ReportMetric(took[0].Seconds()*10, "first-cpu-ms/table")
	b.ReportMetric(took[9].Seconds()*10, "last-cpu-ms/table")
	b.ReportMetric(0, "ns/op")
}
