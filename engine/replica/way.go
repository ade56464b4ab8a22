package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// step is a version that others come from, and when it was overwritten here.
type step struct {
	ancestorRef

	replacedAt clock.Timestamp
	// parents names versions that this one comes from, where others stood beside it: with those that they come from these are all. It is empty when they are not known.
	parents []clock.Dot
}

func (s step) size() int64 {
	return stepBytes + int64(len(s.Value)) + int64(len(s.parents))*clock.ActorSize
}

// lineage is all versions since some moment that a version comes from, in the order of their age.
type lineage struct {
	steps []step
	// fromRoot says that nothing came before these.
	fromRoot bool
	// isIncomplete says that one of these, or the version, was written by somebody who may have seen, and overwritten, more than its past says.
	isIncomplete bool
}

func stepsOf(refs []ancestorRef, left clock.Timestamp) []step {
	out := make([]step, len(refs))
	for i, e := range refs {
		out[i] = step{ancestorRef: e, replacedAt: left}
	}
	return out
}

// lineage returns what is remembered of the way to the version. It must not be changed.
func (v Version) lineage() lineage {
	switch p := v.Past; {
	case p == nil, p.isLateWrite() && p.history == nil:
		return lineage{}
	case p.history != nil:
		return p.history.sinceHole()
	case p.isRoot():
		return lineage{fromRoot: true}
	default:
		return p.listedLineage(0)
	}
}

// listedLineage returns the way as far as the past names all of it: from a version on that had nothing beside it.
func (p *Ancestry) listedLineage(now clock.Timestamp) lineage {
	from := slices.IndexFunc(p.ancestors[p.gap:], func(e ancestorRef) bool { return e.linear })
	if from < 0 {
		return lineage{}
	}
	return lineage{steps: stepsOf(p.ancestors[p.gap+from:], now), fromRoot: p.fromRoot && p.gap+from == 0}
}

// lineageThrough returns the way to what succeeds the version.
func (v Version) lineageThrough() lineage {
	w := v.lineage()
	w.steps = append(slices.Clip(w.steps), step{ancestorRef: ancestorRef{&Ancestor{Version: v.withoutAncestry()}, true}})
	return w
}

// lineageTo returns the way to what succeeds a version beside which nothing ever stood: v itself, or one that it comes from.
func (v Version) lineageTo(e Version) (w lineage, isOn bool) {
	if e.Dot == v.Dot {
		return v.lineageThrough(), true
	}
	w = v.lineage()
	at, found := w.search(e)
	if !found || !w.steps[at].linear {
		return lineage{}, false
	}
	w.steps = slices.Clip(w.steps[:at+1])
	return w, true
}

func (w lineage) search(v Version) (int, bool) {
	return slices.BinarySearchFunc(w.steps, v, func(s step, v Version) int { return s.compareAge(v) })
}

func (w lineage) has(v Version) bool {
	_, found := w.search(v)
	return found
}

// hasLinear reports whether the version is on the way, and nothing ever stood beside it there.
func (w lineage) hasLinear(v Version) bool {
	at, found := w.search(v)
	return found && w.steps[at].linear
}

// hasAll reports whether all that came after the first step and that the past of its end names is there: the author may have overwritten what has not come here yet.
func (w lineage) hasAll(p *Ancestry) bool {
	later := p.ancestors[p.gap:]
	isLinear := func(e ancestorRef) bool { return e.linear }
	isMissing := func(e ancestorRef) bool { return e.compareAge(w.steps[0].Version) > 0 && !w.has(e.Version) }
	return (p.gap == 0 || slices.ContainsFunc(later, isLinear)) && !slices.ContainsFunc(later, isMissing)
}

