package sim

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// homeCall is the oracle's record of a call that is forwarded to the home nodes of its keys. A
// home's write is checked as if the client had made it there.
type homeCall struct {
	what string
	// decides is called just before a home decides the call.
	decides func(home *node, d engine.Decision) engine.Observer
	// applied lists the keys that some home has written. refused lists the keys that, according to
	// the client's answer, were not written.
	applied, refused []string
}

// run makes a call that is decided by home nodes, and passes its result to told. If the answer
// says that a key was not written, this call must never write that key, not even later.
func (n *node) run(r *homeCall, keys []string, call func(context.Context, *engine.Engine) error, told func(error)) {
	n.w.note("%s: %s, at home", n.name, r.what)
	began := n.w.now
	n.driver.Go(func(ctx context.Context, e *engine.Engine) {
		err := call(ctx, e)
		n.w.note("%s: %s -> %v", n.name, r.what, err)
		if some, inPart := errors.AsType[*kv.RefusedKeysError](err); inPart {
			r.refused = some.Keys
		} else if err != nil && !errors.Is(err, kv.ErrNotAcknowledged) {
			r.refused = keys
		}
		n.w.checkHomeCall(r)
		n.w.checkNoDoubt(n, r.what, began, err)
		if errors.Is(err, kv.ErrNotAcknowledged) && len(r.applied) > 0 {
			n.w.counts[CountUnanswered]++
		}
		if ctx.Err() == nil {
			told(err)
		}
	}, func(t engine.Ticket) { n.w.homeCalls[t] = r })
	n.wake(0)
}

// checkHomeCall checks that no key of a call was written twice, or both written and refused.
func (w *world) checkHomeCall(r *homeCall) {
	for i, key := range r.applied {
		if slices.Contains(r.applied[:i], key) || slices.Contains(r.refused, key) {
			w.fail("homes have applied %v of %s, and its client was told that nobody has %v", r.applied, r.what, r.refused)
		}
	}
}

// decides returns an observer for a decision that the node is about to take as a home.
func (n *node) decides(d engine.Decision) engine.Observer {
	n.moved(n.driver.Moved())
	n.recordReissued(n.driver.MadeAgain())
	n.reaped(n.driver.Reaped())
	n.observe()
	r := n.w.homeCalls[d.Ticket]
	inner := r.decides(n, d)
	return observer{confirmed: inner.Confirmed, decided: func(err error) {
		n.w.note("%s decides %s: %v", n.name, r.what, err)
		if d.Asker != n.actor {
			n.w.counts[CountAtHome]++
		}
		if err == nil {
			r.applied = append(r.applied, d.Keys...)
			n.w.checkHomeCall(r)
		}
		inner.Decided(err)
	}}
}

// observer implements engine.Observer.
type observer struct {
	decided   func(error)
	confirmed func(int, error)
}

func (o observer) Decided(err error) { o.decided(err) }

func (o observer) Confirmed(nodes int, err error) { o.confirmed(nodes, err) }

// goesHome reports whether the node forwards a write to the home nodes.
func (n *node) goesHome(w write, isOrdered bool) bool {
	return (isOrdered || w.ifUnchanged && w.token != nil) && n.driver.Ready() && !n.driver.Home(w.table, w.keys[0]).IsZero()
}

// writeAtHome makes a write that the node forwards to the homes of its keys. The oracle records it
// when a home decides it, and checks the client's answer when that arrives.
func (n *node) writeAtHome(here *pendingWrite) {
	var decided []*keyWrite
	var hasWaited bool
	r := &homeCall{what: here.String()}
	r.decides = func(home *node, d engine.Decision) engine.Observer {
		w := here.write
		w.keys = d.Keys
		a := home.newPendingWrite(w)
		a.level, a.isAtHome = d.Level, true
		decided = append(decided, a.parts...)
		return observer{func(err error) { home.recordOutcome(a, err) }, func(nodes int, err error) { home.onAck(a, nodes, err) }}
	}
	n.run(r, here.keys, here.call, func(err error) {
		switch isDecided := err == nil || errors.Is(err, kv.ErrConflict); {
		case !hasWaited && err != nil:
			n.checkRefusal(here, err)
		case err == nil && !here.isClear && len(r.applied) < len(here.keys):
			n.w.fail("%s says that %v is written, and homes have applied %v", n.name, here, r.applied)
		case isDecided:
			n.checkJoined(decided)
		case n.mustAcknowledge(here) && len(decided) == 0 && !errors.Is(err, kv.ErrClosed):
			n.w.fail("%s: no faults were injected, but no home decides %v: %w", n.name, here, err)
		}
		if err != nil {
			n.w.answer = err.Error() + "\n"
		}
	})
	hasWaited = true
}

// checkJoined checks that a client can read its forwarded write: the node that answers it must have
// what the homes wrote or, if they wrote nothing, the versions that they had.
func (n *node) checkJoined(decided []*keyWrite) {
	if n.stopping || n.isRestarting || n.w.profile.exit || n.mayLag() {
		return // a node in these states may not accept data
	}
	for i, p := range decided {
		// A home may have refused the write and died before its answer arrived. Then only the next
		// home's decision counts.
		isAnswer := func(other *keyWrite) bool { return other.key == p.key && n.lacksOf(other) == nil }
		if e := n.lacksOf(p); e != nil && (p.made != nil || !slices.ContainsFunc(decided[i+1:], isAnswer)) {
			n.w.fail("%s answers its client, and lacks %v of %v, which the home had", n.name, e.Dot, p.story.ID)
		}
	}
}

// lacksOf returns a write that the node should have received with a home's answer but does not
// know, or nil. It should have the home's new write or, if there is none, the home's versions of
// the key.
func (n *node) lacksOf(p *keyWrite) *ghost.Event {
	if n.w.isDropped(p.story.ID) || slices.ContainsFunc(p.story.Events, func(e *ghost.Event) bool { return e.Lost }) {
		return nil // the home has nothing left to send, or this node would reject it
	}
	stood := p.story.Shown(p.known)
	if p.made != nil {
		stood = []*ghost.Event{p.made}
	}
	for _, e := range stood {
		if !e.Over && !n.has(p.story.ID, e) {
			return e
		}
	}
	return nil
}

// isDropped reports whether any node knows, or knew, that a story's table has been dropped.
func (w *world) isDropped(id storyID) bool {
	all := slices.Collect(maps.Values(w.snapshots))
	for _, n := range w.running() {
		all = append(all, n.snapshot())
	}
	return slices.ContainsFunc(all, func(e snapshot) bool { return e.epochs[id.table] > id.epoch })
}
