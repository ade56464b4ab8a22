package fire_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/enginetest/fire"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// downtime is how long a stopped node stays down.
const downtime = 1500 * time.Millisecond

// callRate is the number of batches written per second, over all nodes and levels.
const callRate = 25

// loadTest is a cluster under write load. The test's own goroutine restarts nodes that stop.
type loadTest struct {
	t       *testing.T
	cluster *enginetest.Cluster
	crew    *fire.Crew
	began   time.Time

	// mu guards nodes, which the writers read.
	mu    sync.Mutex
	nodes map[string]fire.Store

	stopped  map[string]enginetest.Stopped
	resumeAt map[string]time.Time
	outages  []outage
	exits    int
	modules  int
}

// outage is one restart, from the node's request to stop until it is ready again.
type outage struct {
	node     string
	module   int
	from, to time.Time
}

// startLoad opens a cluster whose table has the given handler, and starts writing to it.
func startLoad(t *testing.T, handler string, names ...string) *loadTest {
	t.Helper()
	return startLoadWith(t, handler, engine.RestartInPlace, names...)
}

func startLoadWith(t *testing.T, handler string, onTrap engine.TrapAction, names ...string) *loadTest {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	b := &loadTest{
		t: t, cluster: c, nodes: map[string]fire.Store{},
		stopped: map[string]enginetest.Stopped{}, resumeAt: map[string]time.Time{},
	}
	for _, name := range names {
		c.Start(name, func(cfg *engine.Config) { cfg.OnTrap = onTrap })
		require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		b.nodes[name] = c.Node(name)
	}
	_, err := c.Node(names[0]).CreateTable(t.Context(), "carts", kv.TableOptions{})
	require.NoError(t, err)
	_, err = c.Node(names[0]).InstallPlugin(t.Context(), "carts", []byte(handler), kv.Limits{})
	require.NoError(t, err)
	c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: time.Millisecond})
	levels := []kv.AckLevel{kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll}
	batch := testsize.Pick(10, 100)
	b.began = time.Now()
	b.crew = fire.Start(t.Context(), fire.Config{
		Seed: 1, Table: "carts", Nodes: names, Levels: levels, Rate: callRate * batch, Batch: batch,
		Plain: 3000, Forked: 200, ForkEvery: 4, ReadEvery: 3, Exits: onTrap == engine.ExitProcess, Node: b.node,
	})
	return b
}

func (b *loadTest) node(name string) fire.Store {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes[name]
}

// run lets time pass, restarting nodes that stop.
func (b *loadTest) run(d time.Duration) {
	b.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); b.cluster.Pass(10 * time.Millisecond) {
		for _, name := range b.cluster.Names() {
			b.supervise(name)
		}
		b.resume()
	}
}

// supervise stops a node that has requested it, and records when a node is ready again.
func (b *loadTest) supervise(name string) {
	b.t.Helper()
	n := b.cluster.Node(name)
	if len(n.Ended()) > 0 {
		s := b.cluster.Stop(name)
		b.stopped[name], b.resumeAt[name] = s, time.Now().Add(downtime)
		b.outages = append(b.outages, outage{node: name, module: b.modules, from: time.Now()})
		if s.Exit {
			b.exits++
		}
		return
	}
	unfinished := func(o outage) bool { return o.node == name && o.to.IsZero() }
	if i := slices.IndexFunc(b.outages, unfinished); i >= 0 && n.Ready() {
		b.outages[i].to = time.Now()
	}
}

// resume starts the nodes whose downtime is over.
func (b *loadTest) resume() {
	b.t.Helper()
	for name, s := range b.stopped {
		if time.Now().Before(b.resumeAt[name]) {
			continue
		}
		delete(b.stopped, name)
		n := b.cluster.Resume(s)
		b.mu.Lock()
		b.nodes[name] = n
		b.mu.Unlock()
	}
}

