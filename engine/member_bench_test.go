package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

const (
	joinKeys       = 200_000
	joinValueSize  = 256
	joinWritesEach = 200 * time.Microsecond // 5,000 a second
)

// BenchmarkPutWhileANodeJoins measures the latency of 5,000 local writes a second at a node with
// 200,000 keys: alone, and while an empty node syncs from it. join-s is the time from that node's
// start until it is ready.
func BenchmarkPutWhileANodeJoins(b *testing.B) {
	for _, ack := range []kv.AckLevel{kv.AckLocal, kv.AckAll} {
		c := benchCluster(b, "a")
		fill(b, c.Node("a"))
		b.Run(fmt.Sprintf("ack=%s/alone", ack), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				over := time.After(3 * time.Second)
				report(b, writeUntil(b, c.Node("a"), ack, over))
			}
		})
		b.Run(fmt.Sprintf("ack=%s/joined", ack), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				ready := make(chan time.Time, 1)
				began := time.Now()
				n := c.Start("b")
				go func() {
					for n.AwaitReady(b.Context()) != nil && b.Context().Err() == nil { // it gives up after some seconds
						continue
					}
					ready <- time.Now()
				}()
				took := writeUntil(b, c.Node("a"), ack, ready)
				b.ReportMetric(time.Since(began).Seconds(), "join-s")
				report(b, took)
				c.Crash("b")
			}
		})
	}
}

// fill puts the keys.
func fill(b *testing.B, n *enginetest.Node) {
	b.Helper()
	for i := 0; i < joinKeys; {
		var kvs []kv.KV
		for ; len(kvs) < kv.MaxBatch && i < joinKeys; i++ {
			kvs = append(kvs, joinKV(i))
		}
		_, err := n.Put(b.Context(), "t", kvs, kv.WithAck(kv.AckLocal))
		require.NoError(b, err)
	}
}

func joinKV(i int) kv.KV {
	return kv.KV{Key: fmt.Sprintf("user/%08d", i), Value: fmt.Appendf(nil, "%0*d", joinValueSize, i)}
}

// writeUntil writes at the given pace and returns how long each write took. Writes that are late
// follow at once.
func writeUntil(b *testing.B, n *enginetest.Node, ack kv.AckLevel, over <-chan time.Time) []time.Duration {
	b.Helper()
	began := time.Now()
	var took []time.Duration
	for i := 0; ; i++ {
		select {
		case <-over:
			return took
		case <-time.After(time.Until(began.Add(time.Duration(i) * joinWritesEach))):
		}
		given := joinKV(i * 7919 % joinKeys)
		given.Value = fmt.Append(given.Value, i)
		at := time.Now()
		_, err := n.Put(b.Context(), "t", []kv.KV{given}, kv.WithAck(ack))
		require.NoError(b, err)
		took = append(took, time.Since(at))
	}
}

func report(b *testing.B, took []time.Duration) {
	b.Helper()
	slices.Sort(took)
	for name, part := range map[string]float64{"p50-µs": 0.5, "p99-µs": 0.99, "p99.9-µs": 0.999, "max-µs": 1} {
		b.ReportMetric(float64(took[int(part*float64(len(took)-1))].Microseconds()), name)
	}
	b.ReportMetric(float64(len(took)), "writes")
}

// BenchmarkReadyWithManyTables measures how long a node takes to become ready beside one with many
// empty tables: when it is new, and when it restarts with its replicas, as after a trap. µs/table
// shows that the time is linear in the number of tables.
func BenchmarkReadyWithManyTables(b *testing.B) {
	for _, tables := range []int{150, 600, 1500} {
		b.Run(fmt.Sprintf("tables=%d", tables), func(b *testing.B) {
			c := enginetest.NewCluster(b, 1)
			c.StartAll("a")
			for i := range tables {
				_, err := c.Node("a").CreateTable(b.Context(), fmt.Sprintf("t%04d", i), kv.TableOptions{})
				require.NoError(b, err)
			}
			b.Run("new", func(b *testing.B) {
				awaitReady(b, tables, func() *enginetest.Node { return c.Start("b") })
			})
			b.Run("again", func(b *testing.B) {
				awaitReady(b, tables, func() *enginetest.Node { return c.Restart("b") })
			})
		})
	}
}

func awaitReady(b *testing.B, tables int, start func() *enginetest.Node) {
	b.Helper()
	for b.Loop() {
		require.NoError(b, start().AwaitReady(b.Context()))
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*tables), "µs/table")
}
