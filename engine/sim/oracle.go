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

// tables and keys are all that clients use. Of the keys the first three share a partition.
func tables() []string { return []string{"carts", "lists", local} }

func keys() []string { return []string{"poison", "k3", "k5", "other"} }

// marks are what a node's partitions were like when it was observed last, by table and key.
type marks [3][4]engine.Mark

// observe holds every key that may have changed against the oracle.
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

// check learns which writes of a key the node knows by now, and checks that it shows what must be shown to whoever knows these.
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

// noteStory writes into the trace what the oracle knows of a key.
func (n *node) noteStory(s *story) {
	for i, e := range s.Events {
		n.w.note("write %d is %v: delete %v, replaces %v, lost %v, nameless %v, over %v, known at %s %v",
			i, e.Dot, e.Deleted, e.Past.Events(), e.Lost, e.Nameless, e.Over, n.name, n.known[s.ID].Has(i))
	}
}

// bringsBack says whether the node shows a write of an incarnation whose record was dropped while it served on by itself, and nothing else is wrong. That counts as
// new; it takes more ends of incarnations than are remembered, which are few in some histories.
func (n *node) bringsBack(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool {
		return !held.Over(v.Dot) && slices.ContainsFunc(s.Events, func(e *ghost.Event) bool { return e.Dot == v.Dot && e.Over })
	})
	return n.driver.HasOutlasted() && s.Check(n.known[s.ID], others) == nil
}

// inherits says whether the node shows what one that lags shows of an incarnation that is over, nobody is left who knows better, and nothing else is wrong.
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

// showsUnfollowed says whether a node holds what another has made again in the very step in which it lost that table, and nothing else is wrong. What that was,
// nobody could ask it.
func (n *node) showsUnfollowed(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool { return slices.Contains(n.w.unfollowed[s.ID], v.Dot) })
	return len(others) < len(held.Versions) && s.Check(n.known[s.ID], others) == nil
}

