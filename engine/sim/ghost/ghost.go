// Package ghost is the oracle of the simulations. It keeps ghost state, which the nodes cannot see:
// the true causal history of every key, that is, for each write, which other writes its client had
// seen. From that it derives which versions a node must hold, given the set of writes that it
// knows. It follows the definition of causality directly and shares no logic with the clocks that
// it checks.
//
// A delete is either visible, and leaves a tombstone that is a version like any other, or hidden,
// and leaves nothing. The overview of package sim explains how a write becomes "lost" or "over"
// when the cluster retires its actor.
package ghost

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Event is one write as the oracle sees it.
type Event struct {
	// Index is the event's position in its story. Story.Add sets it.
	Index int
	Dot   clock.Dot
	// Past holds the writes of the same key that the client had seen.
	Past Set
	// Lapsed holds writes that the client had also seen, but that had been declared lost. The write
	// descends from them but does not replace them.
	Lapsed Set
	// Had holds the writes that the client's node had, which may be more than the client had seen.
	Had     Set
	Deleted bool
	// Visible is set for a delete that leaves a tombstone.
	Visible bool
	Value   string
	// Lost is set if the write's actor was finalized without it. Any node that had it has reissued
	// it.
	Lost bool
	// Nameless is set for a lost write that a node has applied but cannot reissue, because the
	// node's dot log no longer says which key it belongs to.
	Nameless bool
	// Over is set if the write's actor has been retired. Every node knows a successor, so none
	// needs to know the write itself.
	Over bool
}

// Story is the causal history of one key: all its writes, in the order in which they happened. ID
// identifies the key. It is not safe for concurrent use.
type Story[K comparable] struct {
	ID     K
	Events []*Event

	byDot map[clock.Dot]*Event
}

// Histories holds the stories of all keys. It is not safe for concurrent use.
type Histories[K comparable] map[K]*Story[K]

// Story returns the story of a key, creating it if necessary.
func (h Histories[K]) Story(id K) *Story[K] {
	s, ok := h[id]
	if !ok {
		s = &Story[K]{ID: id, byDot: map[clock.Dot]*Event{}}
		h[id] = s
	}
	return s
}

// Add records a write, and returns it with its index.
func (s *Story[K]) Add(e Event) *Event {
	e.Index = len(s.Events)
	s.Events = append(s.Events, &e)
	s.byDot[e.Dot] = &e
	return &e
}

// End records that a node considers the write lost or over. A write that is declared lost when it
// is already over becomes Nameless, since the nodes have kept nothing from which to reissue it.
func (e *Event) End(isLost, isOver bool) {
	e.Nameless = e.Nameless || e.Over && isLost && !e.Lost
	e.Lost, e.Over = e.Lost || isLost, e.Over || isOver
}

// Lapse records that lost writes were not replaced after all. It applies to the writes in lost that
// a node which knows the writes in known still shows. Each is moved from Past to Lapsed in every
// event.
func (s *Story[K]) Lapse(lost, known Set) {
	for _, shown := range s.Shown(known) {
		if !lost.Has(shown.Index) {
			continue
		}
		for _, e := range s.Events {
			if e.Past.Has(shown.Index) {
				e.Past, e.Lapsed = e.Past.Without(Set{}.With(shown.Index)), e.Lapsed.With(shown.Index)
			}
		}
	}
}

// leavesVersion reports whether the event creates a version: a value or a tombstone.
func (e *Event) leavesVersion() bool { return !e.Deleted || e.Visible }

// IsAbsent reports whether there is no put among the events, so that readers see no value.
func IsAbsent(events []*Event) bool {
	return !slices.ContainsFunc(events, func(e *Event) bool { return !e.Deleted })
}

// Shown returns the versions that a node must hold if it knows exactly these writes: the puts and
// visible deletes that no other known write supersedes, in order.
func (s *Story[K]) Shown(known Set) []*Event {
	left := append(make(Set, 0, fewWords), known...)
	for i := range known.all {
		left.remove(s.Events[i].Past)
	}
	var out []*Event
	for i := range left.all {
		if e := s.Events[i]; e.leavesVersion() {
			out = append(out, e)
		}
	}
	return out
}

// Bases returns the nearest common ancestors of the siblings: the latest of the writes that all
// their clients had seen.
func (s *Story[K]) Bases(siblings []replica.Version) []*Event {
	common, _ := s.predecessors(siblings, nil)
	return s.Shown(common)
}

// CheckBase checks that base, if it is known, is a nearest common ancestor of the siblings. The
// clients of all siblings must have seen it, and there must be no later write that they had all
// seen. The second condition is waived if one of their nodes had a later hidden delete, which
// leaves no trace of what it removed.
func (s *Story[K]) CheckBase(siblings []replica.Version, base *replica.Ancestor) error {
	if base == nil || base.Dot.IsZero() && base.Lacks {
		return nil
	}
	e, ok := s.byDot[base.Dot]
	common, all := s.predecessors(siblings, e)
	switch {
	case !ok || e.Deleted != base.Deleted || !common.Has(e.Index):
		return fmt.Errorf("%v: not all of %d siblings come from %v", s.ID, len(siblings), base.Dot)
	case !base.Lacks && !base.Deleted && e.Value != string(base.Value):
		return fmt.Errorf("%v: base %v has value %.12q, written was %.12q", s.ID, base.Dot, base.Value, e.Value)
	case slices.Contains(s.Shown(common), e):
		return nil
	}
	for _, i := range all.Without(e.Past).Events() {
		if !s.Events[i].leavesVersion() {
			return nil
		}
	}
	return fmt.Errorf("%v: siblings come from %s, not from %v", s.ID, Dots(s.Shown(common)), base.Dot)
}

