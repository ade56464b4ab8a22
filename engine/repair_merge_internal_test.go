package engine

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestOnlyANodeThatIsCatchingUpMergesChunksTogether(t *testing.T) {
	f := newTestCluster(t, "a")
	f.run(4 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	fill := func(value string) {
		for i := range 200 {
			f.put("a", "t", strconv.Itoa(i), value)
		}
	}
	fill("first")
	f.start("b")
	most := 0
	f.core("b").runAll = func(n int, do func(int)) {
		most = max(most, n)
		runConcurrently(n, do)
	}
	f.run(2 * time.Second)
	require.True(t, f.nodes["b"].d.Ready())
	require.Equal(t, maxMerges, most)
	require.Equal(t, f.nodes["a"].d.Digests(), f.nodes["b"].d.Digests())

	most = 0
	f.deliver = func(_, _ string, e Transmit) bool { return frameKind(e.Payload[1]) != frameMutations }
	fill("second")
	f.run(2 * time.Second)
	require.Equal(t, 1, most)
	require.Equal(t, f.nodes["a"].d.Digests(), f.nodes["b"].d.Digests())
	require.Zero(t, f.core("b").repair.buffers, "the buffers are freed after the transfers")
}

func TestChunkOfTheCatalogueIsMergedAlone(t *testing.T) {
	c := newTestCluster(t, "a").core("a")
	ofTable, ofCatalogue := &transfer{p: &partition{}}, &transfer{p: c.shared.store.catalogue}
	c.repair.arrived = []*transfer{ofTable, ofCatalogue, ofTable, ofTable}
	for _, want := range []int{1, 1, 2} {
		require.Len(t, c.repair.dequeueChunks(), want)
	}
}

func TestStatusShowsOnlyLargeRepairs(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(4 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	f.deliver = func(_, _ string, e Transmit) bool { return frameKind(e.Payload[1]) != frameMutations }
	for _, size := range []int{1, chunkBytes / 2} {
		for i := range Partitions + 1 {
			f.put("a", "t", strconv.Itoa(i), strings.Repeat("v", size))
		}
		var was, is bool
		for range 80 {
			f.run(TickInterval / 2)
			status, err := f.nodes["b"].d.engine.Status(t.Context())
			require.NoError(t, err)
			was, is = was || status.CatchingUp, status.CatchingUp
		}
		require.Equal(t, size > 1, was)
		require.False(t, is)
		require.Equal(t, f.nodes["a"].d.Digests(), f.nodes["b"].d.Digests())
	}
}
