package model_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// bug injects a protocol error, to prove that the oracle would detect it. The zero value injects
// none.
type bug struct {
	// sent alters a broadcast delta before the receiver merges it.
	sent func(to *node, d replica.Delta) replica.Delta
	// chunk alters a transfer's delta before the receiver merges it.
	chunk func(to *node, d replica.Delta) replica.Delta
	// answer alters an answer, or its plan, before the receiver applies it.
	answer func(from *node, p *replica.Plan, q replica.Question, a *replica.Answer)
	// deleting replaces a client's delete.
	deleting func(s *sim, n *node, t token)
	// rates, if set, replaces the random rates. The cluster then has three nodes and many keys.
	rates         rates
	finalizeEarly bool // a starting node finalizes dead actors immediately
	reapEarly     bool // tombstones are reaped without waiting for the members
	reuseActor    bool // a node that has lost its memory keeps its actor
}

// rates holds the probabilities of faults and other events, per frame, transfer step or step.
type rates struct {
	loss, abort, crash, restart, calm float64
	deletes, scenarios, bursts        float64
}

// sim is one random history of a small cluster. It runs in one goroutine and is determined by its
// seed.
type sim struct {
	rand    *rand.Rand
	options replica.Options
	rates   rates
	bug     bug
	disks   diskFaults
	answers replica.Buffer // shared by all transfers, as in an engine
	visible float64        // share of visible deletes; a table has both kinds if two sides of a split disagree
	err     error          // the first violation
	trace   io.Writer      // if not nil, receives every delta, and the state after every step

	stories ghost.Histories[string]
	nodes   []*node
	log     []record
	net     []message
	split   map[string]bool // the nodes on the other side of the partition
	tokens  []token
	keys    []string
	bases   map[string]clock.Dot // of siblings
	origins map[string]origin
	lost    map[clock.Dot]bool // mutations that a final entry excluded
	steps   int
	actors  uint64
	// hadAmnesia is set once any node has lost its memory.
	hadAmnesia bool
	stats      map[string]int
}

func newSim(seed uint64, w bug) *sim {
	r := rand.New(rand.NewPCG(seed, 0x6b766e6f6465))
	s := &sim{
		rand: r, bug: w, split: map[string]bool{}, lost: map[clock.Dot]bool{}, bases: map[string]clock.Dot{}, origins: map[string]origin{}, stats: map[string]int{},
		stories: ghost.Histories[string]{},
		options: replica.Options{Ordered: r.IntN(2) == 0, MaxDotKeys: []int{0, 0, 1, 4}[r.IntN(4)], ListKeys: 1 + r.IntN(2)},
	}
	s.rates = rates{
		loss: pick(s, []float64{0.02, 0.15, 0.6}), abort: pick(s, []float64{0.01, 0.05, 0.3}),
		crash: pick(s, []float64{0.002, 0.008, 0.02}), restart: pick(s, []float64{0.001, 0.005}), calm: pick(s, []float64{0, 0.005, 0.02}),
		deletes: pick(s, []float64{0.25, 0.5}), scenarios: pick(s, []float64{0, 0.005, 0.01}),
	}
	s.visible = pick(s, []float64{0, 1, 1, 0.5})
	numKeys, numNodes := 1+r.IntN(4), 3+r.IntN(3)
	if w.rates != (rates{}) {
		s.rates, numKeys, numNodes = w.rates, 24, 3
	}
	for i := range numKeys {
		s.keys = append(s.keys, "k"+strconv.Itoa(i))
	}
	for i := range numNodes {
		s.boot("n"+strconv.Itoa(i), nil)
	}
	return s
}

// run takes random steps, lets the cluster quiesce, and returns the first violation.
func (s *sim) run() error {
	for range stepsPerHistory {
		if s.err != nil {
			return s.err
		}
		s.steps++
		s.step()
		s.stepDisks()
		s.traceState()
	}
	s.quiesce()
	return s.err
}