// awaitAllReady waits until all nodes are ready.
func (b *loadTest) awaitAllReady() {
	b.t.Helper()
	down := func(o outage) bool { return o.to.IsZero() }
	for end := time.Now().Add(10 * time.Second); slices.ContainsFunc(b.outages, down); {
		require.True(b.t, time.Now().Before(end), "not ready again: %v", b.outages)
		b.run(100 * time.Millisecond)
	}
}

// replaceModule activates another module that traps on every conflict.
func (b *loadTest) replaceModule() {
	b.t.Helper()
	b.awaitAllReady()
	b.modules++
	n := b.cluster.Node("a")
	name := fmt.Sprint("module", b.modules)
	_, err := n.InstallPlugin(b.t.Context(), name, []byte("some 100 "+name), kv.Limits{})
	require.NoError(b.t, err)
	_, err = n.Activate(b.t.Context(), "carts", name)
	require.NoError(b.t, err)
}

// stopAndVerify stops the load, waits until the nodes have converged, and checks them against the
// ledger.
func (b *loadTest) stopAndVerify() {
	b.t.Helper()
	b.crew.Stop()
	b.run(10 * time.Second)
	b.awaitAllReady()
	b.cluster.Converge()
	for name := range b.nodes {
		require.Empty(b.t, b.crew.Verify(contents(b.t, b.cluster.Node(name))), name)
	}
	require.Zero(b.t, b.cluster.Count(engine.EventAlarm))
	require.Zero(b.t, b.cluster.Count(engine.EventDiverged))
}

// contents returns the sibling values of every key on a node.
func contents(t *testing.T, n *enginetest.Node) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	for e, err := range n.Match(t.Context(), "carts", kv.Pattern{}) {
		require.NoError(t, err)
		for _, v := range e.Siblings {
			out[e.Key] = append(out[e.Key], string(v.Value))
		}
	}
	return out
}

// requireLoadAndRestarts checks that the test was meaningful: there were reads, acknowledged writes
// at every level, and restarts.
func (b *loadTest) requireLoadAndRestarts() {
	b.t.Helper()
	l, total := b.crew.Ledger(), 0
	for _, level := range []kv.AckLevel{kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll} {
		require.Positive(b.t, b.crew.Acked(level), level)
		total += b.crew.Acked(level)
	}
	b.t.Logf("%d writes acknowledged in %s, %d reads, %d restarts, %d traps, refused: %v", total, time.Since(b.began), l.Counts().Reads, len(b.outages), b.cluster.Count(engine.EventTrap), l.Refusals())
	require.Positive(b.t, l.Counts().Reads)
	require.NotEmpty(b.t, b.outages)
}

// requireRestartLimits checks that no two nodes were down at once, and that no module caused more
// than three restarts in a minute.
func (b *loadTest) requireRestartLimits() {
	b.t.Helper()
	byModule := map[int][]time.Time{}
	for i, o := range b.outages {
		if i > 0 {
			before := b.outages[i-1]
			require.False(b.t, o.from.Before(before.to), "%s went down while %s was restarting", o.node, before.node)
		}
		times := append(byModule[o.module], o.from)
		byModule[o.module] = times
		if n := len(times); n > 3 {
			require.GreaterOrEqual(b.t, times[n-1].Sub(times[n-4]), time.Minute, "four restarts in a minute")
		}
	}
}

// requirePause checks that the module has caused only three restarts, that this was reported, and that
// it is still active.
func (b *loadTest) requirePause() {
	b.t.Helper()
	require.Len(b.t, b.outages, 3)
	require.Positive(b.t, b.cluster.Count(engine.EventRestartsPaused))
	for name := range b.nodes {
		i, err := b.cluster.Node(name).Table(b.t.Context(), "carts")
		require.NoError(b.t, err, name)
		require.False(b.t, i.Active.Disabled, name)
		require.Positive(b.t, i.Conflicts, name)
	}
}
