package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// step is a version that others come from, and when it was overwritten here.
type step struct {
	elder

	left clock.Timestamp
	// over names versions that this one comes from, where others stood beside it: with those that they come from these are all. It is empty when they are not known.
	over []clock.Dot
}

func (s step) size() int64 {
	return stepBytes + int64(len(s.Value)) + int64(len(s.over))*clock.ActorSize
}

// way is all versions since some moment that a version comes from, in the order of their age.
type way struct {
	steps []step
	// first says that nothing came before these.
	first bool
	// isLoose says that one of these, or the version, was written by somebody who may have seen, and overwritten, more than its past says.
	isLoose bool
}

func stepsOf(elders []elder, left clock.Timestamp) []step {
	out := make([]step, len(elders))
	for i, e := range elders {
		out[i] = step{elder: e, left: left}
	}
	return out
}

// way returns what is remembered of the way to the version. It must not be changed.
func (v Version) way() way {
	switch p := v.Past; {
	case p == nil, p.isBeside() && p.trail == nil:
		return way{}
	case p.trail != nil:
		return p.trail.whole()
	case p.isNewborn():
		return way{first: true}
	default:
		return p.named(0)
	}
}

// named returns the way as far as the past names all of it: from a version on that had nothing beside it.
func (p *Ancestry) named(now clock.Timestamp) way {
	from := slices.IndexFunc(p.elders[p.gap:], func(e elder) bool { return e.sole })
	if from < 0 {
		return way{}
	}
	return way{steps: stepsOf(p.elders[p.gap+from:], now), first: p.first && p.gap+from == 0}
}

// wayOn returns the way to what succeeds the version.
func (v Version) wayOn() way {
	w := v.way()
	w.steps = append(slices.Clip(w.steps), step{elder: elder{&Ancestor{Version: v.withoutPast()}, true}})
	return w
}

// wayTo returns the way to what succeeds a version beside which nothing ever stood: v itself, or one that it comes from.
func (v Version) wayTo(e Version) (w way, isOn bool) {
	if e.Dot == v.Dot {
		return v.wayOn(), true
	}
	w = v.way()
	at, found := w.search(e)
	if !found || !w.steps[at].sole {
		return way{}, false
	}
	w.steps = slices.Clip(w.steps[:at+1])
	return w, true
}

func (w way) search(v Version) (int, bool) {
	return slices.BinarySearchFunc(w.steps, v, func(s step, v Version) int { return s.compareAge(v) })
}

func (w way) has(v Version) bool {
	_, found := w.search(v)
	return found
}

// hasAlone reports whether the version is on the way, and nothing ever stood beside it there.
func (w way) hasAlone(v Version) bool {
	at, found := w.search(v)
	return found && w.steps[at].sole
}

// hasAll reports whether all that came after the first step and that the past of its end names is there: the author may have overwritten what has not come here yet.
func (w way) hasAll(p *Ancestry) bool {
	later := p.elders[p.gap:]
	isAlone := func(e elder) bool { return e.sole }
	isMissing := func(e elder) bool { return e.compareAge(w.steps[0].Version) > 0 && !w.has(e.Version) }
	return (p.gap == 0 || slices.ContainsFunc(later, isAlone)) && !slices.ContainsFunc(later, isMissing)
}

// upTo returns the way to what comes from these versions, and nothing else. It is empty where that is not known.
func (w way) upTo(last []elder) way {
	out := way{first: w.first, isLoose: w.isLoose}
	part := lineage{}
	for _, e := range last {
		if part.add([]clock.Dot{e.Dot}); !w.has(e.Version) {
			return way{}
		}
	}
	for i, s := range slices.Backward(w.steps) {
		switch {
		case !part.has(s.Dot):
			continue
		case s.sole:
			out.steps = append(out.steps, reversed(w.steps[:i+1])...)
			return out.turned(len(last) == 1)
		case len(s.over) == 0:
			return way{}
		}
		out.steps = append(out.steps, s)
		part.add(s.over)
	}
	return out.turned(len(last) == 1)
}

// turned puts the steps, given from the last to the first, into their order.
func (w way) turned(isOne bool) way {
	slices.Reverse(w.steps)
	if isOne {
		w.steps[len(w.steps)-1].sole = true
	}
	return w
}

func reversed(steps []step) []step {
	out := slices.Clone(steps)
	slices.Reverse(out)
	return out
}

// fork returns the way that leaves that to one of the versions at the last of the elders which is there, and goes on with those that follow.
func fork(elders []elder, vs []Version, now clock.Timestamp) way {
	for i, e := range slices.Backward(elders) {
		for _, v := range vs {
			if w, isOn := v.wayTo(e.Version); e.sole && isOn {
				w.steps = append(w.steps, stepsOf(elders[i+1:], now)...)
				return w
			}
		}
	}
	return way{}
}

// maxJoined bounds the steps of all ways that are joined, and with them how long the write takes that ends a conflict.
const maxJoined = 8192

// join returns the way to what has replaced several versions: that which they have in common, and all that came after it. It is empty when there is none, and
// when it would take too long to find.
func join(gone []Version) way {
	steps := 0
	for _, v := range gone {
		steps += len(v.way().steps)
	}
	if steps > maxJoined {
		return way{}
	}
	ways := make([]way, len(gone))
	for i, v := range gone {
		ways[i] = v.wayOn()
	}
	for i, s := range slices.Backward(ways[0].steps) {
		if slices.ContainsFunc(ways, func(w way) bool { return !w.hasAlone(s.Version) }) {
			continue
		}
		out := way{steps: slices.Clip(ways[0].steps[:i+1]), first: ways[0].first}
		for _, w := range ways {
			at, _ := w.search(s.Version)
			out.merge(w.branch(at))
			out.isLoose = out.isLoose || w.isLoose
		}
		return out
	}
	return way{}
}

// branch returns the steps after the root, with what each of them comes from.
func (w way) branch(root int) []step {
	out := slices.Clone(w.steps[root+1:])
	last := root // that stood alone
	for i := range out {
		if at := root + 1 + i; out[i].sole {
			out[i].over = lastOf(w.steps[last:at])
			last = at
		}
	}
	return out
}

// lastOf names the steps from which none of the others comes, and maybe more.
func lastOf(steps []step) (out []clock.Dot) {
	if len(steps) == 1 {
		return []clock.Dot{steps[0].Dot}
	}
	before := lineage{}
	for _, s := range slices.Backward(steps) {
		if !before.has(s.Dot) {
			out = append(out, s.Dot)
		}
		before.add(s.over)
	}
	return out
}

// lineage is versions that others come from.
type lineage map[clock.Dot]struct{}

func (l lineage) has(d clock.Dot) bool {
	_, is := l[d]
	return is
}

func (l lineage) add(dots []clock.Dot) {
	for _, d := range dots {
		l[d] = struct{}{}
	}
}

// merge adds versions beside which others stood.
func (w *way) merge(steps []step) {
	for _, s := range steps {
		if at, found := w.search(s.Version); !found {
			s.sole = false
			w.steps = slices.Insert(w.steps, at, s)
		}
	}
}
