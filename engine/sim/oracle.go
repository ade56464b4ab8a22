package sim

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/engine/sim/handlers"
)

// tables and keys return everything that clients use. The first three keys share a partition.
func tables() []string { return []string{"carts", "lists", local} }

func keys() []string { return []string{"poison", "k3", "k5", "other"} }

// marks holds the state of a node's partitions at the last observation, by table and key.
type marks [3][4]engine.Mark

// observe checks every key that may have changed against the oracle.
func (n *node) observe() {
	for i, table := range tables() {
		for j, key := range keys() {
			m := n.driver.Mark(table, key)
			if m == n.marks[i][j] {
				continue
			}
			n.marks[i][j] = m
			if m.Epoch > 0 {
				n.check(tableKey{table, key})
			}
		}
	}
}

// check updates the set of a key's writes that the node knows, and checks that it holds exactly the
// versions that follow from them.
func (n *node) check(at tableKey) {
	held, err := n.driver.Held(at.table, at.key)
	if err != nil {
		n.w.fail("%s holds %v: %w", n.name, at, err)
		return
	}
	if held.Epoch < n.epochs[at.table] {
		n.w.fail("%s went back from epoch %d to %d of %s", n.name, n.epochs[at.table], held.Epoch, at.table)
	}
	n.epochs[at.table] = held.Epoch
	s := n.story(at.table, held.Epoch, at.key)
	n.learn(s, held)
	n.countRemoved(at, held)
	if err := s.Check(n.known[s.ID], n.withoutRevived(s, held.Versions)); err != nil {
		n.abandonIfExcused(s, held)
		n.noteStory(s)
		n.w.fail("%s shows %w", n.name, err)
	}
	if !n.mayLag() {
		n.checkBase(s, held.Versions)
	}
}

// noteStory writes the oracle's view of a key to the trace.
func (n *node) noteStory(s *story) {
	for i, e := range s.Events {
		n.w.note("write %d is %v: delete %v, replaces %v, lost %v, nameless %v, over %v, known at %s %v",
			i, e.Dot, e.Deleted, e.Past.Events(), e.Lost, e.Nameless, e.Over, n.name, n.known[s.ID].Has(i))
	}
}

// bringsBack reports whether the only discrepancy is a write that is over, on a node that kept
// serving in isolation until the retirement record was deleted. Such a write counts as new. It
// takes more retirements than are remembered, which is a small number in some histories.
func (n *node) bringsBack(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool {
		return !held.Over(v.Dot) && slices.ContainsFunc(s.Events, func(e *ghost.Event) bool { return e.Dot == v.Dot && e.Over })
	})
	return n.driver.HasOutlasted() && s.Check(n.known[s.ID], others) == nil
}

// inherits reports whether the only discrepancy is a write that is over and that the node got from
// a lagging one, with no node left that knows better.
func (n *node) inherits(s *story, held engine.Held) bool {
	others := held.Versions
	for _, other := range n.w.running() {
		if other == n {
			continue
		}
		theirs, err := other.driver.Held(s.ID.table, s.ID.key)
		if err != nil || !other.mayLag() {
			return false
		}
		others = slices.DeleteFunc(slices.Clone(others), func(v replica.Version) bool {
			return slices.ContainsFunc(s.Events, func(e *ghost.Event) bool { return e.Dot == v.Dot && e.Over && isHeld(e, theirs) })
		})
	}
	return s.Check(n.known[s.ID], others) == nil
}

// showsUnfollowed reports whether the only discrepancy is a write that another node reissued in the
// same step in which it lost the table, so that the oracle could not inspect it.
func (n *node) showsUnfollowed(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool { return slices.Contains(n.w.unfollowed[s.ID], v.Dot) })
	return len(others) < len(held.Versions) && s.Check(n.known[s.ID], others) == nil
}

// learn adds the writes that the node now knows. A node must never forget a write, nor know one
// without its predecessors.
func (n *node) learn(s *story, held engine.Held) {
	known := n.known[s.ID]
	for i, e := range s.Events {
		e.End(held.Lost(e.Dot), held.Over(e.Dot))
		// The retirement record may have been deleted. A node that joins later gets the write's
		// successors and never hears of the write itself.
		isTaken := known.Has(i) || n.disk != nil && !n.isForgotten && !n.mayLag()
		switch has := held.Has(e.Dot) || e.Over && isTaken; {
		case known.Has(i) && !has && e.Lost:
			known = known.Without(ghost.Set{}.With(i))
			n.purged = append(n.purged, purged{s, e})
			e.Nameless = e.Nameless || held.Vague
		case known.Has(i) && !has:
			n.w.fail("%s forgot of %v write %v", n.name, s.ID, e.Dot)
		case has && !known.Has(i) && !hadNoEffect(s, e, held):
			known = known.With(i)
		}
	}
	if !n.mayLag() {
		n.w.noteNameless(s)
		known = s.WithNameless(known, held.Versions)
	}
	known = n.withoutUnreceived(s, n.purge(s, known, held), held)
	n.known[s.ID] = known
	n.checkPredecessors(s, known)
}

