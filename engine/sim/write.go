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
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// write is one write of a client: one value for each key, or their deletion.
type write struct {
	table                 string
	keys                  []string
	value                 string
	isDelete, ifUnchanged bool
	isClear               bool   // the deletion of all keys there are
	token                 *token // nil: blind
	byTag                 bool   // the condition is what of the token names the versions, alone
	isRetry               bool   // the node has asked the others since
	level                 engine.AckLevel
}

func (w write) options() []engine.WriteOption {
	var out []engine.WriteOption
	switch {
	case w.byTag:
		out = append(out, engine.IfUnchanged(engine.Tag(w.token.text)))
	case w.token != nil && w.ifUnchanged:
		out = append(out, engine.IfUnchanged(w.token.text))
	case w.token != nil:
		out = append(out, engine.WithContext(w.token.text))
	}
	if w.level != "" {
		out = append(out, engine.WithAck(w.level))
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

// call asks a node to do it.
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
	kvs := make([]engine.KV, len(w.keys))
	for i, key := range w.keys {
		kvs[i] = engine.KV{Key: key, Value: []byte(w.value)}
	}
	_, err := e.Put(ctx, w.table, kvs, w.options()...)
	return err //nolint:wrapcheck // the client's own call
}

// pendingWrite is a write that a client waits for.
type pendingWrite struct {
	write

	there bool // whether there was a table
	level engine.AckLevel
	parts []*keyWrite
	// knowsTags says that all members known to the node understand tokens that name versions.
	knowsTags bool
	// awaited are the members that were connected when the wait began.
	awaited []clock.Actor
	// left are those of them that were away since, at a node with a disc: it answers later than it knows who has the write. isOver says that it has.
	left   []clock.Actor
	isOver bool
	// isAtHome says that the node decides as the home of the keys.
	isAtHome bool
}

// keyWrite is what a write does to one key.
type keyWrite struct {
	key    string
	story  *story
	before engine.Held
	known  ghost.Set    // what the node knew before
	made   *ghost.Event // nil while nothing is written, and when nothing had to be
}

// changes reports whether a blind write has anything to do, as the oracle sees it.
func (p *keyWrite) changes(w write) bool {
	shown := p.story.Shown(p.known)
	if w.isDelete {
		return !ghost.IsAbsent(shown)
	}
	return len(shown) != 1 || shown[0].Deleted || shown[0].Value != w.value
}

// withoutLost leaves out what does not count as far as the node knows: only a member that was forgotten had it, and makes it again when it comes back, whatever
// its readers have written over it elsewhere.
func (p *keyWrite) withoutLost(seen ghost.Set) ghost.Set {
	for _, i := range seen.Events() {
		if p.before.Lost(p.story.Events[i].Dot) {
			seen = seen.Without(ghost.Set{}.With(i))
		}
	}
	return seen
}

// unnamed returns the writes that a context which is read here does not cover, since they are lost or over. A node that has not heard so still shows them after a
// write with it.
func (n *node) unnamed(s *story) (lost, over ghost.Set) {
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

func (w *pendingWrite) hasMade() bool {
	return slices.ContainsFunc(w.parts, func(p *keyWrite) bool { return p.made != nil })
}

// ask notes what a node holds before a write.
func (n *node) ask(w write) *pendingWrite {
	a := &pendingWrite{write: w, there: true, level: n.levelOf(w), knowsTags: w.token != nil && n.driver.Release() > engine.FirstRelease}
	for _, key := range w.keys {
		before, err := n.driver.Held(w.table, key)
		a.there = a.there && err == nil
		s := n.story(w.table, before.Epoch, key)
		a.parts = append(a.parts, &keyWrite{key: key, story: s, before: before, known: n.known[s.ID]})
	}
	return a
}

// write writes, tells the oracle, and returns what the client is told before any acknowledgement.
func (n *node) write(w write) error {
	isOrdered := n.table(w.table).Options.Order == kv.HomeOrder
	w.ifUnchanged = w.ifUnchanged || isOrdered
	a := n.ask(w)
	if n.goesHome(w, isOrdered) {
		n.writeAtHome(a)
		return nil
	}
	waits, err := n.begin(w.String(), w.call, func(nodes int, err error) { n.onAck(a, nodes, err) })
	n.recordOutcome(a, err)
	if err == nil && !waits && a.level == engine.AckAll && !w.isClear && !n.table(w.table).Options.Local {
		n.onAck(a, 1, nil) // it claims to be alone
	}
	return err
}

// recordOutcome tells the oracle that the node has applied a write, or why not.
func (n *node) recordOutcome(a *pendingWrite, err error) {
	if err != nil {
		n.checkRefusal(a, err)
		return
	}
	n.wrote(a)
	a.awaited = n.driver.Awaited()
	n.fresh = append(n.fresh, a)
	n.observe()
}

// wrote tells the oracle of a write that a node has taken. The mutations of one partition are numbered in the order of the keys.
func (n *node) wrote(a *pendingWrite) {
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
		n.checkTaken(a, p)
		changes := p.changes(a.write)
		switch {
		case a.token != nil:
			changes = held.Made(n.actor) > last[at]
		case n.wasRevived(p): // it has that to replace
			changes = true
		case a.isDelete && !changes && n.lacksLog(a.table, held.Epoch): // it does not know whether the others have heard that the key is gone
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

// lacksLog reports whether the node's replicas of a table may have begun without a log: read from disk, or moved to this epoch.
func (n *node) lacksLog(table string, epoch uint64) bool {
	return n.disk != nil || n.movedTo[table] == epoch
}

// wasRevived reports whether the node showed a value before a write that has been replaced elsewhere: see withoutRevived.
func (n *node) wasRevived(p *keyWrite) bool {
	held := p.before.Versions
	return !replica.IsAbsent(held) && len(n.withoutRevived(p.story, held)) < len(held)
}

// recordWrite tells the oracle of one mutation.
func (n *node) recordWrite(w write, p *keyWrite, counter uint64) {
	n.w.counts[CountWrite]++
	e := ghost.Event{Dot: clock.Dot{Actor: n.actor, Counter: counter}, Past: p.known, Had: p.known, Deleted: w.isDelete, Value: w.value}
	if w.token != nil && !w.byTag {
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

// checkTaken checks that a write with a token was right to be taken.
func (n *node) checkTaken(a *pendingWrite, p *keyWrite) {
	switch {
	case a.token == nil:
	case a.token.story != p.story:
		n.w.fail("%s took write %v, whose context is of %v", n.name, a, a.token.story.ID)
	case a.ifUnchanged && p.isRefused(a) && (!n.wasRevived(p) || !p.heldWhatWasRead(a)):
		n.w.fail("%s took conditional write %v of a client that has not seen %s", n.name, a, ghost.Dots(p.story.Shown(p.known)))
	}
}

// heldWhatWasRead reports whether the node held exactly the versions that a token's reader was shown.
func (p *keyWrite) heldWhatWasRead(a *pendingWrite) bool {
	read := p.story.Shown(a.token.seen)
	return len(read) == len(p.before.Versions) && !slices.ContainsFunc(read, func(e *ghost.Event) bool { return !isHeld(e, p.before) })
}

// isRefused reports whether the condition of a write does not hold: the versions are not those that were read. A token that does not name them tells only
// whether there are others, and nodes that know tags bring nothing back for it.
func (p *keyWrite) isRefused(a *pendingWrite) bool {
	isGone := ghost.IsAbsent(p.story.Shown(p.known)) && !ghost.IsAbsent(p.story.Shown(a.token.seen))
	if a.token.isNamed() {
		return !p.story.ShowsSame(p.known, a.token.seen)
	}
	return p.story.ShowsUnseen(p.known, a.token.seen) || a.knowsTags && isGone
}

// mayRefuse reports whether a conditional write may be refused. A token that does not name the versions is of no use on an absent key, and one that names what is
// over nowhere else.
func (p *keyWrite) mayRefuse(a *pendingWrite) bool {
	return p.isRefused(a) || a.token.isRevived || !a.token.isNamed() && a.knowsTags && ghost.IsAbsent(p.story.Shown(p.known))
}

// checkRefusal checks that a write was refused for a reason, and changed nothing.
func (n *node) checkRefusal(a *pendingWrite, err error) {
	p := a.parts[0]
	isForeign := a.token != nil && a.token.story != p.story
	reasons := []struct {
		err   error
		valid bool
	}{
		{engine.ErrNotReady, true},
		{engine.ErrClosed, n.stopping || n.w.profile.exit}, // a node that is to exit looks for a mirror first
		{engine.ErrNoTable, !a.there},
		{engine.ErrDiskFull, n.mayLackRoom(a)},
		{engine.ErrNoQuorum, a.there && (!isLocal(a.table) || !n.hasReliableDisk())},
		{engine.ErrBadContext, isForeign || !n.w.profile.oneSecret && a.token != nil || n.isLeftBehind(a)},
		{engine.ErrConflict, a.ifUnchanged && a.token != nil && !isForeign && p.mayRefuse(a)},
	}
	if errors.Is(err, replica.ErrBehind) {
		n.isBehind(a, p)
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

// mayLackRoom reports whether a write needs room that some disk may not have, as far as the node can
// know. Where no message is lost or held up, it must learn within seconds that there is room again.
func (n *node) mayLackRoom(a *pendingWrite) bool {
	w, v := n.w, n.w.profile
	mayBeUninformed := v.loss > 0 || v.slows > 0 || v.hidesMembers()
	return a.there && !a.isDelete && !w.lowUntil.IsZero() && (mayBeUninformed || w.now.Sub(w.lowUntil) < 3*time.Second)
}

// isLeftBehind reports whether a token comes from a node that did not count this one among the members, and went on to a release that it does not understand.
func (n *node) isLeftBehind(a *pendingWrite) bool {
	return n.release == engine.FirstRelease && a.token != nil && a.token.isNamed() && !slices.Contains(a.token.members, n.name)
}

// isBehind lets the client of a conditional write try again: the node has said that it lacks what was read, and asks the others for it. Of many versions,
// and of incarnations that are over, it cannot tell.
func (n *node) isBehind(a *pendingWrite, p *keyWrite) {
	n.w.counts[CountBehind]++
	read := p.story.Shown(a.token.seen)
	lacks := !n.known[p.story.ID].Covers(a.token.seen)
	canTell := len(read) <= 8 && !a.token.isRevived && !slices.ContainsFunc(read, func(e *ghost.Event) bool { return e.Over || p.before.Over(e.Dot) })
	switch {
	case !lacks && canTell && !n.mayLag():
		n.w.fail("%s says that it lacks what %v has read, and has all of it", n.name, a)
	case a.isAtHome: // it has asked, or does so now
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
			_ = n.write(again) // what the outcome must be, write checks
		}
	})
}

// onAck takes what a client is told in the end.
func (n *node) onAck(w *pendingWrite, nodes int, err error) {
	w.isOver = true
	n.w.answered(n, w.String(), nodes, err)
	switch {
	case err == nil && w.hasMade():
		n.w.counts[CountAcked]++
		n.w.counts[CountAcked+" at "+string(w.level)]++
		n.acknowledged(w, nodes)
		if n.w.isAnyDiskFull() {
			n.w.counts[CountAckedFull]++
		}
	case err == nil:
		n.w.counts[CountAckedEqual]++
	case n.mustAcknowledge(w) && !errors.Is(err, engine.ErrClosed):
		n.w.fail("%s: no trouble in the world, and %v is not acknowledged: %w", n.name, w, err)
	default:
		n.w.counts[CountNotAcked]++
	}
}

// beginWaits notes whom the step that has begun the waits still saw.
func (n *node) beginWaits() {
	for _, w := range n.fresh {
		now := n.driver.Awaited()
		w.awaited = slices.DeleteFunc(w.awaited, func(a clock.Actor) bool { return !slices.Contains(now, a) })
	}
	n.noteLeft()
	n.fresh = nil
}

// noteLeft notes which members are away of those that writes wait for.
func (n *node) noteLeft() {
	if n.disk == nil {
		return
	}
	n.unanswered = append(slices.DeleteFunc(n.unanswered, func(w *pendingWrite) bool { return w.isOver }), n.fresh...)
	now := n.driver.Awaited()
	for _, w := range n.unanswered {
		for _, a := range w.awaited {
			if !slices.Contains(now, a) && !slices.Contains(w.left, a) {
				w.left = append(w.left, a)
			}
		}
	}
}

// noteDown notes at once which member is away: it may be back before the step ends that has let writes go without it.
func (n *node) noteDown(e engine.Event) {
	if n.disk == nil || e.Kind != engine.EventMemberDown {
		return
	}
	for _, w := range append(slices.Clone(n.unanswered), n.fresh...) {
		for _, a := range w.awaited {
			if slices.ContainsFunc(e.Attrs, func(at slog.Attr) bool { return at.Equal(slog.String("incarnation", a.Short())) }) {
				w.left = append(w.left, a)
			}
		}
	}
}

// connected returns the members that the node is connected with.
func (n *node) connected() []clock.Actor {
	var out []clock.Actor
	for _, m := range n.members() {
		if m.Connected && !m.Self {
			out = append(out, m.Incarnation)
		}
	}
	return out
}

// members are those that the node lists; none while it is not ready.
func (n *node) members() []engine.Member {
	var out []engine.Member
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		out, err = e.Members(ctx)
		return err
	}, nil)
	if err != nil && !errors.Is(err, engine.ErrNotReady) {
		n.w.fail("members of %s: %w", n.name, err)
	}
	return out
}

// mustAcknowledge reports whether nothing has happened that keeps a write from being acknowledged.
func (n *node) mustAcknowledge(w *pendingWrite) bool {
	return n.w.profile.isFaultFree() && len(n.w.ledger.traps) == 0 && n.table(w.table).Epoch == w.parts[0].story.ID.epoch
}

func (n *node) levelOf(w write) engine.AckLevel {
	switch {
	case isLocal(w.table):
		return engine.AckLocal
	case w.level != "" && !w.isClear:
		return w.level
	}
	return n.table(w.table).Options.Ack
}
