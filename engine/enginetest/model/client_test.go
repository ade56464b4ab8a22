package model_test

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// write makes one client write on a ready node.
func (s *sim) write() {
	n := pick(s, s.nodes)
	if !n.ready {
		return
	}
	s.writeAt(n, s.context(n, pick(s, s.keys)))
}

// writeAt makes one write by a client that holds the token t.
func (s *sim) writeAt(n *node, t token) {
	if s.chance(0.05) {
		s.forkAt(n, t)
		return
	}
	isDelete := s.chance(s.rates.deletes)
	if isDelete && s.bug.deleting != nil {
		s.bug.deleting(s, n, t)
		return
	}
	w := replica.Write{
		Key: t.key, Value: []byte(pick(s, []string{"a", "b", "c", ""})), Delete: isDelete, Visible: s.chance(s.visible), Context: t.ctx,
		IfCovered: s.chance(0.15), Origin: true, Now: s.now(),
	}
	if s.steps%5 > 0 { // otherwise act as a client of level 1
		w.Read = t.tag
	}
	if t.tag != nil && s.chance(0.2) {
		w.Context, w.If = nil, []replica.Precondition{{Context: t.ctx, Standing: t.tag}}
	}
	s.apply(n, t, w)
}

// now returns the time with a random clock skew.
func (s *sim) now() clock.Timestamp { return clock.Timestamp(s.steps + s.rand.IntN(100)) }

// context picks the client's context for the key: nil, empty, from a fresh read on this or another
// node, or from an old read.
func (s *sim) context(n *node, key string) token {
	var t token
	switch x := s.rand.Float64(); {
	case x < 0.25:
		return token{key: key, known: n.known[key]}
	case x < 0.35:
		return token{key: key, ctx: clock.Context{}}
	case x < 0.6:
		t = n.read(key)
	case x < 0.85 || len(s.tokens) == 0:
		t = pick(s, s.nodes).read(key)
	default:
		t = pick(s, s.tokens)
	}
	if s.chance(0.3) {
		s.tokens = append(s.tokens, t)
	}
	return t
}

// apply makes the write and checks its outcome against the oracle.
func (s *sim) apply(n *node, t token, w replica.Write) {
	before := n.rep.Get(w.Key)
	refusal := n.rep.Check(w)
	done, err := n.rep.Write(w)
	switch {
	case !errors.Is(err, refusal):
		s.fail("Check says %v, Write says %v", refusal, err)
	case errors.Is(err, replica.ErrConflict) != (w.IfCovered && s.showsUnseen(n, t) || w.If != nil && s.showsOther(n, t)):
		s.fail("conditional write of %s at %s with unseen versions %v, other than those read %v: %v", w.Key, n.name, s.showsUnseen(n, t),
			s.showsOther(n, t), err)
	case errors.Is(err, replica.ErrConflict):
		s.checkBehind(n, t, w, errors.Is(err, replica.ErrBehind))
		return
	case err != nil:
		s.fail("write %s at %s: %w", w.Key, n.name, err)
	case done.New:
		s.wrote(n, t, w, done.Dot)
		s.checkStamp(n, w, done, before)
	default:
		s.checkNothingWritten(n, t, w)
	}
	s.check(n, w.Key, "write")
	if s.err == nil && !done.Context.Equal(n.rep.Context(w.Key)) {
		s.fail("write %s at %s returns context %v, a read %v", w.Key, n.name, done.Context, n.rep.Context(w.Key))
	}
}

// wrote records a mutation in the oracle.
func (s *sim) wrote(n *node, t token, w replica.Write, d clock.Dot) {
	s.stats["write"]++
	e := ghost.Event{Dot: d, Past: t.known, Had: n.known[w.Key], Deleted: w.Delete, Visible: w.Visible, Value: string(w.Value)}
	if w.Delete {
		e.Value = ""
	}
	n.known[w.Key] = n.known[w.Key].And(t.known).With(s.stories.Story(w.Key).Add(e).Index)
}

// reap lets a node reap tombstones, with a random view of which members are connected.
func (s *sim) reap() {
	n := pick(s, s.nodes)
	var connected []clock.Actor
	for _, m := range n.knownMembers() {
		if s.chance(0.8) {
			connected = append(connected, m)
		}
	}
	s.reapAt(n, connected)
}

