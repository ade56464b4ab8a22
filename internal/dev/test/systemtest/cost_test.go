package systemtest_test

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// These tests count what one operation of the main paths costs, so that a change that makes it dearer fails
// without anything being timed. Each limit is at or a little above the cost that -v prints. To raise one,
// name the guarantee that it pays for in the commit. Values have 100 bytes.
//
// The tests must not be parallel, because allocations are counted for the whole process.

// cost is what one operation takes at all nodes together, including its client.
type cost struct {
	allocations float64
	// wireBytes are those of the frames that nodes receive from each other, without the framing of NATS.
	wireBytes float64
}

func (c cost) exceeds(limit cost) bool {
	return isUsualBuild() && c.allocations > limit.allocations || c.wireBytes > limit.wireBytes
}

func TestCostOfOperationsAtOneNode(t *testing.T) {
	testsize.SkipUnderRace(t)
	ctx, n := testContext(t), respNode(t)
	must(n.CreateTable(ctx, "carts", kv.TableOptions{}))
	client, redis, nodes := clientOf(t, n), respAt(t, n), []*kvnode.Node{n}

	requireCost(t, "put", cost{14, 0}, nodes, func(i int) { must(n.Put(ctx, "carts", costlyWrite(i))) })
	requireCost(t, "get", cost{4, 0}, nodes, func(int) { must(n.Get(ctx, "carts", "k")) })
	requireCost(t, "put over HTTP", cost{41, 0}, nodes, func(i int) { must(client.Put(ctx, "carts", costlyWrite(i))) })
	requireCost(t, "get over HTTP", cost{21, 0}, nodes, func(int) { must(client.Value(ctx, "carts", "k")) })
	requireCost(t, "Redis SET", cost{11, 0}, nodes, func(i int) { redis.set(costlyWrite(i)[0]) })
}

func TestCostOfOperationsAtThreeNodes(t *testing.T) {
	testsize.SkipUnderRace(t)
	ctx := testContext(t)
	l := lab(t, func(c *kvnode.Config) { c.DataDir, c.RESP, c.Storage = t.TempDir(), "127.0.0.1:0", kv.InMemory }, "a", "b", "c")
	a, nodes := l.Node("a"), []*kvnode.Node{l.Node("a"), l.Node("b"), l.Node("c")}
	for _, table := range []string{"carts", "lists"} {
		must(a.CreateTable(ctx, table, kv.TableOptions{Storage: kv.InMemory}))
	}
	must(a.InstallPlugin(ctx, "lists", examples.Union(), kv.Limits{}))
	must(a.CreateTable(ctx, "documents", kv.TableOptions{Storage: kv.InMemory, Handler: "json-merge"}))
	redis := respAt(t, a)
	// Writes to a new table are larger until its first garbage collection. On a fast machine, all windows precede that.
	must(a.Put(ctx, "carts", costlyWrite(-1)))
	await(t, func() bool { return must(a.Table(ctx, "carts")).Unstable == 0 })

	// A key that is created while a member is new or slow to answer stores its creation time, so that an erasure can
	// tell old values from new ones. That adds 10 allocations and 20 bytes to each version that is sent.
	requireCost(t, "put", cost{115, 390}, nodes, func(i int) { must(a.Put(ctx, "carts", costlyWrite(i))) })
	requireCost(t, "get", cost{4, 0}, nodes, func(int) { must(a.Get(ctx, "carts", "k")) })
	requireCost(t, "Redis SET", cost{218, 580}, nodes, func(i int) { redis.set(costlyWrite(i)[0]) })
	requireCost(t, "conflict and merge", cost{510, 1680}, nodes, func(i int) {
		entry := conflictAt(ctx, a, "lists", i, "%097d", "a%099d", "b%099d")
		require.Len(t, entry.Value, 201)
	})
	requireCost(t, "conflict and three-way merge", cost{570, 2180}, nodes, func(i int) {
		entry := conflictAt(ctx, a, "documents", i, `{"a":0,"b":0,"c":"%080d"}`, `{"a":1,"b":0,"c":"%080d"}`, `{"a":0,"b":1,"c":"%080d"}`)
		require.Contains(t, string(entry.Value), `"a":1,"b":1`)
	})

	require.NoError(t, createBank(ctx, a))
	leader := l.Node(leaderAmongThree(t, a))
	// At a lower level, how many of Raft's messages are combined depends on how far a follower lags.
	requireCost(t, "strong put at level all", cost{615, 1040}, nodes, func(i int) {
		must(leader.Put(ctx, "bank", costlyWrite(i), kv.WithAck(kv.AckAll)))
	})
	requireCost(t, "strong get", cost{82, 130}, nodes, func(int) { must(leader.Get(ctx, "bank", "k")) })
}

