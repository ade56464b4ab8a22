package engine_test

import (
	"context"
	"encoding/binary"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// BenchmarkEditWithoutConflict compares the merge modes on three nodes, with 10,000 keys of 1 KiB.
func BenchmarkEditWithoutConflict(b *testing.B) {
	local := kv.WithAck(kv.AckLocal)
	calls := map[string]benchCall{
		"Set": func(ctx context.Context, e *engine.Engine, key string, value []byte) error {
			return e.Set(ctx, "t", key, value, local)
		},
		"GetAndPut": func(ctx context.Context, e *engine.Engine, key string, value []byte) error {
			read, err := e.Get(ctx, "t", key)
			if err == nil {
				_, err = e.Put(ctx, "t", []kv.KV{{Key: key, Value: value}}, kv.WithContext(read.Context))
			}
			return err
		},
	}
	for _, name := range []string{"Set", "GetAndPut"} {
		for _, mode := range []kv.MergeMode{kv.MergeSiblings, kv.MergeThreeWay} {
			b.Run(name+"/"+string(mode), func(b *testing.B) { benchEdits(b, mode, calls[name]) })
		}
	}
}

func benchEdits(b *testing.B, mode kv.MergeMode, call benchCall) {
	b.Helper()
	ctx, e, keys, value := b.Context(), benchCluster(b, "a", "b", "c").Node("a").Engine, make([]string, 10_000), make([]byte, 1<<10)
	_, err := e.InstallPlugin(ctx, "sum", []byte("sum"), kv.Limits{})
	require.NoError(b, err)
	_, err = e.ActivateAs(ctx, "t", "sum", mode)
	require.NoError(b, err)
	for i := range keys {
		keys[i] = "key-" + strconv.Itoa(i)
		require.NoError(b, e.Set(ctx, "t", keys[i], value, kv.WithAck(kv.AckLocal)))
	}
	b.ReportAllocs()
	for i := 1; b.Loop(); i++ {
		binary.BigEndian.PutUint64(value, uint64(i))
		require.NoError(b, call(ctx, e, keys[i%len(keys)], value))
	}
}

// BenchmarkHotKey lets clients at three nodes edit one sum, and wait for all nodes. With jitter, many edits overtake
// their parents.
func BenchmarkHotKey(b *testing.B) {
	for name, faults := range map[string]memory.Faults{"in order": {}, "jitter": {Delay: 100 * time.Microsecond, Jitter: time.Millisecond}} {
		b.Run(name, func(b *testing.B) {
			ctx, c := b.Context(), benchCluster(b, "a", "b", "c")
			_, err := c.Node("a").InstallPlugin(ctx, "t", []byte("sum"), kv.Limits{})
			require.NoError(b, err)
			require.NoError(b, c.Node("a").Set(ctx, "t", "k", []byte("0")))
			c.Net().SetFaults(faults)
			nodes, numClients := []*enginetest.Node{c.Node("a"), c.Node("b"), c.Node("c")}, atomic.Int64{}
			b.SetParallelism(3)
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for at := nodes[numClients.Add(1)%3]; pb.Next(); {
					read, err := at.Get(ctx, "t", "k")
					if err == nil {
						_, err = kv.Save(ctx, at, "t", read, []byte(plus(read, 1)))
					}
					if err != nil {
						b.Error(err)
					}
				}
			})
			require.Equal(b, strconv.Itoa(b.N), c.Node("a").Value(ctx, "t", "k"))
		})
	}
}