// CheckOrigin checks a result of replica.Origin. If that is a base, CheckBase applies. If it says
// that there never was a base, no two siblings may share an ancestor. Nothing is checked if a
// sibling was written on a node that had a hidden delete, because the client may have read the
// deleted version on another node.
func (s *Story[K]) CheckOrigin(siblings []replica.Version, base *replica.Ancestor, isSure bool) error {
	hadDelete := slices.ContainsFunc(siblings, func(v replica.Version) bool {
		e, ok := s.byDot[v.Dot]
		return ok && slices.ContainsFunc(e.Had.Events(), func(i int) bool { return !s.Events[i].leavesVersion() })
	})
	switch {
	case hadDelete:
		return nil
	case base != nil || !isSure:
		return s.CheckBase(siblings, base)
	}
	for i := range siblings {
		for j := range i {
			if common, _ := s.predecessors([]replica.Version{siblings[i], siblings[j]}, nil); len(s.Shown(common)) > 0 {
				return fmt.Errorf("%v: siblings %v and %v come from %s, and are said to come from nothing", s.ID, siblings[i].Dot, siblings[j].Dot, Dots(s.Shown(common)))
			}
		}
	}
	return nil
}

// predecessors returns in common the writes that the clients of all siblings had seen, and in all
// the writes that any of their nodes had. A node need not remember lapsed writes, so common leaves
// them out, except for base, which may be nil.
func (s *Story[K]) predecessors(siblings []replica.Version, base *Event) (common, all Set) {
	for i, v := range siblings {
		e, ok := s.byDot[v.Dot]
		if !ok {
			return nil, nil
		}
		past := e.Past
		if base != nil && e.Lapsed.Has(base.Index) {
			past = past.With(base.Index)
		}
		if all = all.And(e.Had); i == 0 {
			common = past
		}
		common = common.Without(common.Without(past))
	}
	return common, all
}

// Settled returns the writes that are lost or over. A node that knows their successors need not
// know them.
func (s *Story[K]) Settled() Set {
	out := make(Set, len(s.Events)/64+1)
	for i, e := range s.Events {
		if e.Lost || e.Over {
			out[i/64] |= 1 << (i % 64)
		}
	}
	return out
}

// ReplacedBy returns the writes that were replaced by any event for which the function returns
// true.
func (s *Story[K]) ReplacedBy(these func(*Event) bool) (out Set) {
	for _, e := range s.Events {
		if these(e) {
			out = out.And(e.Past)
		}
	}
	return out
}

// WithNameless returns known plus the Nameless hidden deletes that have evidently reached a node
// with the given versions. Such a delete has no dot in any clock, but full transfers still spread
// its effect. It counts as having reached the node if a version that it removed is missing there,
// and the node knows all the writes that it replaced, apart from those that are lost or over.
func (s *Story[K]) WithNameless(known Set, versions []replica.Version) Set {
	for i, e := range s.Events {
		isRemoved := func(old *Event) bool {
			return e.Past.Has(old.Index) && !slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Dot == old.Dot })
		}
		if e.Nameless && !e.leavesVersion() && slices.ContainsFunc(s.Shown(known), isRemoved) && known.And(s.Settled()).Covers(e.Past) {
			known = known.With(i)
		}
	}
	return known
}

// ShowsUnseen reports whether a node that knows the writes in known holds a version that is not in
// seen.
func (s *Story[K]) ShowsUnseen(known, seen Set) bool {
	return slices.ContainsFunc(s.Shown(known), func(e *Event) bool { return !seen.Has(e.Index) })
}

// ShowsSame reports whether readers see the same versions under both sets of writes. A key with
// only tombstones counts as absent.
func (s *Story[K]) ShowsSame(these, those Set) bool {
	a, b := s.Shown(these), s.Shown(those)
	return IsAbsent(a) && IsAbsent(b) || slices.Equal(a, b)
}

// Check compares a node's versions with those that it must hold if it knows exactly the writes in
// known.
func (s *Story[K]) Check(known Set, versions []replica.Version) error {
	return s.CheckExcusing(known, versions, func(*Event) bool { return false })
}

// CheckExcusing is like Check but allows the excused writes to be missing.
func (s *Story[K]) CheckExcusing(known Set, versions []replica.Version, excused func(*Event) bool) error {
	want := s.Shown(known)
	missing := slices.Clone(want)
	for _, v := range versions {
		e, ok := s.byDot[v.Dot]
		at := slices.Index(missing, e)
		switch {
		case !ok:
			return fmt.Errorf("%v: version %v=%.12q was never written", s.ID, v.Dot, v.Value)
		case e.Value != string(v.Value), e.Deleted != v.Deleted:
			return fmt.Errorf("%v: version %v has value %.12q, deleted %v, written was %.12q, %v", s.ID, v.Dot, v.Value, v.Deleted, e.Value, e.Deleted)
		case at < 0:
			return fmt.Errorf("%v: version %v=%.12q is replaced, or not known here; expected %s", s.ID, v.Dot, v.Value, Dots(want))
		}
		missing = slices.Delete(missing, at, at+1)
	}
	if missing = slices.DeleteFunc(missing, excused); len(missing) > 0 {
		return fmt.Errorf("%v: %s are missing, there are %d versions", s.ID, Dots(missing), len(versions))
	}
	return nil
}

// Name identifies a set of siblings by their dots.
func Name(siblings []replica.Version) string {
	out := make([]string, len(siblings))
	for i, v := range siblings {
		out[i] = v.Dot.String()
	}
	return strings.Join(out, " ")
}

// Dots formats the dots of the events for an error message.
func Dots(events []*Event) string {
	out := make([]string, len(events))
	for i, e := range events {
		out[i] = e.Dot.String()
	}
	return "[" + strings.Join(out, " ") + "]"
}