// withoutUnreceived removes the lost writes that the node would have to show but never received. A
// context read on a node that has finalized their actor covers the gaps that they left.
func (n *node) withoutUnreceived(s *story, known ghost.Set, held engine.Held) ghost.Set {
	for _, e := range s.Shown(known) {
		if e.Lost && !n.known[s.ID].Has(e.Index) && !isHeld(e, held) && held.Made(e.Dot.Actor) < e.Dot.Counter {
			known = known.Without(ghost.Set{}.With(e.Index))
		}
	}
	return known
}

// noteNameless marks the lost deletes that some node has applied but no longer has in its dot log.
// That node's objects show their effect without their dots, even before it learns that they are
// lost.
func (w *world) noteNameless(s *story) {
	for i, e := range s.Events {
		if e.Lost && e.Deleted && !e.Nameless {
			e.Nameless = slices.ContainsFunc(w.up(), func(n *node) bool { return n.known[s.ID].Has(i) && !n.driver.Logs(s.ID.table, s.ID.key, e.Dot) })
		}
	}
}

// hadNoEffect reports whether a write is lost and a version that it replaced is still current.
// Either it reached no node before its actor was finalized or, in a local table, whose clock
// retires no actors, it did not reach the disk before a crash.
func hadNoEffect(s *story, e *ghost.Event, held engine.Held) bool {
	isLost := e.Lost && !held.Has(e.Dot) || isLocal(s.ID.table) && e.Over && held.Made(e.Dot.Actor) < e.Dot.Counter
	return isLost && slices.ContainsFunc(e.Past.Events(), func(i int) bool { return isHeld(s.Events[i], held) })
}

func isHeld(e *ghost.Event, held engine.Held) bool {
	return slices.ContainsFunc(held.Versions, func(v replica.Version) bool { return v.Dot == e.Dot })
}

// checkPredecessors checks that the node knows everything that its known writes replaced.
func (n *node) checkPredecessors(s *story, known ghost.Set) {
	enough := known.And(s.Settled())
	for i, e := range s.Events {
		if known.Has(i) && !e.Over && !enough.Covers(e.Past) {
			n.noteStory(s)
			n.w.fail("%s knows of %v write %v, and not of %v that it replaced", n.name, s.ID, e.Dot, e.Past.Without(enough).Events())
		}
	}
}

// purge removes from known the writes that the node need not show although it knows no successor.
// These are the writes that are over: every member had a successor when they agreed, but a later
// node may never hear of it. A lagging node may also have dropped the predecessors of lost writes
// and of writes that it has purged; it must know their successors once it is repaired (see
// checkPurged).
func (n *node) purge(s *story, known ghost.Set, held engine.Held) ghost.Set {
	var past ghost.Set // writes that need not reappear
	if n.mayLag() {
		past = n.replacedByPurged(s)
	}
	for {
		shown := s.Shown(known)
		at := slices.IndexFunc(shown, func(e *ghost.Event) bool {
			return !isHeld(e, held) && (e.Over || past.Has(e.Index))
		})
		if at < 0 {
			return known
		}
		e := shown[at]
		known, past = known.Without(ghost.Set{}.With(e.Index)), past.And(e.Past)
		if n.mayLag() {
			n.purged = append(n.purged, purged{s, e})
		}
	}
}

// replacedByPurged returns the predecessors of the writes that are over, lost, or purged on this
// node.
func (n *node) replacedByPurged(s *story) ghost.Set {
	return s.ReplacedBy(func(e *ghost.Event) bool { return e.Over || e.Lost || slices.Contains(n.purged, purged{s, e}) })
}

// purged is a write that a node dropped before it learned what replaced it.
type purged struct {
	story *story
	event *ghost.Event
}

// mayLag reports whether the node may have missed a retirement, which is possible until it has been
// repaired. A node that restarts with its data and finds no peers serves what it has.
func (n *node) mayLag() bool { return !n.isReady || n.isAlone || n.driver.Lags() }

// withoutRevived filters out the versions that the node may show although others have replaced
// them. After an actor is retired, contexts no longer mention it, so a lagging node keeps its
// versions as siblings of their successors until it learns of the retirement. The same happens on a
// forgotten node with writes that the others have declared lost.
func (n *node) withoutRevived(s *story, versions []replica.Version) []replica.Version {
	if !n.isForgotten && !n.mayLag() {
		return versions
	}
	shown := s.Shown(n.known[s.ID])
	isRevived := func(v replica.Version) bool {
		is := func(e *ghost.Event) bool { return e.Dot == v.Dot }
		return !slices.ContainsFunc(shown, is) && slices.ContainsFunc(s.Events, func(e *ghost.Event) bool {
			return is(e) && (e.Lost && n.isForgotten || e.Over && n.mayLag())
		})
	}
	return slices.DeleteFunc(slices.Clone(versions), isRevived)
}

