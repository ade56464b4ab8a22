package model_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// diskFaults configures persistence and power cuts. With the zero value, nodes have no disks.
type diskFaults struct {
	rand *rand.Rand
	// damage is the probability that a stored record is unreadable.
	damage float64
}

// disk is a consistent snapshot of what a node has persisted.
type disk struct {
	state    []byte
	objects  map[string][]byte
	known    map[string]ghost.Set
	position int
	members  map[clock.Actor]bool
	gone     map[clock.Actor]bool
}

// write persists the node's changes.
func (n *node) write() {
	if n.disk == nil {
		n.disk = &disk{objects: map[string][]byte{}}
		n.rep.BeginKeeping()
	}
	n.disk.known, n.disk.position = maps.Clone(n.known), n.position
	n.disk.members, n.disk.gone = maps.Clone(n.members), maps.Clone(n.gone)
	kept, changed := n.rep.Keep(nil)
	if !changed {
		return
	}
	n.disk.state = kept.State
	for _, o := range kept.Objects {
		if n.disk.objects[o.Key] = o.Object; o.Object == nil {
			delete(n.disk.objects, o.Key)
		}
	}
}

// sync makes the node persist its state before it reports that to others.
func (s *sim) sync(n *node) {
	if s.disks.rand != nil {
		n.write()
	}
}

// stepDisks occasionally makes a node persist, or cuts the power to one node or to all.
func (s *sim) stepDisks() {
	if s.disks.rand == nil {
		return
	}
	x, n := s.disks.rand.Float64(), s.nodes[s.disks.rand.IntN(len(s.nodes))]
	switch {
	case x < 0.05:
		n.write()
	case x < 0.06:
		s.powerCut(n)
	case x < 0.062:
		s.stats["power cut of all"]++
		for _, n := range s.nodes {
			s.powerCut(n)
		}
	}
}

// powerCut restarts a node from its disk, discarding its memory.
func (s *sim) powerCut(n *node) {
	if n.disk == nil {
		return
	}
	s.stats["power cut"]++
	old, d := *n, n.disk
	damaged := map[string][]byte{}
	for _, key := range s.keys {
		if b, ok := d.objects[key]; ok && s.disks.rand.Float64() < s.disks.damage {
			s.stats["damaged record"]++
			damaged[key] = b
			d.objects[key] = b[:len(b)-1]
		}
	}
	rep, err := replica.Restore(old.id, s.options, d.state, maps.All(d.objects))
	if (err != nil) != (len(damaged) > 0) {
		s.fail("%s: %d damaged records, and the error %w", n.name, len(damaged), err)
	}
	n.rep, n.known = rep, d.known
	n.position, n.members, n.gone = d.position, d.members, d.gone
	if len(damaged) > 0 {
		// It has lost its final entries.
		n.position, n.members, n.gone = 0, map[clock.Actor]bool{}, map[clock.Actor]bool{}
		n.known = map[string]ghost.Set{}
		for _, key := range s.keys {
			if len(rep.Get(key)) > 0 {
				n.known[key] = d.known[key]
			}
		}
	}
	n.id, n.pull, n.disk = s.actor(), nil, nil
	s.replace(&old, n)
	n.rep.Adopt(n.id)
	s.follow(n, len(s.log))
	n.ready = len(s.others(n)) == 0 || s.disks.rand.IntN(2) == 0
	s.checkAll(n, "start from disk")
}

// narrow finalizes a dead actor again if all members have lost mutations that they had accepted.
func (s *sim) narrow() {
	if s.disks.rand == nil {
		return
	}
	agreed := map[clock.Actor]clock.Entry{}
	for _, rec := range s.log {
		if rec.kind == "seal" || rec.kind == "narrow" {
			agreed[rec.actor] = rec.entry
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(agreed), clock.Actor.Compare) {
		if e := s.nodes[0].rep.Clock().Entry(a); s.isAgreed(a) && !e.Covers(agreed[a]) {
			s.stats["closed again"]++
			s.log = append(s.log, record{kind: "narrow", actor: a, entry: e.Clone()})
			s.noteLost(a, e)
		}
	}
}

func withDisks(seed uint64, d diskFaults) *sim {
	s := newSim(seed, bug{})
	s.disks, s.disks.rand = d, rand.New(rand.NewPCG(seed, 0x64697363))
	return s
}

func TestHistoriesWithPowerCuts(t *testing.T) {
	stats := map[string]int{}
	histories := testsize.Pick(100, 300)
	for seed := range uint64(histories) {
		s := withDisks(seed+1, diskFaults{damage: 0.1 * float64(seed%2)})
		require.NoError(t, s.run(), "seed %d", seed+1)
		for what, n := range s.stats {
			stats[what] += n
		}
	}
	require.Greater(t, stats["power cut of all"], histories/6)
	require.Greater(t, stats["damaged record"], histories/6)
}
