package sim

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/engine/sim/handlers"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/kv"
)

// tables and keys return everything that clients use. The first three keys share a partition.
func tables() []string { return []string{"carts", "lists", local} }

func keys() []string { return []string{"poison", "k3", "k5", "other"} }

// fingerprints holds the fingerprint of each key's partition when the node was last observed. It is
// indexed like tables() and keys().
type fingerprints [3][4]engine.Mark

// observe checks every key that may have changed against the oracle.
func (n *node) observe() {
	for i, table := range tables() {
		for j, key := range keys() {
			m := n.driver.Mark(table, key)
			if m == n.fingerprints[i][j] {
				continue
			}
			n.fingerprints[i][j] = m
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

// bringsBack reports whether the node's versions are correct except for writes that are over, and
// the node was isolated for so long that the cluster has deleted the record of their actor's
// retirement. Nothing then tells those writes from new ones. Some histories keep so few retirement
// records that this can happen.
func (n *node) bringsBack(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool {
		return !held.Over(v.Dot) && slices.ContainsFunc(s.Events, func(e *ghost.Event) bool { return e.Dot == v.Dot && e.Over })
	})
	return n.driver.HasOutlasted() && s.Check(n.known[s.ID], others) == nil
}

// inherits reports whether the node's versions are correct except for writes that are over, which
// it may have copied from a lagging node. It requires all other running nodes to lag, since any
// that does not could have corrected it.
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

// showsUnfollowed reports whether the node's versions are correct except for writes that the oracle
// could not record; see world.unfollowed.
func (n *node) showsUnfollowed(s *story, held engine.Held) bool {
	others := slices.DeleteFunc(slices.Clone(held.Versions), func(v replica.Version) bool { return slices.Contains(n.w.unfollowed[s.ID], v.Dot) })
	return len(others) < len(held.Versions) && s.Check(n.known[s.ID], others) == nil
}

// learn updates the set of a key's writes that the node knows, from its clock and versions. It
// checks that the node forgets no write other than a lost one, and that with each write it also
// knows those that the write replaced.
func (n *node) learn(s *story, held engine.Held) {
	known := n.known[s.ID]
	for i, e := range s.Events {
		e.End(held.Lost(e.Dot), held.Over(e.Dot))
		// Once the retirement record has been deleted, held.Has is false for a write that is over.
		// The write still counts as known if the node knew it before, or has a disk and is up to
		// date.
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

// withoutUnreceived removes from known the lost writes that the node only appears to know. A node
// that has finalized an actor issues contexts that cover the dots of its lost writes too. Another
// node that gets such a context seems to know those writes, but has never received them and cannot
// show them.
func (n *node) withoutUnreceived(s *story, known ghost.Set, held engine.Held) ghost.Set {
	for _, e := range s.Shown(known) {
		if e.Lost && !n.known[s.ID].Has(e.Index) && !isHeld(e, held) && held.Made(e.Dot.Actor) < e.Dot.Counter {
			known = known.Without(ghost.Set{}.With(e.Index))
		}
	}
	return known
}

// noteNameless sets Nameless on each lost delete that some node has applied and has since removed
// from its dot log. That node can no longer reissue the delete, but it still spreads its effect
// through repair, even before it learns that the delete is lost.
func (w *world) noteNameless(s *story) {
	for i, e := range s.Events {
		if e.Lost && e.Deleted && !e.Nameless {
			e.Nameless = slices.ContainsFunc(w.up(), func(n *node) bool { return n.known[s.ID].Has(i) && !n.driver.Logs(s.ID.table, s.ID.key, e.Dot) })
		}
	}
}

// hadNoEffect reports whether a write has vanished, and the node still holds a version that it
// would have replaced. A write vanishes if it reached no other node before its actor was finalized.
// In a local table, it vanishes if the node crashed before saving it.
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

// purge removes from known the writes that the node may have dropped without knowing what replaced
// them. There are two kinds:
//
//   - A write that is over. All members had replaced it when they retired its actor, but a node
//     that joins later may never hear of the replacement.
//   - On a lagging node, a write that was replaced by one that is itself over, lost or purged. Once
//     the node is repaired, it must know a replacement (see checkPurged).
func (n *node) purge(s *story, known ghost.Set, held engine.Held) ghost.Set {
	var past ghost.Set // writes that a lagging node may have dropped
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

// replacedByPurged returns the writes that were replaced by a write that is over, lost, or purged
// on this node.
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

// withoutRevived returns versions without the revived ones, which the oracle tolerates. After an
// actor is retired, contexts no longer mention it. On a lagging node, new writes therefore fail to
// replace that actor's versions, which remain as siblings until the node learns of the retirement.
// The same happens to lost writes on a forgotten node.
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

// checkPurged runs when the node has been repaired. For each write that the node purged, it must
// now know a write that replaced it, provided that the donor (the member that repaired it) knew one
// when this node started.
func (n *node) checkPurged(donor map[storyID]ghost.Set) {
	for _, p := range n.purged {
		n.w.counts[CountPurged]++
		id := p.story.ID
		epoch, _ := n.driver.TableEpoch(id.table)
		mustKnow := epoch == id.epoch && p.isReplaced(n.withoutPurgedDeletes(p.story, n.learnable(p.story, donor[id])))
		if mustKnow && !p.isReplaced(withReplacedNameless(p.story, n.known[id])) {
			n.noteStory(p.story)
			n.w.fail("%s is ready, has dropped of %v write %v, and does not know what replaced it", n.name, id, p.event.Dot)
		}
	}
	n.purged = nil
}

// withoutPurgedDeletes removes the lost writes that the node has had, has deleted, and has dropped with that delete. It has
// put a key twice and deleted it, and is then forgotten. No member may give it the second put or the delete again, and the
// key is absent as it should be. It must still know any other write that has replaced the first put.
func (n *node) withoutPurgedDeletes(s *story, writes ghost.Set) ghost.Set {
	dropped := slices.DeleteFunc(slices.Clone(n.purged), func(p purged) bool { return p.story != s || !p.event.Lost })
	for _, p := range dropped {
		deletesIt := func(later purged) bool { return later.event.Deleted && later.event.Past.Has(p.event.Index) }
		if p.event.Deleted || slices.ContainsFunc(dropped, deletesIt) {
			writes = writes.Without(ghost.Set{}.With(p.event.Index))
		}
	}
	return writes
}

// withReplacedNameless returns known and the nameless writes that those have replaced. No clock has a nameless
// write, and a node that gets only its successor shows no sign of it.
func withReplacedNameless(s *story, known ghost.Set) ghost.Set {
	for _, i := range s.ReplacedBy(func(e *ghost.Event) bool { return known.Has(e.Index) }).Events() {
		if s.Events[i].Nameless {
			known = known.With(i)
		}
	}
	return known
}

// learnable returns the part of writes that the node can learn by repair. A lagging node cannot
// learn a write that is over, because no clock mentions it, nor the writes that it replaced. That
// does no harm, since none of them is a current version.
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

// recordReissued adds the mutations that the node has reissued to the oracle. Each is a new write
// that replaces everything that was already replaced or lost on this node.
func (n *node) recordReissued(made []engine.Reissued) {
	for _, m := range made {
		if m.Table == editTable || m.Table == erasedTable || isDeviceTable(m.Table) {
			n.w.note("%s reissues %s/%s as %v", n.name, m.Table, m.Key, m.Dots)
			continue // it has its own oracle
		}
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
			past = nil // a standalone node's writes are replayed without a context
		}
		for _, i := range past.Events() { // also replace the lost or over writes that these replaced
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
		// A current version; if lost, it has yet to be reissued.
		if e.Lost = e.Lost || held.Lost(e.Dot); !e.Lost || isHeld(e, held) {
			out = out.Without(ghost.Set{}.With(e.Index))
		}
	}
	here := known.And(s.Settled()) // the earlier writes that a reissued write can replace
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
			n.checkRemote(w, p)
		}
	}
}

// neverListed counts the awaited members that are no longer in the member list. They may have
// confirmed the write and left while this node was still saving it. It returns 0 for a node without
// a disk.
func (n *node) neverListed(w *pendingWrite, members []kv.Member) (gone int) {
	for _, a := range w.awaited {
		isListed := slices.ContainsFunc(members, func(m kv.Member) bool { return m.Incarnation == a })
		if n.disk != nil && !isListed {
			gone++
		}
	}
	return gone
}

// holdersOf returns the nodes that have an acknowledged write of one key. It checks that they are
// as many as the node claimed and as the level requires. A member that may have confirmed the write
// and gone down since counts towards that number.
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
		// A peer that is now standalone counts as gone, since its tables are not the cluster's.
		case !peer.isUp() || peer.actor != m.Incarnation, peer.isAlone:
			gone++
		case peer.has(p.story.ID, p.made):
			holders = append(holders, holder{peer.name, peer.memory, false})
		case slices.Contains(w.copying, peer.actor), slices.Contains(n.driver.Copying(), peer.actor), !n.isCounted(w, m):
		case w.level == kv.AckAll && peer.hasReliableDisk() && slices.Contains(w.awaited, peer.actor) && !slices.Contains(w.wentDown, peer.actor):
			n.w.fail("%s acknowledged %v of %v at level all, but %s lacks it", n.name, p.made.Dot, p.story.ID, peer.name)
		}
	}
	if have := len(holders) + gone; have < nodes || have < n.needed(w) {
		n.w.fail("%s acknowledged %v of %v at level %s by %d nodes; it is at %v", n.name, p.made.Dot, p.story.ID, w.level, nodes, holders)
	}
	return holders
}

