package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// The simulated clients' writes.
//
// A write takes three steps. newPendingWrite records what the node holds and what the oracle says
// that it knows. The write is then made on the real engine. Finally, recordApplied adds its
// mutations to the oracle, or checkRefusal checks that the engine had a valid reason to refuse it.
// The client's answer may come many steps later, and onAck checks it against the members that the
// write had to wait for.

// write is one client write: the same value for each key, or their deletion.
type write struct {
	table                 string
	keys                  []string
	value                 string
	isDelete, ifUnchanged bool
	isClear               bool   // deletes all keys of the table
	token                 *token // nil for a blind write
	byTag                 bool   // the condition is only the token's version tag
	isPartial             bool   // the node that was asked cannot expand the token
	isRetry               bool   // a retry after the node has asked its peers
	level                 kv.AckLevel
}

func (w write) options() []kv.WriteOption {
	var out []kv.WriteOption
	switch {
	case w.byTag:
		out = append(out, kv.IfUnchanged(kv.Tag(w.token.text)))
	case w.token != nil && w.ifUnchanged:
		out = append(out, kv.IfUnchanged(w.token.text))
	case w.token != nil:
		out = append(out, kv.WithContext(w.token.text))
	}
	if w.level != "" {
		out = append(out, kv.WithAck(w.level))
	}
	return out
}

func (w write) String() string {
	verb := "put"
	switch {
	case w.isClear:
		verb = "clear"
	case w.isDelete:
		verb = "delete"
	}
	seen := "blind"
	if w.token != nil {
		seen = fmt.Sprintf("having seen %v of epoch %d, only if unchanged %v", w.token.seen, w.token.story.ID.epoch, w.ifUnchanged)
	}
	return fmt.Sprintf("%s %s/%v %.12s %s", verb, w.table, w.keys, w.value, seen)
}

// call makes the write on an engine.
func (w write) call(ctx context.Context, e *engine.Engine) error {
	switch {
	case w.isClear:
		return e.ClearTable(ctx, w.table) //nolint:wrapcheck // the client's own call
	case w.isDelete:
		_, err := e.Delete(ctx, w.table, w.keys, w.options()...)
		return err //nolint:wrapcheck // the client's own call
	case len(w.keys) == 1 && xxh3.HashString(w.value)%2 == 0:
		return e.Set(ctx, w.table, w.keys[0], []byte(w.value), w.options()...) //nolint:wrapcheck // the client's own call
	}
	kvs := make([]kv.KV, len(w.keys))
	for i, key := range w.keys {
		kvs[i] = kv.KV{Key: key, Value: []byte(w.value)}
	}
	_, err := e.Put(ctx, w.table, kvs, w.options()...)
	return err //nolint:wrapcheck // the client's own call
}

// pendingWrite is a write whose client is waiting for the result.
type pendingWrite struct {
	write

	tableExists bool // before the write
	level       kv.AckLevel
	parts       []*keyWrite
	// awaited are the members that were connected when the wait began.
	awaited []clock.Actor
	// copying are those of them that were still copying their donor's data, and need not have the write yet.
	copying []clock.Actor
	// wentDown holds the awaited members that have been down since the wait began. Only nodes with
	// a disk track it, because they answer the client some time after they know who has the write.
	wentDown []clock.Actor
	// isAnswered is set once the client has its answer.
	isAnswered bool
	// isAtHome is set if the node decides the write as the home of its keys.
	isAtHome bool
	// isPerSite is set if the table had the scope site when the write was made.
	isPerSite bool
}

// keyWrite is the part of a write that concerns one key.
type keyWrite struct {
	key    string
	story  *story
	before engine.Held
	known  ghost.Set    // what the node knew before
	made   *ghost.Event // nil until it is written, and for a no-op
}

// hasEffect reports whether a blind write has any effect, according to the oracle.
func (kw *keyWrite) hasEffect(w write) bool {
	shown := kw.story.Shown(kw.known)
	if w.isDelete {
		return !ghost.IsAbsent(shown)
	}
	return len(shown) != 1 || shown[0].Deleted || shown[0].Value != w.value
}

// withoutLost returns seen without the writes that the node knows to be lost. A new write cannot
// supersede those: only a forgotten member has them, and it reissues them when it returns.
func (kw *keyWrite) withoutLost(seen ghost.Set) ghost.Set {
	for _, i := range seen.Events() {
		if kw.before.Lost(kw.story.Events[i].Dot) {
			seen = seen.Without(ghost.Set{}.With(i))
		}
	}
	return seen
}

