package sim

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// Abbreviated contexts and clocks (engine/retire_abbreviation.go).
//
// In every history, each context that a reader or a watcher gets is compared with the key's full context
// at its node. If it is abbreviated, all nodes expand it, at once and again later. Each must get exactly
// the full context, or call it partial. A partial one must cover the versions that were read, and
// nothing that the full one does not. The clocks in mutation frames must be the same at all nodes that can
// expand them.
//
// Options.Abbreviations makes all this frequent (fault_abbreviations.go).

const (
	countIssuedContext      = "context"
	countAbbreviatedContext = "abbreviated context"
	countExpandedContext    = "expansion of a context"
	countExpandedRetired    = "expansion of a context with an actor that is retired since"
	countPartialContext     = "expansion of a context that is partial"
	countPartialAtEnd       = "expansion of a context that is still partial at the end"
	countAbbreviatedWrite   = "write with an abbreviated context"
	countPartialWrite       = "write with a partial context"
	countAbbreviatedClock   = "abbreviated clock in a frame"
	countUnexpandedClock    = "clock in a frame that a node cannot expand"
)

// issuedContext is an abbreviated context, and what it stands for.
type issuedContext struct {
	tableKey

	text string
	full engine.Held
	// at is the memoryID of the node that issued it.
	at string
}

// issuedContexts holds the abbreviated contexts of a history. next is the one to expand again.
type issuedContexts struct {
	all  []issuedContext
	next int
}

// checkContext checks the context of an entry that the node has just read.
func (n *node) checkContext(table string, entry kv.Entry) {
	held, err := n.driver.Held(table, entry.Key)
	if err != nil || entry.Context == "" {
		return
	}
	own, err := n.driver.ExpandContext(table, entry.Key, entry.Context)
	if n.w.counts[countIssuedContext]++; err != nil || own.IsPartial || !maps.Equal(own.Vector, held.Known) {
		n.w.fail("%s has the context %v of %s/%s, and issues one that it expands to %+v: %w", n.name, held.Known, table, entry.Key, own, err)
	}
	issued := &n.w.contexts
	if own.IsAbbreviated {
		n.w.counts[countAbbreviatedContext]++
		issued.all = append(issued.all, issuedContext{tableKey{table, entry.Key}, entry.Context, held, n.memoryID()})
		n.w.expandEverywhere(issued.all[len(issued.all)-1], countPartialContext)
	}
	if len(issued.all) > 0 {
		issued.next = (issued.next + 7) % len(issued.all)
		n.w.expandEverywhere(issued.all[issued.next], countPartialContext)
	}
}

// checkContextsAtEnd expands some contexts of all ages once the nodes have the same records.
func (w *world) checkContextsAtEnd() {
	const samples = 32
	for i := 0; i < len(w.contexts.all); i += 1 + len(w.contexts.all)/samples {
		w.expandEverywhere(w.contexts.all[i], countPartialAtEnd)
	}
}

func (w *world) expandEverywhere(c issuedContext, countPartial string) {
	for _, n := range w.up() {
		got, err := n.driver.ExpandContext(c.table, c.key, c.text)
		if err != nil || isLocal(c.table) && n.memoryID() != c.at {
			continue // it has another table of that name, or another secret
		}
		w.counts[countExpandedContext]++
		isMissed := func(v replica.Version) bool { return !got.Vector.Covers(v.Dot) }
		if got.IsPartial {
			w.counts[countPartial]++
		}
		switch {
		case got.IsPartial && c.full.Known.CoversAll(got.Vector) && !slices.ContainsFunc(c.full.Versions, isMissed):
		case got.IsPartial || !maps.Equal(got.Vector, c.full.Known):
			w.fail("%s expands the context %v of %v to %+v", n.name, c.full.Known, c.tableKey, got)
		case n.hasRetiredAnyOf(c):
			w.counts[countExpandedRetired]++
		}
	}
}