func (s *sim) traceState() {
	if s.trace == nil {
		return
	}
	_, _ = fmt.Fprintf(s.trace, "step %d: %d frames in flight, %v\n", s.steps, len(s.net), s.stats)
	for _, n := range s.nodes {
		_, _ = fmt.Fprintln(s.trace, n.name, n.ready, n.rep.Clock())
	}
}

func (s *sim) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("step %d: "+format, append([]any{s.steps}, args...)...)
	}
}

func (s *sim) check(n *node, key, when string) {
	story := s.stories.Story(key)
	excused := func(e *ghost.Event) bool { return s.options.MaxDotKeys > 0 && s.isReplacedByLostWrite(story, e) }
	if err := n.check(story, excused); err != nil {
		s.fail("%s: %w", when, err)
	}
	s.checkBase(n, key)
}

// isReplacedByLostWrite reports whether a write was replaced by one that no node has. That happens
// if the writer died with more unreplicated mutations than its log could hold, and an aborted
// transfer delivered their effect without their dots.
func (s *sim) isReplacedByLostWrite(story *ghost.Story[string], old *ghost.Event) bool {
	return slices.ContainsFunc(story.Events, func(e *ghost.Event) bool {
		return e.Past.Has(old.Index) && s.byID(e.Dot.Actor) == nil &&
			!slices.ContainsFunc(s.nodes, func(n *node) bool { return n.rep.Clock().Has(e.Dot) })
	})
}

func (s *sim) checkAll(n *node, when string) {
	for _, key := range s.keys {
		s.check(n, key, when)
	}
}

func (s *sim) chance(p float64) bool {
	return s.rand.Float64() < p
}

func pick[T any](s *sim, from []T) T {
	return from[s.rand.IntN(len(from))]
}

// actor returns the next actor. Its bytes are scrambled, so that actors do not sort in order of
// creation.
func (s *sim) actor() clock.Actor {
	s.actors++
	var b [clock.ActorSize]byte
	binary.BigEndian.PutUint64(b[:], s.actors*0x9e3779b97f4a7c15)
	binary.BigEndian.PutUint64(b[8:], s.actors)
	return clock.ActorFrom(b)
}

// byID returns the node whose incarnation is id, or nil.
func (s *sim) byID(id clock.Actor) *node {
	for _, n := range s.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// connected reports whether two nodes are on the same side of the split and neither considers the
// other replaced.
func (s *sim) connected(a, b *node) bool {
	return s.split[a.name] == s.split[b.name] && !a.gone[b.id] && !b.gone[a.id]
}

// others returns the ready nodes other than n.
func (s *sim) others(n *node) []*node {
	var out []*node
	for _, m := range s.nodes {
		if m != n && m.ready {
			out = append(out, m)
		}
	}
	return out
}

// step takes one random action.
func (s *sim) step() {
	type action struct {
		weight float64
		do     func()
	}
	actions := []action{
		{0.26, s.write},
		{0.09, s.drain},
		{0.22, s.deliver},
		{0.08, s.ask},
		{0.15, s.transfer},
		{0.06, s.applyLog},
		{0.02, s.collect},
		{0.02, s.reap},
		{0.03, s.finalize},
		{0.015, s.partition},
		{0.02, s.gossip},
		{s.rates.crash, s.crash},
		{s.rates.restart, s.restart},
		{s.rates.calm, s.calm},
		{s.rates.scenarios, s.partialTransfer},
		{s.rates.scenarios, s.delayedVersion},
		{s.rates.scenarios, s.crashAndRetire},
		{s.rates.scenarios, s.tombstoneRace},
		{s.rates.bursts, s.burst},
	}
	total := 0.0
	for _, a := range actions {
		total += a.weight
	}
	x := s.rand.Float64() * total
	for _, a := range actions {
		if x -= a.weight; x < 0 {
			a.do()
			return
		}
	}
}
