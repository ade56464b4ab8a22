package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// scenario is a simulation without random faults, in which a test scripts what happens.
type scenario struct {
	*world
	operator
	t *testing.T
}

// withNodes runs a scenario with nodes that belong to no group yet.
func withNodes(t *testing.T, configs []strong.Config, script func(*scenario)) {
	t.Helper()
	w := newWorld(1, nil)
	for _, config := range configs {
		w.addNode(config).start()
	}
	w.run(func() { script(&scenario{w, operator{w: w}, t}) })
	require.NoError(t, w.err)
}

// cluster runs a scenario with a bootstrapped cluster in which every node has written a key.
func cluster(t *testing.T, nodes int, config strong.Config, script func(*scenario)) {
	t.Helper()
	withNodes(t, slices.Repeat([]strong.Config{config}, nodes), func(s *scenario) {
		s.begin(shard.Rules{})
		script(s)
	})
}

func trio(t *testing.T, script func(*scenario)) {
	t.Helper()
	cluster(t, 3, strong.Config{}, script)
}

func (s *scenario) begin(rules shard.Rules) {
	s.bootstrap(s.t.Context(), rules, s.nodes[0])
	for _, n := range s.nodes {
		s.put(n, "hello", n.name)
	}
	s.converge()
}

func (s *scenario) converge() {
	s.t.Helper()
	require.True(s.t, s.within(convergeTimeout, s.isConverged))
}

func key(name string) shard.Key { return registerTable.Key(name) }

func (s *scenario) follower(i int) *node { return s.nodes[(s.leader().index+1+i)%len(s.nodes)] }

func (s *scenario) tryPut(n *node, name, value string) error {
	_, err := n.client().Write(s.t.Context(), nil, shard.Write{Key: key(name), Value: []byte(value)})
	return err
}

func (s *scenario) put(n *node, name, value string) {
	s.t.Helper()
	require.NoError(s.t, s.tryPut(n, name, value))
}

func (s *scenario) get(n *node, name string) string {
	s.t.Helper()
	view, _, err := n.client().View(s.t.Context(), strong.Read{})
	require.NoError(s.t, err)
	defer view.Close()
	e, err := view.Get(key(name))
	require.NoError(s.t, err)
	return string(e.Value)
}

func (s *scenario) transact(n *node, attempts int, do func(*strong.Tx) error) error {
	_, err := n.client().Transact(s.t.Context(), strong.TxOptions{Attempts: attempts}, do)
	return err
}

func (s *scenario) together(count int, do func(i int)) {
	var all []*actor
	for i := range count {
		all = append(all, s.spawn(func() { do(i) }))
	}
	s.join(all...)
}

// takes returns the virtual time that do takes.
func (s *scenario) takes(do func()) time.Duration {
	began := s.now
	do()
	return s.now - began
}

// hold delays the frames from one node to another for a duration.
func (s *scenario) hold(from, to *node, d time.Duration) {
	s.net.links[from.index][to.index].held = s.now + d
}