// omittedFromContext returns the writes that this node knows of but leaves out of a causal context,
// because they are lost or over. If a client uses that context at a node that still has them, they
// survive.
func (n *node) omittedFromContext(s *story) (lost, over ghost.Set) {
	held, err := n.driver.Held(s.ID.table, s.ID.key)
	for _, i := range n.known[s.ID].Events() {
		switch dot := s.Events[i].Dot; {
		case err != nil || held.Known.Covers(dot):
		case held.Lost(dot):
			lost = lost.With(i)
		case held.Over(dot):
			over = over.With(i)
		}
	}
	return lost, over
}

// hasMutations reports whether the write has made any mutation.
func (w *pendingWrite) hasMutations() bool {
	return slices.ContainsFunc(w.parts, func(p *keyWrite) bool { return p.made != nil })
}

// newPendingWrite records the node's state before a write.
func (n *node) newPendingWrite(w write) *pendingWrite {
	a := &pendingWrite{write: w, tableExists: true, level: n.levelOf(w)}
	a.isPerSite = n.isPerSite(w.table)
	for _, key := range w.keys {
		before, err := n.driver.Held(w.table, key)
		a.tableExists = a.tableExists && err == nil
		s := n.story(w.table, before.Epoch, key)
		a.parts = append(a.parts, &keyWrite{key: key, story: s, before: before, known: n.known[s.ID]})
	}
	return a
}

// write makes a write, records it in the oracle, and returns the immediate result, before any
// acknowledgement.
func (n *node) write(w write) error {
	isOrdered := n.table(w.table).Options.Order == kv.HomeOrder
	w.ifUnchanged = w.ifUnchanged || isOrdered
	if w.token != nil && !w.byTag {
		w.isPartial = n.isPartial(w.table, w.keys[0], w.token.text)
		n.countContext(w.table, w.keys[0], w.token.text)
	}
	a := n.newPendingWrite(w)
	if n.goesHome(w, isOrdered) {
		n.writeAtHome(a)
		return nil
	}
	waits, err := n.begin(w.String(), w.call, func(nodes int, err error) { n.onAck(a, nodes, err) })
	n.recordOutcome(a, err)
	if err == nil && !waits && a.level == kv.AckAll && !w.isClear && !n.table(w.table).Options.Local {
		n.onAck(a, 1, nil) // the node claims to be the only member
	}
	return err
}

// recordOutcome tells the oracle that the node has applied a write, or checks why it has not.
func (n *node) recordOutcome(a *pendingWrite, err error) {
	if err != nil {
		n.checkRefusal(a, err)
		return
	}
	n.recordApplied(a)
	a.awaited, a.copying = n.driver.Awaited(), n.driver.Copying()
	n.newWrites = append(n.newWrites, a)
	n.observe()
}

// recordApplied records an applied write in the oracle. Within a partition, mutations are numbered
// in the order of the keys.
func (n *node) recordApplied(a *pendingWrite) {
	last := map[uint64]uint64{}
	for _, p := range a.parts {
		at := xxh3.HashString(p.key) % engine.Partitions
		if _, ok := last[at]; !ok {
			last[at] = p.before.Made(n.actor)
		}
		held, err := n.driver.Held(a.table, p.key)
		if err != nil || held.Epoch != p.before.Epoch {
			n.w.fail("%s took write %v without a table: %w", n.name, a, err)
			return
		}
		n.checkAccepted(a, p)
		changes := p.hasEffect(a.write)
		switch {
		case a.token != nil:
			changes = held.Made(n.actor) > last[at]
		case n.wasRevived(p): // the revived version must be replaced
			changes = true
		// Deleting an absent key is normally a no-op. Without a dot log, the node cannot know
		// whether its peers have the earlier delete, so it may write another.
		case a.isDelete && !changes && n.lacksLog(a.table, held.Epoch):
			changes = held.Newest == clock.Dot{Actor: n.actor, Counter: last[at] + 1}
		}
		if !changes {
			n.w.counts[CountNoWrite]++
			continue
		}
		last[at]++
		n.recordWrite(a.write, p, last[at])
	}
	for _, p := range a.parts {
		if held, err := n.driver.Held(a.table, p.key); err != nil || held.Made(n.actor) != last[xxh3.HashString(p.key)%engine.Partitions] {
			n.w.fail("%s made %d mutations in the partition of %s for write %v, and had made %d: %v", n.name, held.Made(n.actor), p.key, a,
				p.before.Made(n.actor), err)
		}
	}
}

// lacksLog reports whether the table's replicas may have started without a dot log, because they
// were read from disk or moved to this epoch.
func (n *node) lacksLog(table string, epoch uint64) bool {
	return n.disk != nil || n.movedTo[table] == epoch
}

// wasRevived reports whether the key had a revived value before the write; see withoutRevived.
func (n *node) wasRevived(p *keyWrite) bool {
	held := p.before.Versions
	return !replica.IsAbsent(held) && len(n.withoutRevived(p.story, held)) < len(held)
}

