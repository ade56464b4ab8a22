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

// few is some nodes with a disc each, on a network without faults, whose time the test owns.
type few struct {
	t     *testing.T
	now   time.Time
	nodes map[string]*oneOfFew
	discs map[string]Records
	next  byte
	// keep says which frames arrive; nil: all.
	keep func(from, to string, e Transmit) bool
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

type oneOfFew struct {
	name string
	d    *Driver
	in   []Input
}

func newFew(t *testing.T, names ...string) *few {
	t.Helper()
	f := &few{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), nodes: map[string]*oneOfFew{}, discs: map[string]Records{}}
	for _, name := range names {
		f.start(name)
	}
	return f
}

// start boots a node from its disc, or with an empty one when it has none.
func (f *few) start(name string) {
	f.t.Helper()
	if f.discs[name] == nil {
		f.discs[name] = Records{}
	}
	legacy, damage, err := Reopen(f.discs[name])
	require.NoError(f.t, err)
	require.NoError(f.t, damage)
	f.boot(name, legacy)
}

func (f *few) boot(name string, legacy *CarriedState) {
	f.t.Helper()
	f.next++
	cfg := DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Legacy, cfg.ExpectPeers = name, clock.ActorFrom([16]byte{f.next}), legacy, true
	cfg.Now = func() time.Time { return f.now }
	cfg.Events = func(e Event) { f.events = append(f.events, namedEvent{name, e}) }
	cfg.Disk = f.discs[name]
	if f.change != nil {
		f.change(&cfg)
	}
	d, err := NewDriver(cfg, anyModule{})
	require.NoError(f.t, err)
	f.nodes[name] = &oneOfFew{name: name, d: d}
}

// kill ends nodes without a word. What they had written last is on their discs.
func (f *few) kill(names ...string) {
	for _, name := range names {
		delete(f.nodes, name)
	}
}

func (f *few) run(d time.Duration) {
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

func (f *few) perform(n *oneOfFew, effect Effect) {
	f.t.Helper()
	switch e := effect.(type) {
	case Transmit:
		f.transmit(n, e)
	case Save:
		f.saved = append(f.saved, e)
		n.in = append(n.in, Saved{Number: e.Number, Err: e.Write()})
	case Restart:
		_, legacy, err := n.d.Close(f.now)
		require.NoError(f.t, err)
		f.boot(n.name, legacy)
	case StartEmpty:
		f.emptied = append(f.emptied, n.name)
		f.discs[n.name] = Records{}
		f.start(n.name)
	case PrepareHandlers:
		n.d.Prepare()
	}
}

// spareOfFew takes the place of a node's disc.
type spareOfFew struct {
	Records

	f    *few
	name string
}

func (s spareOfFew) Install() error {
	legacy, damage, err := Reopen(s.Records)
	require.NoError(s.f.t, err)
	require.NoError(s.f.t, damage, "it is of two moments")
	require.NotNil(s.f.t, legacy, "it has nothing of the node")
	s.f.discs[s.name] = s.Records
	return nil
}

// replaceDisc has node a write everything on an empty disc.
func (f *few) replaceDisc() { f.nodes["a"].d.MoveTo(spareOfFew{Records{}, f, "a"}) }

func (f *few) transmit(from *oneOfFew, e Transmit) {
	self := from.d.engine.core.cfg.Actor.String()
	for _, name := range slices.Sorted(maps.Keys(f.nodes)) {
		to := f.nodes[name]
		isTo := e.To == "" || e.To == to.d.engine.core.cfg.Actor.String()
		if to != from && isTo && (f.keep == nil || f.keep(from.name, name, e)) {
			to.in = append(to.in, Arrived{From: self, Payload: slices.Clone(e.Payload)})
		}
	}
}

func (f *few) core(name string) *Core { return f.nodes[name].d.engine.core }

func (f *few) call(name string, do func(ctx context.Context, e *Engine) error) {
	f.t.Helper()
	_, err := f.nodes[name].d.Call(do, func(int, error) {})
	require.NoError(f.t, err, "%s", name)
}

func (f *few) create(at, table string, o TableOptions) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, table, o)
		return err
	})
}

func (f *few) put(at, table, key, value string) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, table, []KV{{Key: key, Value: []byte(value)}})
		return err
	})
}

func (f *few) remove(at, table, key string) {
	f.t.Helper()
	f.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Delete(ctx, table, []string{key})
		return err
	})
}

// values are what a node holds of a key, ready or not.
func (f *few) values(at, table, key string) string {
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
func (f *few) restart(name string) {
	f.t.Helper()
	_, legacy, err := f.nodes[name].d.Close(f.now)
	require.NoError(f.t, err)
	f.boot(name, legacy)
}