// learn adds the writes that the node knows of now. It never forgets one, and never knows one without its past.
func (n *node) learn(s *story, held engine.Held) {
	known := n.known[s.ID]
	for i, e := range s.Events {
		e.End(held.Lost(e.Dot), held.Over(e.Dot))
		// The record that said that it is over may have been dropped: who comes later takes what came of it, and never hears of it.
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

// withoutUnreceived takes away the lost writes that the node would have to show, and never had. A context that is read where their incarnation is closed covers
// the gaps that they have left.
func (n *node) withoutUnreceived(s *story, known ghost.Set, held engine.Held) ghost.Set {
	for _, e := range s.Shown(known) {
		if e.Lost && !n.known[s.ID].Has(e.Index) && !isHeld(e, held) && held.Made(e.Dot.Actor) < e.Dot.Counter {
			known = known.Without(ghost.Set{}.With(e.Index))
		}
	}
	return known
}

// noteNameless finds the lost deletes that a node has without knowing their key. Its objects show their effect and name no mutation for it, also
// before it has heard that they are lost.
func (w *world) noteNameless(s *story) {
	for i, e := range s.Events {
		if e.Lost && e.Deleted && !e.Nameless {
			e.Nameless = slices.ContainsFunc(w.up(), func(n *node) bool { return n.known[s.ID].Has(i) && !n.driver.Logs(s.ID.table, s.ID.key, e.Dot) })
		}
	}
}

// hadNoEffect says whether a write is lost, and what it had replaced stands: it has reached nobody before its incarnation was closed or, in a local
// table, whose clock forgets nobody, not the disc before a crash.
func hadNoEffect(s *story, e *ghost.Event, held engine.Held) bool {
	isLost := e.Lost && !held.Has(e.Dot) || isLocal(s.ID.table) && e.Over && held.Made(e.Dot.Actor) < e.Dot.Counter
	return isLost && slices.ContainsFunc(e.Past.Events(), func(i int) bool { return isHeld(s.Events[i], held) })
}

func isHeld(e *ghost.Event, held engine.Held) bool {
	return slices.ContainsFunc(held.Versions, func(v replica.Version) bool { return v.Dot == e.Dot })
}

// checkPredecessors finds writes of which the node knows, and not of all that they replaced.
func (n *node) checkPredecessors(s *story, known ghost.Set) {
	enough := known.And(s.Settled())
	for i, e := range s.Events {
		if known.Has(i) && !e.Over && !enough.Covers(e.Past) {
			n.noteStory(s)
			n.w.fail("%s knows of %v write %v, and not of %v that it replaced", n.name, s.ID, e.Dot, e.Past.Without(enough).Events())
		}
	}
}

// purge takes away what the node need not show though it knows of nothing that replaced it: what is over. Every member had something that replaced it
// when they agreed; whoever came later may never hear of that. A node that lags may besides have dropped what lost writes replaced, and what it has
// dropped itself; it must have learned what replaced these when it is repaired, see checkPurged.
func (n *node) purge(s *story, known ghost.Set, held engine.Held) ghost.Set {
	var past ghost.Set // what need not stand again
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

// replacedByPurged is what writes have replaced that the node has dropped, that are over, or that are lost.
func (n *node) replacedByPurged(s *story) ghost.Set {
	return s.ReplacedBy(func(e *ghost.Event) bool { return e.Over || e.Lost || slices.Contains(n.purged, purged{s, e}) })
}

// purged is a write that a node has dropped before it has learned what replaced it.
type purged struct {
	story *story
	event *ghost.Event
}

// mayLag reports whether the node may be behind what others agreed while it was away: until it is repaired. One that was away with its memory and
// finds nobody serves what it has.
func (n *node) mayLag() bool { return !n.isReady || n.isAlone || n.driver.Lags() }

// withoutRevived leaves out what others, for whom its incarnation is over, have replaced by writes that do not name it: a node that lags shows it
// beside them, until it learns that it is over. So does one that was forgotten with what is lost for the others: whatever they have written over that, their
// contexts name it no longer.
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

// showsRevived reports whether the node shows a version that is over elsewhere.
func (n *node) showsRevived(table string, s *story) bool {
	held, err := n.driver.Held(table, s.ID.key)
	return err == nil && len(n.withoutRevived(s, held.Versions)) < len(held.Versions)
}

// checkPurged checks that a node which is repaired now knows what replaced the writes that it has dropped, if the one that it was repaired from did when
// this one booted.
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

// learnable leaves out the writes of which a node that lags cannot have heard: no clock names those that are over, and what these have replaced it has
// dropped. None of them stands, and what has replaced them stays in.
func (n *node) learnable(s *story, writes ghost.Set) ghost.Set {
	for _, i := range writes.Events() {
		if e := s.Events[i]; e.Over && n.mayLag() {
			writes = writes.Without(e.Past.With(i))
		}
	}
	return writes
}

// isReplaced reports whether one of these writes has replaced it.
func (p purged) isReplaced(known ghost.Set) bool {
	return slices.ContainsFunc(p.story.Events, func(f *ghost.Event) bool { return f.Past.Has(p.event.Index) && known.Has(f.Index) })
}

// knows reports whether the node knows these writes, but for those that nobody has to know any more.
func (n *node) knows(id storyID, events ghost.Set) bool {
	return n.known[id].And(n.w.stories.Story(id).Settled()).Covers(events)
}

// recordReissued tells the oracle what the node has made again: new writes of what it shows, and of what it had seen replaced.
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
			past = nil // who wrote alone had seen nothing
		}
		for _, i := range past.Events() { // what these had replaced need not be known any more, and stays replaced
			past = past.And(s.Settled().Without(s.Settled().Without(s.Events[i].Past)))
		}
		for _, dot := range m.Dots {
			s.Add(reissuedEvent(dot, past, n.known[s.ID], held))
		}
	}
}