// showsRevived reports whether the node shows a version that withoutRevived filters out.
func (n *node) showsRevived(table string, s *story) bool {
	held, err := n.driver.Held(table, s.ID.key)
	return err == nil && len(n.withoutRevived(s, held.Versions)) < len(held.Versions)
}

// checkPurged checks that a newly repaired node knows the successors of the writes that it purged,
// if its donor knew them when this node started.
func (n *node) checkPurged(donor map[storyID]ghost.Set) {
	for _, p := range n.purged {
		n.w.counts[CountPurged]++
		id := p.story.ID
		if epoch, _ := n.driver.TableEpoch(id.table); epoch == id.epoch && p.isReplaced(n.learnable(p.story, donor[id])) && !p.isReplaced(n.known[id]) {
			n.w.fail("%s is ready, has dropped of %v write %v, and does not know what replaced it", n.name, id, p.event.Dot)
		}
	}
	n.purged = nil
}

// learnable removes the writes that a lagging node cannot learn: those that are over, which no
// clock mentions, and their predecessors. None of them is current, and their successors remain in
// the set.
func (n *node) learnable(s *story, writes ghost.Set) ghost.Set {
	for _, i := range writes.Events() {
		if e := s.Events[i]; e.Over && n.mayLag() {
			writes = writes.Without(e.Past.With(i))
		}
	}
	return writes
}

// isReplaced reports whether one of the known writes has replaced the purged one.
func (p purged) isReplaced(known ghost.Set) bool {
	return slices.ContainsFunc(p.story.Events, func(f *ghost.Event) bool { return f.Past.Has(p.event.Index) && known.Has(f.Index) })
}

// knows reports whether the node knows the events, apart from those that are lost or over.
func (n *node) knows(id storyID, events ghost.Set) bool {
	return n.known[id].And(n.w.stories.Story(id).Settled()).Covers(events)
}

// recordReissued records the node's reissued mutations in the oracle, as new writes that supersede
// what the node had seen replaced.
func (n *node) recordReissued(made []engine.Reissued) {
	for _, m := range made {
		held, err := n.driver.Held(m.Table, m.Key)
		if m.Table == "" || err != nil || held.Epoch != m.Epoch {
			id := storyID{table: m.Table, epoch: m.Epoch, key: m.Key}
			n.w.unfollowed[id] = append(n.w.unfollowed[id], m.Dots...)
			continue
		}
		n.w.counts[CountReissued] += len(m.Dots)
		s := n.story(m.Table, m.Epoch, m.Key)
		past := n.replaced(s, held)
		if len(n.toReplay) > 0 {
			past = nil // replayed writes have seen nothing
		}
		for _, i := range past.Events() { // their predecessors need not be known any more, but stay replaced
			past = past.And(s.Settled().Without(s.Settled().Without(s.Events[i].Past)))
		}
		for _, dot := range m.Dots {
			s.Add(reissuedEvent(dot, past, n.known[s.ID], held))
		}
	}
}

// reissuedEvent returns the event for a reissued dot: the version stored under it, or else a
// delete.
func reissuedEvent(dot clock.Dot, past, had ghost.Set, held engine.Held) ghost.Event {
	e := ghost.Event{Dot: dot, Past: past, Had: had, Deleted: true}
	if at := slices.IndexFunc(held.Versions, func(v replica.Version) bool { return v.Dot == dot }); at >= 0 {
		e.Deleted, e.Value = held.Versions[at].Deleted, string(held.Versions[at].Value)
		e.Visible = e.Deleted
	}
	return e
}

// replaced returns the writes that the node knows and that are superseded there, or lost.
func (n *node) replaced(s *story, held engine.Held) ghost.Set {
	known := n.known[s.ID]
	out := known
	for _, e := range s.Shown(known) {
		if e.Lost = e.Lost || held.Lost(e.Dot); !e.Lost || isHeld(e, held) { // its actor has not been processed yet
			out = out.Without(ghost.Set{}.With(e.Index))
		}
	}
	here := known.And(s.Settled()) // a write that no node remembers is not replaced by anything
	for _, p := range n.purged {
		if p.story == s {
			out = out.With(p.event.Index).And(p.event.Past.Without(p.event.Past.Without(here)))
		}
	}
	return out
}

