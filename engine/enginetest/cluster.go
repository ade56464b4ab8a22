// Package enginetest runs clusters of engines on an in-memory network, for tests. Links can be cut,
// nodes can crash and lose their memory or restart with their data, and conflict handlers are Go
// functions.
//
// Its subdirectories are test suites: model checks package replica against an oracle, fire writes
// to a cluster while handlers trap, heap looks for leaked memory, longsplit lets weeks pass, and mutate
// checks that the simulations catch injected bugs.
package enginetest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
)

// Cluster is a set of engines on one in-memory network. Use it inside a testing/synctest bubble,
// where time is virtual. It is not safe for concurrent use, except for Events.
type Cluster struct {
	tb        testing.TB
	net       *bus.Memory
	nodes     map[string]*Node
	lastActor uint64
	resolver  engine.Resolver
	// rejoining receives standalone nodes that have found a cluster and must restart to join it.
	rejoining chan *Node

	mu     sync.Mutex
	events []NodeEvent
}

// NodeEvent is an event with the node that reported it.
type NodeEvent struct {
	Node string
	engine.Event
}

// Node is one running incarnation of a node. If a standalone node restarts to join others, the
// cluster updates the Node in place.
type Node struct {
	*engine.Engine
	Name     string
	Restarts int

	bus    *bus.MemoryNode
	change []func(*engine.Config)
	ended  chan engine.Ending
}

// SentBytes returns the size of the payloads that the node has sent. A broadcast counts once.
func (n *Node) SentBytes() uint64 { return n.bus.Stats().Total().SentBytes }

// Ended is like the engine's Ended, but omits the restarts that the cluster handles itself.
func (n *Node) Ended() <-chan engine.Ending { return n.ended }

// AwaitReady is like the engine's AwaitReady, but also lets the heartbeats in flight arrive.
// Without that, a node could be ready before it has heard from all members, and its writes would
// not wait for the others.
func (n *Node) AwaitReady(ctx context.Context) error {
	err := n.Engine.AwaitReady(ctx)
	settle()
	return err
}

// settle waits until all other goroutines are blocked. In a synctest bubble, time advances only
// then.
func settle() { <-time.After(time.Nanosecond) }

// NewCluster returns an empty cluster, which is closed when the test ends.
func NewCluster(tb testing.TB, seed uint64) *Cluster {
	tb.Helper()
	c := &Cluster{
		tb: tb, net: bus.NewMemory(bus.MemoryConfig{Rand: rand.New(rand.NewPCG(seed, 0))}), nodes: map[string]*Node{}, lastActor: seed << 32,
		rejoining: make(chan *Node, maxRejoining), resolver: Handlers{},
	}
	tb.Cleanup(c.close)
	return c
}

// UseResolver replaces Handlers for the nodes that start from now on.
func (c *Cluster) UseResolver(r engine.Resolver) { c.resolver = r }

// Net returns the network, for injecting faults.
func (c *Cluster) Net() *bus.Memory { return c.net }

// Start starts a node with empty memory.
func (c *Cluster) Start(name string, change ...func(*engine.Config)) *Node {
	c.tb.Helper()
	return c.boot(name, 0, nil, change)
}

// StartAll starts the nodes and waits until they are ready.
func (c *Cluster) StartAll(names ...string) {
	c.tb.Helper()
	for _, name := range names {
		c.Start(name)
	}
	for _, name := range names {
		require.NoError(c.tb, c.Node(name).AwaitReady(c.tb.Context()))
	}
}

// Node returns the running incarnation of the named node.
func (c *Cluster) Node(name string) *Node {
	n, ok := c.nodes[name]
	if !ok { // Helper walks the stack, which is too slow for every call
		c.tb.Helper()
		c.tb.Fatalf("node %s is not among the running ones, %v", name, c.Names())
	}
	return n
}

// Names returns the names of the running nodes, sorted.
func (c *Cluster) Names() []string { return slices.Sorted(maps.Keys(c.nodes)) }

// maxRejoining exceeds the number of standalone nodes that rejoin in any test.
const maxRejoining = 64

// Pass advances time by d, restarting standalone nodes that find a cluster meanwhile.
func (c *Cluster) Pass(d time.Duration) {
	c.tb.Helper()
	for end := time.After(d); ; {
		select {
		case n := <-c.rejoining:
			c.rejoin(n)
		case <-end:
			settle()
			return
		}
	}
}

// rejoin restarts a standalone node so that it joins the others. Existing pointers to the Node then
// refer to the new incarnation.
func (c *Cluster) rejoin(was *Node) {
	c.tb.Helper()
	n, ok := c.nodes[was.Name]
	if !ok || n.Engine != was.Engine {
		return
	}
	*n = *c.Restart(n.Name)
	c.nodes[n.Name] = n
}

// watch forwards the reason why an incarnation stopped.
func (c *Cluster) watch(n Node) {
	select {
	case why := <-n.Engine.Ended():
		if strings.HasPrefix(why.Reason, "found ") {
			c.rejoining <- &n
		} else {
			n.ended <- why
		}
	case <-n.Done():
	}
}

// awaitLimit is how long Await and Converge wait before the test fails.
const awaitLimit = 30 * time.Second

