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
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// NumViews counts the cached views of a table.
func NumViews(e *Engine, name string) int {
	t, err := e.shared.store.table(name)
	if err != nil {
		return 0
	}
	t.views.mu.Lock()
	defer t.views.mu.Unlock()
	return len(t.views.m)
}

// anyModule is a resolver for which every module keeps the siblings.
type anyModule struct{}

func (anyModule) Check(context.Context, []byte, kv.Limits) (ModuleInfo, error) {
	return ModuleInfo{}, nil
}

func (anyModule) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) {
	return anyModule{}, nil
}

func (anyModule) Defaults() kv.Limits { return kv.Limits{} }

func (anyModule) Rewriter() int { return 1 }

func (anyModule) Judge(context.Context, string, []replica.Version, *replica.Version) (Verdict, error) {
	return Verdict{Kind: kv.VerdictKeep}, nil
}

func (anyModule) Close() error { return nil }

// solo is one node without a network, whose time the test owns.
type solo struct {
	t   *testing.T
	d   *Driver
	now time.Time
	// retirements is the retirement digest that fake peers send.
	retirements uint64
}

func newSolo(t *testing.T, change ...func(*Config)) *solo {
	t.Helper()
	return newSoloWithHandler(t, anyModule{}, change...)
}

func newSoloWithHandler(t *testing.T, resolver Resolver, change ...func(*Config)) *solo {
	t.Helper()
	s := &solo{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	cfg := Config{Name: "a", Actor: clock.ActorFrom([16]byte{1}), Now: func() time.Time { return s.now }}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	s.d, err = NewDriver(cfg, resolver)
	require.NoError(t, err)
	s.step()
	s.core().boot.endStandalone() // so that it accepts peers' frames, like a cluster's first node
	return s
}

func (s *solo) core() *Core { return s.d.core }

// step lets one tick pass, after these events.
func (s *solo) step(events ...Input) []Effect {
	s.now = s.now.Add(TickInterval)
	return s.d.Step(s.now, append(events, Tick{})...)
}

func (s *solo) run(d time.Duration) (effects []Effect) {
	for end := s.now.Add(d); s.now.Before(end); {
		effects = append(effects, s.step()...)
	}
	return effects
}

func (s *solo) call(f func(ctx context.Context, e *Engine) error) {
	s.t.Helper()
	_, err := s.d.Call(f, func(int, error) {})
	require.NoError(s.t, err)
}

func (s *solo) create(name string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, name, kv.TableOptions{})
		return err
	})
}

func (s *solo) install(name, module string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, name, []byte(module), kv.Limits{})
		return err
	})
}

func (s *solo) activate(table, plugin string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.Activate(ctx, table, plugin)
		return err
	})
}

// fork makes unresolved siblings at a key of carts.
func (s *solo) fork(key string) {
	s.t.Helper()
	s.forkIn("carts", key)
}

func (s *solo) forkIn(table, key string) {
	s.t.Helper()
	t, err := s.core().shared.store.table(table)
	require.NoError(s.t, err)
	for _, value := range []string{"x", "y"} {
		s.call(func(ctx context.Context, e *Engine) error {
			given := kv.KV{Key: key, Value: []byte(value)}
			_, err := e.Put(ctx, table, []kv.KV{given}, kv.WithAck(kv.AckLocal), kv.WithContext(e.shared.token(t, key, clock.Context{}, nil, readinfo.Info{})))
			return err
		})
	}
	t.views.drop(key)
}

func (s *solo) active() catalogue.Handler {
	t, err := s.core().shared.store.table("carts")
	require.NoError(s.t, err)
	s.core().shared.store.mu.RLock()
	defer s.core().shared.store.mu.RUnlock()
	rec, _ := s.core().shared.store.facts.Handler(t.name, t.epoch, t.options.Handler)
	return rec
}

// testCluster is a few nodes with a disk each, on a network without faults, whose time the test
// owns.
type testCluster struct {
	t     *testing.T
	now   time.Time
	nodes map[string]*testNode
	disks map[string]Records
	next  byte
	// deliver says which frames arrive; nil: all.
	deliver func(from, to string, e Transmit) bool
	// change alters the configuration of nodes that start.
	change func(*Config)
	events []namedEvent
	saved  []Save
	// emptied lists the nodes that have discarded their data.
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

// newTestCluster skips the test under the race detector, because all nodes run on its goroutine.
func newTestCluster(t *testing.T, names ...string) *testCluster {
	t.Helper()
	testsize.SkipUnderRace(t)
	f := &testCluster{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), nodes: map[string]*testNode{}, disks: map[string]Records{}}
	for _, name := range names {
		f.start(name)
	}
	return f
}

// start boots a node from its disk, or with an empty one if it has none.
func (f *testCluster) start(name string) {
	f.t.Helper()
	if f.disks[name] == nil {
		f.disks[name] = Records{}
	}
	carried, damage, err := Reopen(f.disks[name])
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
	cfg.Disk = f.disks[name]
	if f.change != nil {
		f.change(&cfg)
	}
	d, err := NewDriver(cfg, anyModule{})
	require.NoError(f.t, err)
	f.nodes[name] = &testNode{name: name, d: d}
}

// kill stops nodes without a bye. Their last batches are on their disks.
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
		f.disks[n.name] = Records{}
		f.start(n.name)
	case PrepareHandlers:
		n.d.Prepare()
	}
}

// testSpare is a Spare that replaces a node's disk.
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
	s.f.disks[s.name] = s.Records
	return nil
}

// replaceDisk makes node a rebuild onto an empty disk.
func (f *testCluster) replaceDisk() { f.nodes["a"].d.MoveTo(testSpare{Records{}, f, "a"}) }

func (f *testCluster) transmit(from *testNode, e Transmit) {
	self := from.d.core.shared.cfg.Actor.String()
	for _, name := range slices.Sorted(maps.Keys(f.nodes)) {
		to := f.nodes[name]
		isTo := e.To == "" || e.To == to.d.core.shared.cfg.Actor.String()
		if to != from && isTo && (f.deliver == nil || f.deliver(from.name, name, e)) {
			to.in = append(to.in, Arrived{From: self, Payload: slices.Clone(e.Payload)})
		}
	}
}

func (f *testCluster) core(name string) *Core { return f.nodes[name].d.core }

func (f *testCluster) call(name string, do func(ctx context.Context, e *Engine) error) {
	f.t.Helper()
	_, err := f.nodes[name].d.Call(do, func(int, error) {})
	require.NoError(f.t, err, "%s", name)
}

func (f *testCluster) create(at, table string, o kv.TableOptions) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, table, o)
		return err
	})
}

func (f *testCluster) put(at, table, key, value string) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, table, []kv.KV{{Key: key, Value: []byte(value)}})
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

// values returns a node's values of a key, whether it is ready or not.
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

// restart restarts a node gracefully, in place.
func (f *testCluster) restart(name string) {
	f.t.Helper()
	_, carried, err := f.nodes[name].d.Close(f.now)
	require.NoError(f.t, err)
	f.boot(name, carried)
}