// recordWrite adds one mutation to the oracle.
func (n *node) recordWrite(w write, p *keyWrite, counter uint64) {
	n.w.counts[CountWrite]++
	e := ghost.Event{Dot: clock.Dot{Actor: n.actor, Counter: counter}, Past: p.known, Had: p.known, Deleted: w.isDelete, Value: w.value}
	switch {
	case w.token == nil, w.byTag, w.isPartial && w.ifUnchanged:
	case w.isPartial:
		e.Past = n.pastOfPartial(w, p)
	default:
		lapsed := w.token.lapsedAt(n, p.before)
		p.story.Lapse(lapsed, p.known)
		e.Past = p.withoutLost(w.token.seen.Without(lapsed))
		e.Lapsed = w.token.seen.Without(e.Past)
	}
	if w.isDelete {
		e.Value, e.Visible = "", n.isVisible(w.table)
	}
	p.made = p.story.Add(e)
}

// checkAccepted checks that the node was right to accept a write with a token.
func (n *node) checkAccepted(a *pendingWrite, p *keyWrite) {
	switch {
	case a.token == nil:
	case a.token.story != p.story:
		n.w.fail("%s took write %v, whose context is of %v", n.name, a, a.token.story.ID)
	case a.ifUnchanged && p.mustRefuse(a) && (!n.wasRevived(p) || !p.heldWhatWasRead(a)):
		n.w.fail("%s took conditional write %v of a client that has not seen %s", n.name, a, ghost.Dots(p.story.Shown(p.known)))
	}
}

// heldWhatWasRead reports whether the node held exactly the versions that the token's reader saw.
func (kw *keyWrite) heldWhatWasRead(a *pendingWrite) bool {
	read := kw.story.Shown(a.token.seen)
	return len(read) == len(kw.before.Versions) && !slices.ContainsFunc(read, func(e *ghost.Event) bool { return !isHeld(e, kw.before) })
}

// mustRefuse reports whether a conditional write must be refused because the key has changed since
// it was read.
func (kw *keyWrite) mustRefuse(a *pendingWrite) bool {
	return !kw.story.ShowsSame(kw.known, a.token.seen)
}

// mayRefuse reports whether a conditional write may be refused. That is also allowed for a token
// that saw a revived version.
func (kw *keyWrite) mayRefuse(a *pendingWrite) bool {
	return kw.mustRefuse(a) || a.token.isRevived
}

// checkRefusal checks that a write was refused for a valid reason and changed nothing.
func (n *node) checkRefusal(a *pendingWrite, err error) {
	p := a.parts[0]
	isForeign := a.token != nil && a.token.story != p.story
	reasons := []struct {
		err   error
		valid bool
	}{
		{kv.ErrNotReady, true},
		{kv.ErrClosed, n.stopping || n.w.profile.exit}, // a node that is about to exit first hands over its data
		{kv.ErrNoTable, !a.tableExists},
		{kv.ErrDiskFull, n.mayLackRoom(a)},
		{kv.ErrMemoryFull, n.mayLackMemory(a)},
		{kv.ErrNoQuorum, a.tableExists && (!isLocal(a.table) || !n.hasReliableDisk())},
		{kv.ErrBadContext, isForeign || !n.w.profile.oneSecret && a.token != nil},
		{kv.ErrErased, a.token != nil && a.token.lacksStartMark && !n.lacksStartMark(a.table, a.token.story.ID.key)},
		{kv.ErrConflict, a.ifUnchanged && a.token != nil && !isForeign && p.mayRefuse(a)},
	}
	if errors.Is(err, replica.ErrBehind) {
		n.checkBehind(a, p)
	}
	for _, r := range reasons {
		if errors.Is(err, r.err) {
			n.w.counts["refused: "+r.err.Error()]++
			if !r.valid {
				n.w.fail("%s refuses write %v for no reason: %w", n.name, a, err)
			}
			n.observe()
			return
		}
	}
	n.w.fail("%s refuses write %v: %w", n.name, a, err)
}

// mayLackRoom reports whether a write needs space that some disk may lack, as far as the node can
// know. Unless messages are lost or delayed, it must learn within seconds that there is space
// again.
func (n *node) mayLackRoom(a *pendingWrite) bool {
	w, v := n.w, n.w.profile
	mayBeUninformed := v.loss > 0 || v.slows > 0 || v.hidesMembers()
	return a.tableExists && !a.isDelete && !w.lowUntil.IsZero() && (mayBeUninformed || w.now.Sub(w.lowUntil) < 3*time.Second)
}