func (s *sim) reapAt(n *node, connected []clock.Actor) {
	known := n.knownMembers()
	if s.bug.reapEarly {
		known = nil
	}
	for _, m := range n.rep.Reap(known, connected) {
		s.stats["reaped"]++
		story, had := s.stories.Story(m.Key), n.known[m.Key]
		ended := story.Shown(had)
		if !ghost.IsAbsent(ended) || len(ended) == 0 {
			s.fail("%s reaps %s, where versions are %s", n.name, m.Key, ghost.Dots(ended))
		}
		s.checkNothingUnseen(n, story, ended)
		for _, e := range had.Events() {
			if d := story.Events[e].Dot; !m.Context.Covers(d) && !s.lost[d] {
				s.fail("%s reaps %s with context %v, and knows of %v", n.name, m.Key, m.Context, d)
			}
		}
		e := story.Add(ghost.Event{Dot: m.Dot, Past: had, Had: had, Deleted: true})
		n.known[m.Key] = had.With(e.Index)
		s.check(n, m.Key, "reap")
	}
}

// checkNothingUnseen checks that a node that reaps tombstones has every value that its members
// wrote before seeing them, so that no such value can later appear without its conflicting
// tombstone.
func (s *sim) checkNothingUnseen(n *node, story *ghost.Story[string], ended []*ghost.Event) {
	for _, m := range s.nodes {
		for _, i := range m.known[story.ID].Events() {
			e := story.Events[i]
			isOfMember := n.members[e.Dot.Actor] && s.byID(e.Dot.Actor) != nil
			if e.Deleted || n.known[story.ID].Has(i) || !isOfMember {
				continue
			}
			for _, d := range ended {
				if !e.Had.Has(d.Index) {
					s.fail("%s reaps tombstone %v of %s, and lacks %v, whose writer did not have it", n.name, d.Dot, story.ID, e.Dot)
				}
			}
		}
	}
}

// showsUnseen reports whether the node has a version that the token has not seen.
func (s *sim) showsUnseen(n *node, t token) bool {
	return s.stories.Story(t.key).ShowsUnseen(n.known[t.key], t.known)
}

// showsOther reports whether the node's versions differ from those that the token read.
func (s *sim) showsOther(n *node, t token) bool {
	return !s.stories.Story(t.key).ShowsSame(n.known[t.key], t.known)
}

// checkBehind checks that a rejected write gets ErrBehind if the node lacks what the client read. A
// hashed tag does not allow the node to tell.
func (s *sim) checkBehind(n *node, t token, w replica.Write, isBehind bool) {
	s.stats["refused"]++
	read := s.stories.Story(t.key).Shown(t.known)
	lacks := slices.ContainsFunc(read, func(e *ghost.Event) bool { return !n.known[t.key].Has(e.Index) && !s.lost[e.Dot] })
	// The oracle treats a mutation in another client's context as known, but the node waits for it
	// until it learns that it is lost.
	waits := slices.ContainsFunc(read, func(e *ghost.Event) bool { return s.lost[e.Dot] && !n.rep.IsLost(e.Dot) })
	switch {
	case w.If == nil || ghost.IsAbsent(read) || len(read) > 8:
	case isBehind && !waits && n.known[t.key].Covers(t.known):
		s.fail("%s is behind a reader of %s, and knows all that was read", n.name, t.key)
	case lacks && !isBehind:
		s.fail("%s lacks what was read of %s, and does not say so", n.name, t.key)
	}
	if isBehind {
		s.stats["behind"]++
	}
}

// checkStamp checks that a new version's timestamp exceeds those of all previous versions.
func (s *sim) checkStamp(n *node, w replica.Write, done replica.Written, before []replica.Version) {
	if w.Delete && !w.Visible {
		return
	}
	var stamp clock.Timestamp
	for _, v := range n.rep.Get(w.Key) {
		if v.Dot == done.Dot {
			stamp = v.Stamp
		}
	}
	for _, v := range before {
		if v.Stamp >= stamp {
			s.fail("stamp %v of %v does not exceed %v of %v", stamp, done.Dot, v.Stamp, v.Dot)
		}
	}
}