// reissuedEvent is the write that a dot stands for: the version that is held under it, or else a delete.
func reissuedEvent(dot clock.Dot, past, had ghost.Set, held engine.Held) ghost.Event {
	e := ghost.Event{Dot: dot, Past: past, Had: had, Deleted: true}
	if at := slices.IndexFunc(held.Versions, func(v replica.Version) bool { return v.Dot == dot }); at >= 0 {
		e.Deleted, e.Value = held.Versions[at].Deleted, string(held.Versions[at].Value)
		e.Visible = e.Deleted
	}
	return e
}

// replaced returns the writes that the node knows and that do not stand there, or do not count any more.
func (n *node) replaced(s *story, held engine.Held) ghost.Set {
	known := n.known[s.ID]
	out := known
	for _, e := range s.Shown(known) {
		if e.Lost = e.Lost || held.Lost(e.Dot); !e.Lost || isHeld(e, held) { // its incarnation's turn has not come
			out = out.Without(ghost.Set{}.With(e.Index))
		}
	}
	here := known.And(s.Settled()) // what nobody remembers is not replaced by anything
	for _, p := range n.purged {
		if p.story == s {
			out = out.With(p.event.Index).And(p.event.Past.Without(p.event.Past.Without(here)))
		}
	}
	return out
}

// acknowledged checks that those who are said to have a write do have it, and remembers who they are.
func (n *node) acknowledged(w *pendingWrite, nodes int) {
	for _, p := range w.parts {
		if p.made != nil {
			n.w.holders[p.made] = n.holdersOf(w, p, nodes)
		}
	}
}

// neverListed counts the members that were awaited, and have gone while this node wrote to its disc, before anybody listed them.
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
				gone++ // it may have gone while this node wrote to its disc
			}
			continue // nothing travels between a node that serves alone and others
		}
		peer := n.w.node(m.Name)
		switch {
		case !peer.isUp() || peer.actor != m.Incarnation, peer.isAlone: // what a loner has dropped says nothing of the others' table
			gone++
		case peer.has(p.story.ID, p.made):
			holders = append(holders, holder{peer.name, peer.memory, false})
		case w.level == engine.AckAll && peer.hasReliableDisk() && slices.Contains(w.awaited, peer.actor) && !slices.Contains(w.left, peer.actor):
			n.w.fail("%s acknowledged %v of %v at level all, but %s lacks it", n.name, p.made.Dot, p.story.ID, peer.name)
		}
	}
	if have := len(holders) + gone; have < nodes || have < n.needed(w.level) {
		n.w.fail("%s acknowledged %v of %v at level %s by %d nodes; it is at %v", n.name, p.made.Dot, p.story.ID, w.level, nodes, holders)
	}
	return holders
}

// needed is how many nodes must have a write when it is acknowledged, as far as that can be told from outside.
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

// has reports whether the node knows the write, or that its table has been dropped.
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

// recorder is handlers.Resolver that remembers what ran at a node.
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

// Judge implements engine.Judge.
func (j recordedHandler) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	v, err := j.handler.Judge(ctx, key, versions, base)
	return j.record(key, v), err //nolint:wrapcheck // the recorder adds nothing
}

// JudgeNew implements engine.Discerner.
func (j recordedHandler) JudgeNew(ctx context.Context, key string, versions []replica.Version) (engine.Verdict, error) {
	newKeyHandler, ok := j.handler.(engine.NewKeyHandler)
	if !ok {
		return j.Judge(ctx, key, versions, nil)
	}
	v, err := newKeyHandler.JudgeNew(ctx, key, versions)
	return j.record(key, v), err //nolint:wrapcheck // the recorder adds nothing
}

func (j recordedHandler) record(key string, v engine.Verdict) engine.Verdict {
	j.n.ran = append(j.n.ran, key)
	if j.n.w.bug.biased {
		v.Value = append(v.Value, j.n.name...)
	}
	j.n.w.trace.add([]byte(j.n.name + " ran on " + key + ": " + string(v.Kind) + v.Reason))
	j.n.w.trace.add(v.Value)
	return v
}

// Close implements engine.Judge.
func (j recordedHandler) Close() error { return j.handler.Close() } //nolint:wrapcheck // the recorder adds nothing