// checkBehind checks an ErrBehind and schedules a retry, by which time the node should have fetched
// what the client read. The node cannot tell for a hashed tag or for retired actors.
func (n *node) checkBehind(a *pendingWrite, p *keyWrite) {
	n.w.counts[CountBehind]++
	read := p.story.Shown(a.token.seen)
	lacks := !n.known[p.story.ID].Covers(a.token.seen)
	canTell := len(read) <= 8 && !a.token.isRevived && !slices.ContainsFunc(read, func(e *ghost.Event) bool { return e.Over || p.before.Over(e.Dot) })
	switch {
	case !lacks && canTell && !n.mayLag():
		n.w.fail("%s says that it lacks what %v has read, and has all of it", n.name, a)
	case a.isAtHome: // a home has already asked its peers, or is doing so
		return
	case a.isRetry && n.w.profile.isFaultFree() && lacks && !isLocal(a.table):
		n.w.fail("%s still lacks what %v has read", n.name, a)
	case a.isRetry:
		return
	}
	generation, again := n.generation, a.write
	again.isRetry = true
	n.w.after(2*time.Second, func() {
		if n.generation == generation && !n.paused {
			_ = n.write(again) // write checks the outcome itself
		}
	})
}

// onAck checks the final result that a client gets.
func (n *node) onAck(w *pendingWrite, nodes int, err error) {
	if w.isAnswered = true; w.isDelete {
		w.awaited = slices.DeleteFunc(w.awaited, n.w.mayBeExhausted)
	}
	n.w.answered(n, w.String(), nodes, err)
	switch {
	case err == nil && w.hasMutations():
		n.w.counts[CountAcked]++
		n.w.counts[CountAcked+" at "+string(w.level)]++
		n.acknowledged(w, nodes)
		if n.w.isAnyDiskFull() {
			n.w.counts[CountAckedFull]++
		}
	case err == nil:
		n.w.counts[CountAckedEqual]++
	case n.mustAcknowledge(w) && !errors.Is(err, kv.ErrClosed):
		n.w.fail("%s: no faults were injected, but %v is not acknowledged: %w", n.name, w, err)
	default:
		n.w.counts[CountNotAcked]++
	}
}

// beginWaits runs after a step, in which the new writes have begun to wait for acknowledgements.
// They no longer await the members that disconnected between the write and that step.
func (n *node) beginWaits() {
	for _, w := range n.newWrites {
		now := n.driver.Awaited()
		w.awaited = slices.DeleteFunc(w.awaited, func(a clock.Actor) bool { return !slices.Contains(now, a) })
	}
	n.noteWentDown()
	n.newWrites = nil
}

// noteWentDown records which awaited members are down.
func (n *node) noteWentDown() {
	if n.disk == nil {
		return
	}
	n.unanswered = append(slices.DeleteFunc(n.unanswered, func(w *pendingWrite) bool { return w.isAnswered }), n.newWrites...)
	now := n.driver.Awaited()
	for _, w := range n.unanswered {
		for _, a := range w.awaited {
			if !slices.Contains(now, a) && !slices.Contains(w.wentDown, a) {
				w.wentDown = append(w.wentDown, a)
			}
		}
	}
}

// noteDown records that an awaited member is down as soon as the engine reports it. noteWentDown
// alone would miss a member that goes down and reconnects within one step.
func (n *node) noteDown(e engine.Event) {
	if n.disk == nil || e.Kind != engine.EventMemberDown {
		return
	}
	for _, w := range append(slices.Clone(n.unanswered), n.newWrites...) {
		for _, a := range w.awaited {
			if slices.ContainsFunc(e.Attrs, func(at slog.Attr) bool { return at.Equal(slog.String("incarnation", a.Short())) }) {
				w.wentDown = append(w.wentDown, a)
			}
		}
	}
}

// connected returns the members to which the node is connected.
func (n *node) connected() []clock.Actor {
	var out []clock.Actor
	for _, m := range n.members() {
		if m.Connected && !m.Self {
			out = append(out, m.Incarnation)
		}
	}
	return out
}

// members returns the node's member list, which is empty while it is not ready.
func (n *node) members() []kv.Member {
	var out []kv.Member
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		out, err = e.Members(ctx)
		return err
	}, nil)
	if err != nil && !errors.Is(err, kv.ErrNotReady) {
		n.w.fail("members of %s: %w", n.name, err)
	}
	return out
}

// mustAcknowledge reports whether nothing has happened that could prevent a write from being
// acknowledged.
func (n *node) mustAcknowledge(w *pendingWrite) bool {
	return n.w.profile.isFaultFree() && len(n.w.ledger.traps) == 0 && n.table(w.table).Epoch == w.parts[0].story.ID.epoch
}

func (n *node) levelOf(w write) kv.AckLevel {
	switch {
	case isLocal(w.table):
		return kv.AckLocal
	case w.level != "" && !w.isClear:
		return w.level
	}
	return n.table(w.table).Options.Ack
}