// checkNothingWritten checks that a no-op write really had nothing to replicate: its client knew
// nothing that the node did not, apart from lost mutations, and the key was already in the
// requested state.
func (s *sim) checkNothingWritten(n *node, t token, w replica.Write) {
	s.stats["write without effect"]++
	story := s.stories.Story(w.Key)
	shown := story.Shown(n.known[w.Key])
	for _, e := range t.known.Events() {
		if !n.known[w.Key].Has(e) && !s.lost[story.Events[e].Dot] {
			s.fail("write of %s at %s made no mutation, though its context has event %d, which is unknown here", w.Key, n.name, e)
		}
	}
	for _, e := range shown {
		switch {
		case w.Delete && !e.Deleted && (w.Visible || t.known.Has(e.Index)):
			s.fail("delete of %s at %s made no mutation, though it must affect version %v", w.Key, n.name, e.Dot)
		case !w.Delete && (!t.known.Has(e.Index) || len(shown) != 1 || e.Deleted || e.Value != string(w.Value)):
			s.fail("put of %s at %s made no mutation, though versions are %s", w.Key, n.name, ghost.Dots(shown))
		}
	}
}

// forkAt writes several siblings at once, as an import does, and checks the outcome against the
// oracle.
func (s *sim) forkAt(n *node, t token) {
	w := replica.Write{Key: t.key, Context: t.ctx, IfCovered: s.chance(0.15), Now: s.now(), Fork: &replica.Fork{Siblings: []replica.Version{s.version()}}}
	for range 1 + s.rand.IntN(2) {
		w.Fork.Siblings = append(w.Fork.Siblings, s.version())
	}
	if replica.IsAbsent(w.Fork.Siblings) {
		w.Fork.Siblings[0] = replica.Version{Value: []byte("a")}
	}
	if s.chance(0.5) {
		base := s.version()
		w.Fork.Base = &base
	}
	refusal := n.rep.Check(w)
	done, err := n.rep.Write(w)
	switch {
	case !errors.Is(err, refusal):
		s.fail("Check says %v, Write says %v", refusal, err)
	case errors.Is(err, replica.ErrConflict) != (w.IfCovered && s.showsUnseen(n, t)):
		s.fail("conditional fork of %s at %s with unseen versions %v: %v", w.Key, n.name, s.showsUnseen(n, t), err)
	case errors.Is(err, replica.ErrConflict):
		return
	case err != nil:
		s.fail("fork %s at %s: %w", w.Key, n.name, err)
	case done.New:
		s.forked(n, t, w, done.Dot)
	default:
		s.stats["fork without effect"]++
	}
	s.check(n, w.Key, "fork")
	if got := replica.Canonical(n.rep.Get(w.Key)); s.err == nil && !endsWith(got, w.Fork.Siblings) {
		s.fail("fork %s at %s: %d versions are not those that were written", w.Key, n.name, len(got))
	}
}

// version returns a random value or, if deletes are visible, sometimes a tombstone.
func (s *sim) version() replica.Version {
	if s.chance(s.visible * 0.3) {
		return replica.Version{Deleted: true}
	}
	return replica.Version{Value: []byte(pick(s, []string{"a", "b", "c", ""}))}
}

// forked records a fork in the oracle: its base, if any, and its concurrent siblings. last is the
// last dot that it used.
func (s *sim) forked(n *node, t token, w replica.Write, last clock.Dot) {
	s.stats["fork"]++
	made := w.Fork.Siblings
	if w.Fork.Base != nil {
		made = append([]replica.Version{*w.Fork.Base}, made...)
	}
	story, past := s.stories.Story(w.Key), t.known
	for i, v := range made {
		e := story.Add(ghost.Event{
			Dot:  clock.Dot{Actor: last.Actor, Counter: last.Counter - uint64(len(made)-1-i)},
			Past: past, Had: n.known[w.Key], Deleted: v.Deleted, Visible: v.Deleted, Value: string(v.Value),
		})
		n.known[w.Key] = n.known[w.Key].And(t.known).With(e.Index)
		if i == 0 && w.Fork.Base != nil {
			past = past.With(e.Index)
		}
	}
}

// endsWith reports whether versions ends with newest.
func endsWith(versions, newest []replica.Version) bool {
	return len(versions) >= len(newest) && slices.EqualFunc(versions[len(versions)-len(newest):], newest, replica.Version.Equals)
}