// needed returns a lower bound on the number of nodes that must have a write when it is
// acknowledged.
func (n *node) needed(w *pendingWrite) int {
	isQuiet := n.w.profile.isFaultFree() && n.w.now.Sub(n.w.booted) > settleTime
	switch {
	case w.level == kv.AckOne:
		return 2
	case (w.level == kv.AckQuorum || w.level == kv.AckRemote) && isQuiet:
		return len(slices.DeleteFunc(n.members(), func(m kv.Member) bool { return !n.isCounted(w, m) }))/2 + 1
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

// Check implements engine.Resolver.
func (r recorder) Check(ctx context.Context, module []byte, l kv.Limits) (engine.ModuleInfo, error) {
	if isEditModule(module) {
		return engine.ModuleInfo{ThreeWay: string(module) != siblingsEditModule}, nil
	}
	return r.Resolver.Check(ctx, module, l) //nolint:wrapcheck // the recorder adds nothing
}

// Load implements engine.Resolver.
func (r recorder) Load(ctx context.Context, module []byte, l kv.Limits) (engine.LoadedHandler, error) {
	if string(module) == newestModule {
		return recordedHandler{handler: newestHandler{}, n: r.n}, nil
	}
	if isEditModule(module) {
		return recordedHandler{handler: editHandler{n: r.n, traps: string(module) == trappingEditModule}, n: r.n}, nil
	}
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

// ListsChanges implements engine.StampHandler.
func (h recordedHandler) ListsChanges() bool {
	stampHandler, ok := h.handler.(engine.StampHandler)
	return ok && stampHandler.ListsChanges()
}

// ListChanges implements engine.StampHandler.
func (h recordedHandler) ListChanges(ctx context.Context, key string, base, value []byte) ([]fieldstamp.Change, uint64, error) {
	if !h.ListsChanges() {
		return nil, 0, nil
	}
	return h.handler.(engine.StampHandler).ListChanges(ctx, key, base, value)
}

// WithStamps implements engine.StampHandler.
func (h recordedHandler) WithStamps(stamps []fieldstamp.Stamp, edit int) engine.LoadedHandler {
	if h.ListsChanges() {
		h.handler = h.handler.(engine.StampHandler).WithStamps(stamps, edit)
	}
	return h
}

func (h recordedHandler) record(key string, v engine.Verdict) engine.Verdict {
	h.n.ran = append(h.n.ran, key)
	if v.Kind == kv.VerdictValue {
		v.Value = h.n.w.wrap(v.Value)
	}
	if h.n.w.bug.biased {
		v.Value = append(v.Value, h.n.name...)
	}
	h.n.w.trace.add([]byte(h.n.name + " ran on " + key + ": " + string(v.Kind) + v.Reason))
	h.n.w.trace.add(v.Value)
	return v
}

// Close implements engine.LoadedHandler.
func (h recordedHandler) Close() error { return h.handler.Close() } //nolint:wrapcheck // the recorder adds nothing