// acknowledged checks that an acknowledged write is on as many nodes as claimed, and records which
// they are.
func (n *node) acknowledged(w *pendingWrite, nodes int) {
	for _, p := range w.parts {
		if p.made != nil {
			n.w.holders[p.made] = n.holdersOf(w, p, nodes)
		}
	}
}

// neverListed counts the awaited members that disappeared from the member list while this node was
// writing to its disk.
func (n *node) neverListed(w *pendingWrite, members []engine.Member) (gone int) {
	for _, a := range w.awaited {
		isListed := slices.ContainsFunc(members, func(m engine.Member) bool { return m.Incarnation == a })
		if n.disk != nil && !isListed {
			gone++
		}
	}
	return gone
}

func (n *node) holdersOf(w *pendingWrite, p *keyWrite, nodes int) []holder {
	holders := []holder{{n.name, n.memory, n.hasReliableDisk()}}
	if isLocal(w.table) {
		return holders
	}
	awaited, members := n.driver.Awaited(), n.members()
	gone := n.neverListed(w, members)
	for _, m := range members {
		if m.Self || !m.Connected || !slices.Contains(awaited, m.Incarnation) {
			if n.disk != nil && !m.Self {
				gone++ // it may have gone down while this node was writing to its disk
			}
			continue // a standalone node exchanges no data with others
		}
		peer := n.w.node(m.Name)
		switch {
		// A standalone node's drops say nothing about the cluster's table.
		case !peer.isUp() || peer.actor != m.Incarnation, peer.isAlone:
			gone++
		case peer.has(p.story.ID, p.made):
			holders = append(holders, holder{peer.name, peer.memory, false})
		case w.level == engine.AckAll && peer.hasReliableDisk() && slices.Contains(w.awaited, peer.actor) && !slices.Contains(w.wentDown, peer.actor):
			n.w.fail("%s acknowledged %v of %v at level all, but %s lacks it", n.name, p.made.Dot, p.story.ID, peer.name)
		}
	}
	if have := len(holders) + gone; have < nodes || have < n.needed(w.level) {
		n.w.fail("%s acknowledged %v of %v at level %s by %d nodes; it is at %v", n.name, p.made.Dot, p.story.ID, w.level, nodes, holders)
	}
	return holders
}

// needed returns a lower bound on the number of nodes that must have a write when it is
// acknowledged.
func (n *node) needed(level engine.AckLevel) int {
	isQuiet := n.w.profile.isFaultFree() && n.w.now.Sub(n.w.booted) > settleTime
	switch {
	case level == engine.AckOne:
		return 2
	case level == engine.AckQuorum && isQuiet:
		return len(n.members())/2 + 1
	}
	return 1
}

// has reports whether the node knows the write, or knows that its table has been dropped.
func (n *node) has(id storyID, e *ghost.Event) bool {
	epoch, live := n.driver.TableEpoch(id.table)
	if epoch > id.epoch {
		return true
	}
	if epoch < id.epoch || !live {
		return false
	}
	held, err := n.driver.Held(id.table, id.key)
	return err == nil && held.Has(e.Dot)
}

// recorder is a handlers.Resolver that records the handler runs on a node.
type recorder struct {
	handlers.Resolver
	n *node
}

var _ engine.Resolver = recorder{}

// Load implements engine.Resolver.
func (r recorder) Load(ctx context.Context, module []byte, l engine.Limits) (engine.LoadedHandler, error) {
	handler, err := r.Resolver.Load(ctx, module, l)
	return recordedHandler{handler: handler, n: r.n}, err
}

type recordedHandler struct {
	handler engine.LoadedHandler
	n       *node
}

// Judge implements engine.LoadedHandler.
func (h recordedHandler) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	v, err := h.handler.Judge(ctx, key, versions, base)
	return h.record(key, v), err //nolint:wrapcheck // the recorder adds nothing
}

// JudgeNew implements engine.NewKeyHandler.
func (h recordedHandler) JudgeNew(ctx context.Context, key string, versions []replica.Version) (engine.Verdict, error) {
	newKeyHandler, ok := h.handler.(engine.NewKeyHandler)
	if !ok {
		return h.Judge(ctx, key, versions, nil)
	}
	v, err := newKeyHandler.JudgeNew(ctx, key, versions)
	return h.record(key, v), err //nolint:wrapcheck // the recorder adds nothing
}

func (h recordedHandler) record(key string, v engine.Verdict) engine.Verdict {
	h.n.ran = append(h.n.ran, key)
	if h.n.w.bug.biased {
		v.Value = append(v.Value, h.n.name...)
	}
	h.n.w.trace.add([]byte(h.n.name + " ran on " + key + ": " + string(v.Kind) + v.Reason))
	h.n.w.trace.add(v.Value)
	return v
}

// Close implements engine.LoadedHandler.
func (h recordedHandler) Close() error { return h.handler.Close() } //nolint:wrapcheck // the recorder adds nothing
