package engine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// testCluster is some nodes with a disc each, on a network without faults, whose time the test owns.
type testCluster struct {
	t              *testing.T
	now            time.Time
	nodes          map[string]*testNode
	hasDiskByActor map[string]Records
	next           byte
	// deliver says which frames arrive; nil: all.
	deliver func(from, to string, e Transmit) bool
	// change alters the configuration of what boots.
	change func(*Config)
	events []namedEvent
	saved  []Save
	// emptied are the nodes that have set their disc aside.
	emptied []string
}

// namedEvent is an event with the name of the node that raised it.
type namedEvent struct {
	node string
	Event
}

type testNode struct {
	name string
	d    *Driver
	in   []Input
}

func newTestCluster(t *testing.T, names ...string) *testCluster {
	t.Helper()
	f := &testCluster{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), nodes: map[string]*testNode{}, hasDiskByActor: map[string]Records{}}
	for _, name := range names {
		f.start(name)
	}
	return f
}

// start boots a node from its disc, or with an empty one when it has none.
func (f *testCluster) start(name string) {
	f.t.Helper()
	if f.hasDiskByActor[name] == nil {
		f.hasDiskByActor[name] = Records{}
	}
	carried, damage, err := Reopen(f.hasDiskByActor[name])
	require.NoError(f.t, err)
	require.NoError(f.t, damage)
	f.boot(name, carried)
}

func (f *testCluster) boot(name string, carried *CarriedState) {
	f.t.Helper()
	f.next++
	cfg := DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Legacy, cfg.ExpectPeers = name, clock.ActorFrom([16]byte{f.next}), carried, true
	cfg.Now = func() time.Time { return f.now }
	cfg.Events = func(e Event) { f.events = append(f.events, namedEvent{name, e}) }
	cfg.Disk = f.hasDiskByActor[name]
	if f.change != nil {
		f.change(&cfg)
	}
	d, err := NewDriver(cfg, anyModule{})
	require.NoError(f.t, err)
	f.nodes[name] = &testNode{name: name, d: d}
}

// kill ends nodes without a word. What they had written last is on their discs.
func (f *testCluster) kill(names ...string) {
	for _, name := range names {
		delete(f.nodes, name)
	}
}

func (f *testCluster) run(d time.Duration) {
	f.t.Helper()
	for end := f.now.Add(d); f.now.Before(end); f.now = f.now.Add(TickInterval / 2) {
		for _, name := range slices.Sorted(maps.Keys(f.nodes)) {
			n := f.nodes[name]
			in := append(n.in, Tick{})
			n.in = nil
			for _, e := range n.d.Step(f.now, in...) {
				f.perform(n, e)
			}
		}
	}
}

func (f *testCluster) perform(n *testNode, effect Effect) {
	f.t.Helper()
	switch e := effect.(type) {
	case Transmit:
		f.transmit(n, e)
	case Save:
		f.saved = append(f.saved, e)
		n.in = append(n.in, Saved{Number: e.Number, Err: e.Write()})
	case Restart:
		_, carried, err := n.d.Close(f.now)
		require.NoError(f.t, err)
		f.boot(n.name, carried)
	case StartEmpty:
		f.emptied = append(f.emptied, n.name)
		f.hasDiskByActor[n.name] = Records{}
		f.start(n.name)
	case PrepareHandlers:
		n.d.Prepare()
	}
}

// testSpare takes the place of a node's disc.
type testSpare struct {
	Records

	f    *testCluster
	name string
}

func (s testSpare) Install() error {
	carried, damage, err := Reopen(s.Records)
	require.NoError(s.f.t, err)
	require.NoError(s.f.t, damage, "it is of two moments")
	require.NotNil(s.f.t, carried, "it has nothing of the node")
	s.f.hasDiskByActor[s.name] = s.Records
	return nil
}

// replaceDisk has node a write everything on an empty disc.
func (f *testCluster) replaceDisk() { f.nodes["a"].d.MoveTo(testSpare{Records{}, f, "a"}) }

func (f *testCluster) transmit(from *testNode, e Transmit) {
	self := from.d.engine.core.cfg.Actor.String()
	for _, name := range slices.Sorted(maps.Keys(f.nodes)) {
		to := f.nodes[name]
		isTo := e.To == "" || e.To == to.d.engine.core.cfg.Actor.String()
		if to != from && isTo && (f.deliver == nil || f.deliver(from.name, name, e)) {
			to.in = append(to.in, Arrived{From: self, Payload: slices.Clone(e.Payload)})
		}
	}
}

func (f *testCluster) core(name string) *Core { return f.nodes[name].d.engine.core }

func (f *testCluster) call(name string, do func(ctx context.Context, e *Engine) error) {
	f.t.Helper()
	_, err := f.nodes[name].d.Call(do, func(int, error) {})
	require.NoError(f.t, err, "%s", name)
}

func (f *testCluster) create(at, table string, o TableOptions) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, table, o)
		return err
	})
}

func (f *testCluster) put(at, table, key, value string) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, table, []KV{{Key: key, Value: []byte(value)}})
		return err
	})
}

func (f *testCluster) remove(at, table, key string) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Delete(ctx, table, []string{key})
		return err
	})
}

// values are what a node holds of a key, ready or not.
func (f *testCluster) values(at, table, key string) string {
	f.t.Helper()
	held, err := f.nodes[at].d.Held(table, key)
	require.NoError(f.t, err)
	var out []string
	for _, v := range held.Versions {
		out = append(out, string(v.Value))
	}
	return strings.Join(out, " ")
}

// restart lets a node restart in order, in its process.
func (f *testCluster) restart(name string) {
	f.t.Helper()
	_, carried, err := f.nodes[name].d.Close(f.now)
	require.NoError(f.t, err)
	f.boot(name, carried)
}
