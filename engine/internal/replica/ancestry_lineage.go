package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// step is one ancestor in a lineage, with the time at which it was overwritten here.
type step struct {
	ancestorRef

	replacedAt clock.Timestamp
	// parents is set for a step that was concurrent with others. These versions and their ancestors
	// are all of the step's ancestors. It is empty if they are unknown.
	parents []clock.Dot
}

func (s step) size() int64 {
	return stepBytes + int64(len(s.Value)) + int64(len(s.parents))*clock.ActorSize
}

// lineage is all ancestors of a version since some point in time, oldest first. Unlike an ancestry,
// it has no gaps.
type lineage struct {
	steps []step
	// fromRoot is set if nothing precedes the steps.
	fromRoot bool
	// isIncomplete is set if the writer of a step, or of the version itself, may have seen and
	// overwritten more than its ancestry lists.
	isIncomplete bool
}

func stepsOf(refs []ancestorRef, left clock.Timestamp) []step {
	out := make([]step, len(refs))
	for i, e := range refs {
		out[i] = step{ancestorRef: e, replacedAt: left}
	}
	return out
}

// lineage returns the version's lineage as far as it is known. The caller must not modify it, and
// must have extracted the history from the step log.
func (v Version) lineage() lineage {
	switch p := v.Past; {
	case p.isNone():
		return lineage{}
	case p.isLateWrite() && p.history == nil: // its ancestry lists only the last versions that its client had seen
		return lineage{}
	case p.history != nil:
		return p.history.sinceHole()
	case p.isRoot():
		return lineage{fromRoot: true}
	default:
		return p.listedLineage(0)
	}
}

// listedLineage returns the part of the lineage that the ancestry lists completely: from its first
// linear entry after the gap.
func (anc *Ancestry) listedLineage(now clock.Timestamp) lineage {
	from := slices.IndexFunc(anc.ancestors[anc.gap:], func(e ancestorRef) bool { return e.linear })
	if from < 0 {
		return lineage{}
	}
	return lineage{steps: stepsOf(anc.ancestors[anc.gap+from:], now), fromRoot: anc.fromRoot && anc.gap+from == 0}
}

// lineageThrough returns the version's lineage followed by the version itself.
func (v Version) lineageThrough() lineage {
	w := v.lineage()
	w.steps = append(slices.Clip(w.steps), step{ancestorRef: ancestorRef{&Ancestor{Version: v.withoutAncestry()}, true}})
	return w
}

// lineageTo returns v's lineage up to and including e, if e is v itself or a linear ancestor.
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

func (l lineage) search(v Version) (int, bool) {
	return slices.BinarySearchFunc(l.steps, v, func(s step, v Version) int { return s.compareAge(v) })
}

func (l lineage) has(v Version) bool {
	_, found := l.search(v)
	return found
}

// hasLinear reports whether v is a linear step of the lineage.
func (l lineage) hasLinear(v Version) bool {
	at, found := l.search(v)
	return found && l.steps[at].linear
}

// hasAll reports whether the lineage contains every entry of p that is newer than its first step.
// It may not, if the writer overwrote versions that have not arrived here.
func (l lineage) hasAll(p *Ancestry) bool {
	later := p.ancestors[p.gap:]
	isLinear := func(e ancestorRef) bool { return e.linear }
	isMissing := func(e ancestorRef) bool { return e.compareAge(l.steps[0].Version) > 0 && !l.has(e.Version) }
	return (p.gap == 0 || slices.ContainsFunc(later, isLinear)) && !slices.ContainsFunc(later, isMissing)
}

// upTo returns the part of the lineage that consists of last and their ancestors. The result is
// empty if that cannot be determined.
func (l lineage) upTo(last []ancestorRef) lineage {
	out := lineage{fromRoot: l.fromRoot, isIncomplete: l.isIncomplete}
	part := dotSet{}
	for _, e := range last {
		if part.add([]clock.Dot{e.Dot}); !l.has(e.Version) {
			return lineage{}
		}
	}
	for i, s := range slices.Backward(l.steps) {
		switch {
		case !part.has(s.Dot):
			continue
		case s.linear:
			out.steps = append(out.steps, reversed(l.steps[:i+1])...)
			return out.inOrder(len(last) == 1)
		case len(s.parents) == 0:
			return lineage{}
		}
		out.steps = append(out.steps, s)
		part.add(s.parents)
	}
	return out.inOrder(len(last) == 1)
}

// inOrder reverses steps that were collected newest first. If isOne is set, the last step is marked
// linear.
func (l lineage) inOrder(isOne bool) lineage {
	slices.Reverse(l.steps)
	if isOne {
		l.steps[len(l.steps)-1].linear = true
	}
	return l
}

func reversed(steps []step) []step {
	out := slices.Clone(steps)
	slices.Reverse(out)
	return out
}

// forkLineage finds the last linear entry of refs that is one of vs or in the lineage of one. It
// returns the lineage up to that entry, followed by the remaining refs.
func forkLineage(refs []ancestorRef, vs []Version, now clock.Timestamp) lineage {
	for i, e := range slices.Backward(refs) {
		for _, v := range vs {
			if w, isOn := v.lineageTo(e.Version); e.linear && isOn {
				// Copy even if nothing follows, because histories are trimmed in place.
				w.steps = slices.Concat(w.steps, stepsOf(refs[i+1:], now))
				return w
			}
		}
	}
	return lineage{}
}

// maxJoined limits the total steps of the lineages to be joined, and thus the time taken by a write
// that resolves a conflict.
const maxJoined = 8192

// joinLineages returns the lineage of a write that replaced several versions: their common part,
// followed by all their branches. The result is empty if they have no common part or exceed
// maxJoined.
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

// branch returns the steps after the index root, with their parents set.
func (l lineage) branch(root int) []step {
	out := slices.Clone(l.steps[root+1:])
	last := root // index of the last linear step
	for i := range out {
		if at := root + 1 + i; out[i].linear {
			out[i].parents = heads(l.steps[last:at])
			last = at
		}
	}
	return out
}

// heads returns the dots of the steps from which no other step descends, and possibly more.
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

// dotSet is a set of dots.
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

// merge adds steps from a concurrent branch, none of which is linear any more.
func (l *lineage) merge(steps []step) {
	for _, s := range steps {
		if at, found := l.search(s.Version); !found {
			s.linear = false
			l.steps = slices.Insert(l.steps, at, s)
		}
	}
}