// costlyWrite returns a write that changes its key. An unchanged value would not be sent.
func costlyWrite(i int) []kv.KV {
	value := make([]byte, 100)
	strconv.AppendInt(value[:0], int64(i), 10)
	return []kv.KV{{Key: "k", Value: value}}
}

func (s respSession) set(w kv.KV) {
	s.t.Helper()
	if reply := s.call("SET", w.Key, string(w.Value)); reply != "OK" {
		s.t.Fatal(reply)
	}
}

// conflictAt writes a new key, replaces it by two concurrent versions, and reads their merge. The formats
// of the three values take i.
func conflictAt(ctx context.Context, n *kvnode.Node, table string, i int, base, left, right string) kv.Entry {
	key := strconv.Itoa(i)
	written := must(n.Put(ctx, table, []kv.KV{{Key: key, Value: fmt.Appendf(nil, base, i)}}))
	for _, format := range []string{left, right} {
		must(n.Put(ctx, table, []kv.KV{{Key: key, Value: fmt.Appendf(nil, format, i)}}, kv.WithContext(written.Contexts[0])))
	}
	return must(n.Get(ctx, table, key))
}

// leaderAmongThree waits until three nodes vote, and returns the name of their leader.
func leaderAmongThree(t *testing.T, n *kvnode.Node) (name string) {
	t.Helper()
	await(t, func() bool {
		voters, err := n.Voters(t.Context())
		for _, seat := range voters.Seats {
			if seat.Leads {
				name = seat.Node
			}
		}
		return err == nil && !voters.Changing && len(voters.Names()) == 3 && name != ""
	})
	return name
}

// requireCost runs an operation in many short windows, and compares the fifth lowest of their costs with the
// limit. Heartbeats, timers and growing buffers add to some windows, and to most on a busy machine, which then needs more.
// A cost far below its limit fails too, so that a gain is recorded, and a counter that counts nothing is noticed.
func requireCost(t *testing.T, name string, limit cost, nodes []*kvnode.Node, operation func(i int)) {
	t.Helper()
	const minWindows, maxWindows, each, rank = 40, 400, 4, 4
	buses := make([]*bus.NATS, len(nodes))
	for i, n := range nodes {
		buses[i] = nodetest.Bus(n)
	}
	var allocations, wireBytes []float64
	var got cost
	for w := 0; w < minWindows || w < maxWindows && got.exceeds(limit); w++ {
		before := costSoFar(buses)
		for i := range each {
			operation(w*each + i)
		}
		after := costSoFar(buses)
		allocations = append(allocations, (after.allocations-before.allocations)/each)
		wireBytes = append(wireBytes, (after.wireBytes-before.wireBytes)/each)
		slices.Sort(allocations)
		slices.Sort(wireBytes)
		got = cost{allocations[min(w, rank)], wireBytes[min(w, rank)]}
	}
	t.Logf("%s: %+v; the limit is %+v", name, got, limit)
	if got.exceeds(limit) {
		t.Errorf("%s has become dearer: %+v, above %+v", name, got, limit)
	}
	if isUsualBuild() && got.allocations < limit.allocations/2 || got.wireBytes < limit.wireBytes/2 {
		t.Errorf("%s costs only %+v: lower its limit of %+v", name, got, limit)
	}
}

// isUsualBuild reports whether the compiler inlines as it does by default. Other builds, such as those for a
// debugger, allocate more, so only their bytes on the wire are compared.
func isUsualBuild() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && testing.CoverMode() == "" &&
		!slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == "-gcflags" })
}

func costSoFar(buses []*bus.NATS) cost {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	total := cost{allocations: float64(memory.Mallocs)}
	for _, b := range buses {
		total.wireBytes += float64(b.Stats().Total().ReceivedBytes)
	}
	return total
}
