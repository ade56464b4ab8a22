package systemtest_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine/enginetest/fire"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// startUnderLoad opens three nodes on real routes, with a handler that runs out of fuel on every
// conflict, and starts writing to them at all acknowledgement levels.
func startUnderLoad(t *testing.T, onTrap string, events func(kvnode.Event)) (*kvnode.Lab, *fire.Crew) {
	t.Helper()
	ctx := testContext(t)
	names := []string{"a", "b", "c"}
	l, err := kvnode.OpenLab(ctx, names, func(c *kvnode.Config) { c.Cluster, c.OnTrap, c.Events = clusterOf(t), onTrap, events })
	require.NoError(t, err)
	_, err = l.Node("a").CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = l.Node("a").InstallPlugin(ctx, "t", examples.Loop(), kvnode.Limits{Fuel: 10_000})
	require.NoError(t, err)
	crew := fire.Start(t.Context(), fire.Config{
		Seed: 1, Table: "t", Nodes: names, Levels: []kv.AckLevel{kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll},
		Rate: 500, Batch: 10, Plain: 300, Forked: 50, ForkEvery: 4, ReadEvery: 2,
		Exits: onTrap == kvnode.OnTrapExit, Node: func(name string) fire.Store { return l.Node(name) },
	})
	return l, crew
}

// siblingValues returns the values of each key's siblings at a node.
func siblingValues(t *testing.T, n *kvnode.Node) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	for e, err := range n.Match(testContext(t), "t", kv.Pattern{}) {
		require.NoError(t, err)
		for _, v := range e.Siblings {
			out[e.Key] = append(out[e.Key], string(v.Value))
		}
	}
	return out
}

func TestNodesThatRestartUnderLoadLoseNoWriteOverRealRoutes(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	parallelIfShort(t)
	var restarts atomic.Int64
	l, crew := startUnderLoad(t, kvnode.OnTrapRestart, func(e kvnode.Event) {
		if e.Kind == kvnode.EventRestart {
			restarts.Add(1)
		}
	})
	defer func() { require.NoError(t, l.Close(context.WithoutCancel(t.Context()))) }()
	await(t, func() bool { return restarts.Load() >= 2 })
	crew.Stop()
	require.NoError(t, l.AwaitWhole(testContext(t)))
	nodes := []*kvnode.Node{l.Node("a"), l.Node("b"), l.Node("c")}
	awaitConverged(t, nodes...)
	for _, n := range nodes {
		require.Empty(t, crew.Verify(siblingValues(t, n)))
	}
	require.Positive(t, crew.Ledger().Counts().Reads)
	require.LessOrEqual(t, restarts.Load(), int64(3))
}

func TestProcessThatExitsUnderLoadLosesNoAcknowledgedWrite(t *testing.T) {
	parallelIfShort(t)
	var disabled atomic.Bool
	l, crew := startUnderLoad(t, kvnode.OnTrapExit, func(e kvnode.Event) {
		if e.Kind == kvnode.EventHandlerDisabled {
			disabled.Store(true)
		}
	})
	exited := make(chan string, 3)
	for _, name := range []string{"a", "b", "c"} {
		go func() {
			if l.Node(name).Wait() != nil {
				exited <- name
			}
		}()
	}
	// A node whose peers take too long to get its data restarts instead, and three restarts disable the
	// module. A module with another hash then gets three more.
	module := examples.Loop()
	await(t, func() bool {
		if disabled.Swap(false) {
			module = slices.Concat(module, []byte{0, 2, 1, 'x'}) // an empty custom section
			_, err := l.Node("a").InstallPlugin(t.Context(), "t", module, kvnode.Limits{Fuel: 10_000})
			disabled.CompareAndSwap(false, err != nil)
		}
		return len(exited) > 0
	})
	gone := <-exited
	crew.Stop()
	require.ErrorIs(t, l.Node(gone).Wait(), kvnode.ErrExitOnTrap)
	var left []*kvnode.Node
	for _, name := range []string{"a", "b", "c"} {
		if name != gone {
			left = append(left, l.Node(name))
		}
	}
	awaitConverged(t, left...)
	for _, n := range left {
		require.Empty(t, crew.Verify(siblingValues(t, n)))
	}
	require.ErrorIs(t, l.Close(testContext(t)), kvnode.ErrExitOnTrap)
}