// Await waits until cond is true, and returns how long that took.
func (c *Cluster) Await(what string, cond func() bool) time.Duration {
	c.tb.Helper()
	begin := time.Now()
	for !cond() {
		require.Less(c.tb, time.Since(begin), awaitLimit, "waited for: %s", what)
		c.Pass(10 * time.Millisecond)
	}
	return time.Since(begin)
}

// Converge heals the network and waits until all nodes are connected and have the same mutations.
func (c *Cluster) Converge() {
	c.tb.Helper()
	c.net.Heal()
	c.Await("all nodes connected and equal", c.equal)
}

func (c *Cluster) equal() bool {
	digests := map[string]bool{}
	for _, n := range c.nodes {
		s, err := n.Status(c.tb.Context())
		require.NoError(c.tb, err)
		digests[s.Digest] = true
		connected := 0
		for _, m := range s.Members {
			if m.Connected {
				connected++
			}
		}
		if connected != len(c.nodes) {
			return false
		}
	}
	return len(digests) <= 1
}

// Crash stops a node without notifying its peers, and discards its memory.
func (c *Cluster) Crash(name string) {
	c.tb.Helper()
	n := c.Node(name)
	delete(c.nodes, name)
	require.NoError(c.tb, n.bus.Close())
	_, err := n.Close()
	require.NoError(c.tb, err)
}

// Retire removes a node from the membership and stops it gracefully and permanently.
func (c *Cluster) Retire(name string) {
	c.tb.Helper()
	require.NoError(c.tb, c.Node(name).Resign(c.tb.Context()))
	c.end(name)
}

// Events returns the events that the nodes have reported.
func (c *Cluster) Events() []NodeEvent {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.events)
}

// Count returns the number of events of a kind.
func (c *Cluster) Count(kind engine.EventKind) int {
	n := 0
	for _, e := range c.Events() {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

func (c *Cluster) boot(name string, restarts int, carried *engine.CarriedState, change []func(*engine.Config)) *Node {
	c.tb.Helper()
	cfg := engine.DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Restarts, cfg.Legacy = name, c.actor(), restarts, carried
	cfg.ExpectPeers = len(c.nodes) > 0
	cfg.Events = func(e engine.Event) { c.record(name, e) }
	for _, f := range change {
		f(&cfg)
	}
	n := &Node{Name: name, Restarts: restarts, bus: c.net.NamedNode(name, cfg.Actor.String()), change: change, ended: make(chan engine.Ending, 1)}
	var err error
	n.Engine, err = engine.Open(cfg, n.bus, c.resolver)
	require.NoError(c.tb, err)
	c.nodes[name] = n
	go c.watch(*n)
	return n
}

// Restarted waits for a node to request a restart, and starts its next incarnation with the same
// data.
func (c *Cluster) Restarted(name string) *Node {
	c.tb.Helper()
	s := c.Stop(name)
	require.False(c.tb, s.Exit)
	return c.Resume(s)
}

// Restart stops a node gracefully and starts its next incarnation with the same data.
func (c *Cluster) Restart(name string) *Node {
	c.tb.Helper()
	return c.Resume(c.end(name))
}

// Stopped is a node between two incarnations.
type Stopped struct {
	Name string
	// Exit is set if the process exited, so that its memory is gone.
	Exit bool

	restarts int
	carried  *engine.CarriedState
	change   []func(*engine.Config)
}

// Stop waits for a node to shut down because of a trap, and closes it.
func (c *Cluster) Stop(name string) Stopped {
	c.tb.Helper()
	why := <-c.Node(name).Ended()
	require.NoError(c.tb, why.Err)
	s := c.end(name)
	if why.Exit {
		return Stopped{Name: name, Exit: true, change: s.change}
	}
	return s
}

// end closes a node.
func (c *Cluster) end(name string) Stopped {
	c.tb.Helper()
	n := c.Node(name)
	carried, err := n.Close()
	require.NoError(c.tb, err)
	require.NoError(c.tb, n.bus.Close())
	delete(c.nodes, name)
	return Stopped{Name: name, restarts: n.Restarts + 1, carried: carried, change: n.change}
}

// Resume starts the next incarnation of a stopped node with the data that it carried over. It uses
// the previous configuration unless another is given.
func (c *Cluster) Resume(s Stopped, change ...func(*engine.Config)) *Node {
	c.tb.Helper()
	if change == nil {
		change = s.change
	}
	return c.boot(s.Name, s.restarts, s.carried, change)
}

func (c *Cluster) record(node string, e engine.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, NodeEvent{Node: node, Event: e})
}

// actor returns the next actor of a deterministic sequence, so that runs are reproducible.
func (c *Cluster) actor() clock.Actor {
	c.lastActor++
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], c.lastActor*0x9e3779b97f4a7c15)
	binary.BigEndian.PutUint64(id[8:], c.lastActor)
	return clock.ActorFrom(id)
}

func (c *Cluster) close() {
	for _, n := range c.nodes {
		_, err := n.Close()
		require.NoError(c.tb, errors.Join(err, n.bus.Close()))
	}
}

// Value returns a key's value, or the error text in parentheses if the read fails.
func (n *Node) Value(ctx context.Context, table, key string) string {
	e, err := n.Get(ctx, table, key)
	if err != nil {
		return fmt.Sprintf("(%v)", err)
	}
	return string(e.Value)
}