// upTo returns the way to what comes from these versions, and nothing else. It is empty where that is not known.
func (w lineage) upTo(last []ancestorRef) lineage {
	out := lineage{fromRoot: w.fromRoot, isIncomplete: w.isIncomplete}
	part := dotSet{}
	for _, e := range last {
		if part.add([]clock.Dot{e.Dot}); !w.has(e.Version) {
			return lineage{}
		}
	}
	for i, s := range slices.Backward(w.steps) {
		switch {
		case !part.has(s.Dot):
			continue
		case s.linear:
			out.steps = append(out.steps, reversed(w.steps[:i+1])...)
			return out.inOrder(len(last) == 1)
		case len(s.parents) == 0:
			return lineage{}
		}
		out.steps = append(out.steps, s)
		part.add(s.parents)
	}
	return out.inOrder(len(last) == 1)
}

// inOrder puts the steps, given from the last to the first, into their order.
func (w lineage) inOrder(isOne bool) lineage {
	slices.Reverse(w.steps)
	if isOne {
		w.steps[len(w.steps)-1].linear = true
	}
	return w
}

func reversed(steps []step) []step {
	out := slices.Clone(steps)
	slices.Reverse(out)
	return out
}

// forkLineage returns the way that leaves that to one of the versions at the last of the elders which is there, and goes on with those that follow.
func forkLineage(refs []ancestorRef, vs []Version, now clock.Timestamp) lineage {
	for i, e := range slices.Backward(refs) {
		for _, v := range vs {
			if w, isOn := v.lineageTo(e.Version); e.linear && isOn {
				w.steps = append(w.steps, stepsOf(refs[i+1:], now)...)
				return w
			}
		}
	}
	return lineage{}
}

// maxJoined bounds the steps of all ways that are joined, and with them how long the write takes that ends a conflict.
const maxJoined = 8192

// joinLineages returns the way to what has replaced several versions: that which they have in common, and all that came after it. It is empty when there is none, and
// when it would take too long to find.
func joinLineages(gone []Version) lineage {
	steps := 0
	for _, v := range gone {
		steps += len(v.lineage().steps)
	}
	if steps > maxJoined {
		return lineage{}
	}
	lineages := make([]lineage, len(gone))
	for i, v := range gone {
		lineages[i] = v.lineageThrough()
	}
	for i, s := range slices.Backward(lineages[0].steps) {
		if slices.ContainsFunc(lineages, func(w lineage) bool { return !w.hasLinear(s.Version) }) {
			continue
		}
		out := lineage{steps: slices.Clip(lineages[0].steps[:i+1]), fromRoot: lineages[0].fromRoot}
		for _, w := range lineages {
			at, _ := w.search(s.Version)
			out.merge(w.branch(at))
			out.isIncomplete = out.isIncomplete || w.isIncomplete
		}
		return out
	}
	return lineage{}
}

// branch returns the steps after the root, with what each of them comes from.
func (w lineage) branch(root int) []step {
	out := slices.Clone(w.steps[root+1:])
	last := root // that stood alone
	for i := range out {
		if at := root + 1 + i; out[i].linear {
			out[i].parents = heads(w.steps[last:at])
			last = at
		}
	}
	return out
}

// heads names the steps from which none of the others comes, and maybe more.
func heads(steps []step) (out []clock.Dot) {
	if len(steps) == 1 {
		return []clock.Dot{steps[0].Dot}
	}
	before := dotSet{}
	for _, s := range slices.Backward(steps) {
		if !before.has(s.Dot) {
			out = append(out, s.Dot)
		}
		before.add(s.parents)
	}
	return out
}

// dotSet is versions that others come from.
type dotSet map[clock.Dot]struct{}

func (l dotSet) has(d clock.Dot) bool {
	_, is := l[d]
	return is
}

func (l dotSet) add(dots []clock.Dot) {
	for _, d := range dots {
		l[d] = struct{}{}
	}
}

// merge adds versions beside which others stood.
func (w *lineage) merge(steps []step) {
	for _, s := range steps {
		if at, found := w.search(s.Version); !found {
			s.linear = false
			w.steps = slices.Insert(w.steps, at, s)
		}
	}
}
