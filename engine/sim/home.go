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

// homeCall is a call that homes decide, as the oracle follows it. What a home writes is held against
// the oracle as if the client had asked there.
type homeCall struct {
	what string
	// decides is told of a decision that a node is about to take.
	decides func(home *node, d engine.Decision) engine.Observer
	// applied are the keys that some home has written; refused those of which the client was told
	// that nobody has.
	applied, refused []string
}

// run makes a call whose keys have homes. Whatever it is told must be true, then and later.
func (n *node) run(r *homeCall, keys []string, call func(context.Context, *engine.Engine) error, told func(error)) {
	n.w.note("%s: %s, at home", n.name, r.what)
	n.driver.Go(func(ctx context.Context, e *engine.Engine) {
		err := call(ctx, e)
		n.w.note("%s: %s -> %v", n.name, r.what, err)
		if some, inPart := errors.AsType[*kv.RefusedKeysError](err); inPart {
			r.refused = some.Keys
		} else if err != nil && !errors.Is(err, engine.ErrNotAcknowledged) {
			r.refused = keys
		}
		n.w.checkHomeCall(r)
		if errors.Is(err, engine.ErrNotAcknowledged) && len(r.applied) > 0 {
			n.w.counts[CountUnanswered]++
		}
		if ctx.Err() == nil {
			told(err)
		}
	}, func(t engine.Ticket) { n.w.homeCalls[t] = r })
	n.wake(0)
}

func (w *world) checkHomeCall(r *homeCall) {
	for i, key := range r.applied {
		if slices.Contains(r.applied[:i], key) || slices.Contains(r.refused, key) {
			w.fail("homes have applied %v of %s, and its client was told that nobody has %v", r.applied, r.what, r.refused)
		}
	}
}

// decides follows a decision that the node is about to take as a home.
func (n *node) decides(d engine.Decision) engine.Observer {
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

func (o observer) Decided(err error)              { o.decided(err) }
func (o observer) Confirmed(nodes int, err error) { o.confirmed(nodes, err) }

// goesHome says whether the node lets homes decide a write.
func (n *node) goesHome(w write, isOrdered bool) bool {
	return (isOrdered || w.ifUnchanged && w.token != nil) && n.driver.Ready() && !n.driver.Home(w.table, w.keys[0]).IsZero()
}

// writeAtHome is write for these. Its client is told nothing at once.
func (n *node) writeAtHome(here *pendingWrite) {
	var decided []*keyWrite
	var hasWaited bool
	r := &homeCall{what: here.String()}
	r.decides = func(home *node, d engine.Decision) engine.Observer {
		w := here.write
		w.keys = d.Keys
		a := home.ask(w)
		a.level, a.knowsTags, a.isAtHome = d.Level, here.knowsTags, true
		decided = append(decided, a.parts...)
		return observer{func(err error) { home.recordOutcome(a, err) }, func(nodes int, err error) { home.onAck(a, nodes, err) }}
	}
	n.run(r, here.keys, here.call, func(err error) {
		switch isDecided := err == nil || errors.Is(err, engine.ErrConflict); {
		case !hasWaited && err != nil:
			n.checkRefusal(here, err)
		case err == nil && !here.isClear && len(r.applied) < len(here.keys):
			n.w.fail("%s says that %v is written, and homes have applied %v", n.name, here, r.applied)
		case isDecided:
			n.checkJoined(decided)
		case n.mustAcknowledge(here) && len(decided) == 0 && !errors.Is(err, engine.ErrClosed):
			n.w.fail("%s: no trouble in the world, and no home decides %v: %w", n.name, here, err)
		}
		if err != nil {
			n.w.answer = err.Error() + "\n"
		}
	})
	hasWaited = true
}

// checkJoined checks that a node which answers its client has what the homes had when they decided.
func (n *node) checkJoined(decided []*keyWrite) {
	if n.stopping || n.isRestarting || n.w.profile.exit || n.mayLag() {
		return // it may take nothing any more
	}
	for i, p := range decided {
		// The refusal of a home that has gone may never have come. Then the next one has decided.
		isAnswer := func(other *keyWrite) bool { return other.key == p.key && n.lacksOf(other) == nil }
		if e := n.lacksOf(p); e != nil && (p.made != nil || !slices.ContainsFunc(decided[i+1:], isAnswer)) {
			n.w.fail("%s answers its client, and lacks %v of %v, which the home had", n.name, e.Dot, p.story.ID)
		}
	}
}

// lacksOf returns a write that a home's decision has made or rests on and that the node lacks, or nil.
func (n *node) lacksOf(p *keyWrite) *ghost.Event {
	if n.w.isDropped(p.story.ID) || slices.ContainsFunc(p.story.Events, func(e *ghost.Event) bool { return e.Lost }) {
		return nil // the home has nothing to send any more, or what is not taken here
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

// isDropped says whether some node knows, or knew, that the table of a story is gone.
func (w *world) isDropped(id storyID) bool {
	all := slices.Collect(maps.Values(w.snapshots))
	for _, n := range w.running() {
		all = append(all, n.snapshot())
	}
	return slices.ContainsFunc(all, func(e snapshot) bool { return e.epochs[id.table] > id.epoch })
}
