package systemtest_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// These tests record what an edit of a large document costs the nodes. Each edit changes two places.

func documentSizes() []int { return []int{100_000, 1 << 20} }

// moveShapes reads a drawing at a node, and returns the function that writes the nth edit of that.
func moveShapes(ctx context.Context, n *kvnode.Node, key string, nth int) (write func()) {
	read := must(n.Get(ctx, "drawings", key))
	edited := []kv.KV{{Key: key, Value: drawing.Move(read.Value, nth)}}
	return func() { must(n.Put(ctx, "drawings", edited, kv.WithContext(read.Context))) }
}

func receivedBytes(nodes []*kvnode.Node) (sum uint64) {
	for _, n := range nodes {
		sum += nodetest.Bus(n).Stats().Total().ReceivedBytes
	}
	return sum
}

// medianBytes returns the median of what the nodes receive during each of some operations.
func medianBytes(nodes []*kvnode.Node, operation func(i int)) uint64 {
	all := make([]uint64, 7)
	for i := range all {
		before := receivedBytes(nodes)
		operation(i)
		all[i] = receivedBytes(nodes) - before
	}
	slices.Sort(all)
	return all[len(all)/2]
}

func statsOf(n *kvnode.Node) engine.Stats { return nodetest.Engine(n).Stats() }

// It runs alone, because heartbeats count too, and a slow edit meets more of them.
func TestEditSendsAboutWhatItChanges(t *testing.T) {
	testsize.SkipUnderRace(t)
	ctx, l := testContext(t), lab(t, nil, "a", "b", "c")
	a, b := l.Node("a"), l.Node("b")
	nodes := []*kvnode.Node{a, b, l.Node("c")}
	must(a.CreateTable(ctx, "drawings", kv.TableOptions{Handler: "json-merge"}))
	for _, size := range documentSizes() {
		key := strconv.Itoa(size)
		must(a.Put(ctx, "drawings", []kv.KV{{Key: key, Value: drawing.New(size, 1)}}))
		one := medianBytes(nodes, func(i int) { moveShapes(ctx, nodes[i%3], key, i)() })
		two := medianBytes(nodes, func(i int) {
			atA, atB := moveShapes(ctx, a, key, 10+2*i), moveShapes(ctx, b, key, 11+2*i)
			atA()
			atB()
		}) / 2
		t.Logf("%d bytes: an edit sends %d bytes, and %d with two writers", size, one, two)
		require.LessOrEqual(t, one, uint64(3000))
		require.LessOrEqual(t, two, uint64(6000))

		want := drawing.New(size, 1)
		for _, nth := range []int{0, 1, 2, 3, 4, 5, 6, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23} {
			want = drawing.Move(want, nth)
		}
		for i, n := range nodes {
			require.True(t, bytes.Equal(want, must(n.Get(ctx, "drawings", key)).Value), "an edit is missing at node %d", i)
		}
	}
}

func TestLateWriteFindsItsBaseAmongPatches(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const size, numEdits, stampBytes = 100_000, 400, 5000
	ctx, l := testContext(t), lab(t, func(c *kvnode.Config) { c.LateBytes = numEdits * (stampBytes + 1000 + size/50) }, "a")
	a := l.Node("a")
	must(a.CreateTable(ctx, "drawings", kv.TableOptions{Handler: "json-merge"}))
	want := drawing.New(size, 1)
	must(a.Put(ctx, "drawings", []kv.KV{{Key: "k", Value: want}}))
	late := moveShapes(ctx, a, "k", 0)
	for i := range numEdits {
		moveShapes(ctx, a, "k", 1+i%100)()
	}
	await(t, func() bool { return statsOf(a).LateBytes > numEdits*128 })
	t.Logf("%d bytes are kept for each edit", statsOf(a).LateBytes/numEdits)
	want = drawing.Move(must(a.Get(ctx, "drawings", "k")).Value, 0)
	late()
	require.True(t, bytes.Equal(want, must(a.Get(ctx, "drawings", "k")).Value))
}

// The documents take a third of the room for data. Both sides edit all of them, many times.
func TestSplitOfBusyDocumentsStopsNobody(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const size = 100_000
	numKeys, numRounds := testsize.Pick(20, 420), 10
	ctx := testContext(t)
	l := lab(t, func(c *kvnode.Config) { c.MaxMemory = 256 << 20 }, "a", "b")
	nodes := []*kvnode.Node{l.Node("a"), l.Node("b")}
	must(nodes[0].CreateTable(ctx, "drawings", kv.TableOptions{Handler: "json-merge", Ack: kv.AckLocal}))
	want := drawing.New(size, 1)
	for k := range numKeys {
		must(nodes[0].Put(ctx, "drawings", []kv.KV{{Key: strconv.Itoa(k), Value: want}}, kv.WithAck(kv.AckAll)))
	}
	l.Cut([]string{"a"}, []string{"b"})
	for round := range numRounds {
		for side, n := range nodes {
			for k := range numKeys {
				moveShapes(ctx, n, strconv.Itoa(k), 2*round+side)()
			}
			want = drawing.Move(want, 2*round+side)
		}
		share := float64(statsOf(nodes[0]).HistoryBytes) / float64(numKeys*size)
		t.Logf("after round %d the history is %.2f times the data", round, share)
		require.LessOrEqual(t, share, 1.3)
	}
	await(t, func() bool { return statsOf(nodes[0]).HistoryBytes < int64(numKeys*size/20) })
	l.Heal()
	for k := range numKeys {
		for _, n := range nodes {
			await(t, func() bool { return bytes.Equal(want, must(n.Get(ctx, "drawings", strconv.Itoa(k))).Value) }, k)
		}
	}
}

func TestRefusalNamesTheMemberForWhichReplacedValuesAreKept(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	t.Parallel()
	ctx, l := testContext(t), lab(t, func(c *kvnode.Config) { c.MaxMemory = 256 << 20 }, "a", "b")
	a, random, value := l.Node("a"), rand.NewChaCha8([32]byte{}), make([]byte, 100_000)
	must(a.CreateTable(ctx, "drawings", kv.TableOptions{Handler: "text-merge", Ack: kv.AckLocal}))
	l.Cut([]string{"a"}, []string{"b"})
	require.NoError(t, l.AwaitPeers(ctx, "a", 0))
	var err error
	for i := 0; err == nil; i++ {
		_, _ = random.Read(value)
		err = a.Set(ctx, "drawings", strconv.Itoa(i%420), value)
	}
	require.ErrorIs(t, err, kv.ErrMemoryFull)
	await(t, func() bool {
		return strings.Contains(fmt.Sprint(a.Set(ctx, "drawings", "new", value)), "members that are down (b)")
	})
}
