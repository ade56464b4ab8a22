package engine_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// benchCluster is a cluster in real time with one table.
func benchCluster(b *testing.B, names ...string) *enginetest.Cluster {
	b.Helper()
	c := enginetest.NewCluster(b, 1)
	c.StartAll(names...)
	_, err := c.Node("a").CreateTable(b.Context(), "t", kv.TableOptions{})
	require.NoError(b, err)
	return c
}

// benchCall is a call with an existing key, and a value that no key has.
type benchCall func(ctx context.Context, e *engine.Engine, key string, value []byte) error

// benchKeys makes calls at node a, on 100,000 keys with values of 100 bytes.
func benchKeys(b *testing.B, call benchCall, names ...string) {
	b.Helper()
	ctx, e, keys := b.Context(), benchCluster(b, names...).Node("a").Engine, make([]string, 100_000)
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%d", i)
		require.NoError(b, e.Set(ctx, "t", keys[i], make([]byte, 100), kv.WithAck(kv.AckLocal)))
	}
	var calls atomic.Uint64
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for value := make([]byte, 100); pb.Next(); {
			i := calls.Add(1)
			binary.BigEndian.PutUint64(value, i)
			if err := call(ctx, e, keys[i%uint64(len(keys))], value); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

func benchWrites(b *testing.B, ack kv.AckLevel, writers int, names ...string) {
	b.Helper()
	level := kv.WithAck(ack)
	b.Run("Put", func(b *testing.B) {
		b.SetParallelism(writers)
		benchKeys(b, func(ctx context.Context, e *engine.Engine, key string, value []byte) error {
			_, err := e.Put(ctx, "t", []kv.KV{{Key: key, Value: value}}, level)
			return err
		}, names...)
	})
	b.Run("Set", func(b *testing.B) {
		b.SetParallelism(writers)
		benchKeys(b, func(ctx context.Context, e *engine.Engine, key string, value []byte) error {
			return e.Set(ctx, "t", key, value, level)
		}, names...)
	})
}

func BenchmarkLocalAlone(b *testing.B)   { benchWrites(b, kv.AckLocal, 1, "a") }
func BenchmarkLocalOfThree(b *testing.B) { benchWrites(b, kv.AckLocal, 1, "a", "b", "c") }
func BenchmarkAllOfThree(b *testing.B)   { benchWrites(b, kv.AckAll, 32, "a", "b", "c") }

func BenchmarkGet(b *testing.B) {
	benchKeys(b, func(ctx context.Context, e *engine.Engine, key string, _ []byte) error {
		_, err := e.Get(ctx, "t", key)
		return err
	}, "a")
}

func BenchmarkValue(b *testing.B) {
	benchKeys(b, func(ctx context.Context, e *engine.Engine, key string, _ []byte) error {
		_, _, err := e.Value(ctx, "t", key)
		return err
	}, "a")
}
