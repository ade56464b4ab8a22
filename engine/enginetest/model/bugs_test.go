package model_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// maxHistories is the number of histories within which an injected bug must be detected.
const maxHistories = 6000

// TestOracleDetectsInjectedBugs shows that the histories can tell a correct protocol from a broken
// one. Each bug is easy to make and goes unnoticed in most histories.
func TestOracleDetectsInjectedBugs(t *testing.T) {
	storm := rates{loss: 1, abort: 0.3, crash: 0.003, deletes: 0.25}
	for _, c := range []struct {
		name string
		bug  bug
	}{
		{"a node without memory keeps its actor", bug{reuseActor: true}},
		{"a remote object is filled with the local clock", bug{sent: fillFromReceiver, chunk: fillFromReceiver}},
		{"the local object is filled after the new dots are added", bug{sent: dotsFirst, chunk: dotsFirst}},
		{"the sender's clock is adopted without its objects", bug{answer: skipWalk}},
		{"spans are compared, and the clock adopted, as of a later time", bug{answer: adoptLater}},
		{"spans are compared without the keys that have changed", bug{answer: withoutChanges}},
		{"objects travel without the dots of what they have seen", bug{sent: withoutDots, chunk: withoutDots}},
		{"only chunks travel without the dots of what they have seen", bug{chunk: withoutDots, rates: storm}},
		{"a delete makes no dot", bug{deleting: deleteWithoutDot}},
		{"a version stays though the sender has removed it", bug{answer: keepVersions}},
		{"deletes are reaped without asking the members", bug{reapEarly: true}},
		{"dead actors are finalized before their versions have arrived", bug{finalizeEarly: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(maxHistories) {
				if err := newSim(seed+1, c.bug).run(); err != nil {
					t.Logf("seed %d: %v", seed+1, err)
					return
				}
			}
			require.Fail(t, "no history detects the bug")
		})
	}
}

func fillFromReceiver(to *node, d replica.Delta) replica.Delta {
	d.Base = to.rep.Clock().Bases()
	return covered(d)
}

// covered extends contexts to cover their versions, as a replica requires.
func covered(d replica.Delta) replica.Delta {
	for i, p := range d.Objects {
		ctx := clock.Context{}
		ctx.Join(p.Object.Context)
		for _, v := range p.Object.Versions {
			ctx[v.Dot.Actor] = max(ctx[v.Dot.Actor], v.Dot.Counter)
		}
		d.Objects[i].Object.Context = ctx
	}
	return d
}

func dotsFirst(to *node, d replica.Delta) replica.Delta {
	early := replica.Delta{}
	for _, p := range d.Objects {
		dots := p.Dots
		for _, v := range p.Object.Versions {
			dots = append(slices.Clip(dots), v.Dot)
		}
		early.Objects = append(early.Objects, replica.Packed{Key: p.Key, Dots: dots})
	}
	if _, err := to.rep.Receive(early); err != nil {
		return replica.Delta{}
	}
	return d
}

func withoutDots(_ *node, d replica.Delta) replica.Delta {
	for i := range d.Objects {
		d.Objects[i].Dots = nil
	}
	return d
}

// skipWalk jumps from the log stage straight to the comparison.
func skipWalk(_ *node, p *replica.Plan, _ replica.Question, a *replica.Answer) {
	if a.Stage == replica.StageWalk {
		a.Stage, a.Place, a.Clock = replica.StageCompare, 0, &p.Clock
	}
}

// adoptLater replaces the sender's clock at the start of the transfer with that at the end of its
// walk.
func adoptLater(from *node, p *replica.Plan, _ replica.Question, a *replica.Answer) {
	if a.Clock != nil {
		p.Clock = from.rep.Clock()
		*a.Clock = p.Clock.Clone()
	}
}

// withoutChanges leaves out the keys that have changed since the transfer began.
func withoutChanges(_ *node, _ *replica.Plan, q replica.Question, a *replica.Answer) {
	if q.Stage == replica.StageCompare {
		a.Delta.Objects, a.Owes = nil, false
	}
}

// keepVersions clears the removal flags.
func keepVersions(_ *node, _ *replica.Plan, _ replica.Question, a *replica.Answer) {
	clear(a.Gone)
}

// deleteWithoutDot removes the versions that the token covers, here and on all peers, without
// issuing a dot.
func deleteWithoutDot(s *sim, n *node, t token) {
	ctx := t.ctx
	if ctx == nil {
		ctx = n.rep.Context(t.key)
	}
	e := s.stories.Story(t.key).Add(ghost.Event{Past: t.known, Deleted: true})
	n.known[t.key] = n.known[t.key].And(t.known).With(e.Index)
	frame := replica.Delta{Base: clock.Context{}, Objects: []replica.Packed{{Key: t.key, Object: replica.Object{Context: ctx}}}}
	if _, err := n.rep.Receive(frame); err != nil {
		s.fail("delete without dot: %w", err)
	}
	s.check(n, t.key, "delete without dot")
	for _, m := range s.nodes {
		if m != n && s.connected(m, n) {
			s.net = append(s.net, message{from: n.id, to: m.id, bytes: frame.AppendBinary(nil), known: n.snapshot(frame)})
		}
	}
}