func (n *node) hasRetiredAnyOf(c issuedContext) bool {
	held, err := n.driver.Held(c.table, c.key)
	return err == nil && slices.ContainsFunc(clock.SortedActors(c.full.Known), func(a clock.Actor) bool { return held.Over(clock.Dot{Actor: a}) })
}

// checkClocks checks a frame that the node is sending.
func (n *node) checkClocks(frame []byte) {
	own, err := n.driver.ExpandClocks(frame)
	if err != nil {
		n.w.fail("%s cannot read its own frame: %w", n.name, err)
	}
	if len(own) == 0 {
		return
	}
	n.w.counts[countAbbreviatedClock] += len(own)
	for _, m := range n.w.up() {
		theirs, err := m.driver.ExpandClocks(frame)
		if err != nil {
			n.w.fail("%s cannot read a frame of %s: %w", m.name, n.name, err)
		}
		for i, got := range theirs {
			if got.IsPartial {
				n.w.counts[countUnexpandedClock]++
			} else if !own[i].IsPartial && !maps.Equal(got.Vector, own[i].Vector) {
				n.w.fail("%s expands the clock %v of %s to %v", m.name, own[i].Vector, n.name, got.Vector)
			}
		}
	}
}

// isPartial reports whether a context is partial at this node.
func (n *node) isPartial(table, key, context string) bool {
	got, err := n.driver.ExpandContext(table, key, context)
	return err == nil && got.IsPartial
}

// countContext counts the context of a write that the node is given.
func (n *node) countContext(table, key, context string) {
	if got, err := n.driver.ExpandContext(table, key, context); err == nil && got.IsAbbreviated {
		if n.w.counts[countAbbreviatedWrite]++; got.IsPartial {
			n.w.counts[countPartialWrite]++
		}
	}
}

// tokensFor returns the tokens from which a client picks. With Options.Abbreviations, it prefers those that
// are partial at the node.
func (c *clients) tokensFor(n *node) []token {
	if !c.w.options.Abbreviations {
		return c.tokens
	}
	partial := slices.DeleteFunc(slices.Clone(c.tokens), func(t token) bool {
		return isLocal(t.story.ID.table) || !n.isPartial(t.story.ID.table, t.story.ID.key, t.text)
	})
	if len(partial) == 0 {
		return c.tokens
	}
	return partial
}

// nodeForWrite picks the node for a client's write. With Options.Abbreviations, it prefers one at which the
// context is partial.
func (x *editors) nodeForWrite(client int, b basis) *node {
	for _, n := range x.w.up() {
		if x.w.options.Abbreviations && !n.paused && n.driver.Ready() && n.isPartial(editTable, b.key.name, b.context) {
			return n
		}
	}
	return x.nodeFor(client, x.roam)
}

// pastOfPartial returns what a write with a partial context has replaced. That must include the versions
// that its client read, as far as the node held them, and nothing that the client had not seen. If the
// client has read the key as it was, the write is like one without a context.
func (n *node) pastOfPartial(w write, p *keyWrite) (past ghost.Set) {
	after, _ := n.driver.Held(w.table, p.key) // the caller has checked that the table exists
	read, isAnyKept := p.story.Shown(w.token.seen), false
	for _, e := range p.story.Events {
		switch isKept := isHeld(e, after); {
		case !isHeld(e, p.before):
			if w.token.seen.Has(e.Index) && p.before.Has(e.Dot) { // it is gone here too
				past = past.With(e.Index)
			}
		case isKept && slices.Contains(read, e) && !e.Lost && !e.Over:
			n.w.fail("%s keeps %v, which the client of %v has read", n.name, e.Dot, w)
		case isKept:
			isAnyKept = true
		case !w.token.seen.Has(e.Index):
			n.w.fail("%s discards %v, which the client of %v has not seen", n.name, e.Dot, w)
		default:
			past = past.And(e.Past).With(e.Index)
		}
	}
	if !isAnyKept && p.story.ShowsSame(p.known, w.token.seen) {
		return p.known
	}
	return past
}
