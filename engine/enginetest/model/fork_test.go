package model_test

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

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
