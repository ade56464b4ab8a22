package systemtest_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins/examples"
)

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
