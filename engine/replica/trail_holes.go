package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A replica that takes many versions of a key at once does not learn all of them, so its trail has a hole. Before the last hole it keeps the versions that
// stood alone: all that an author who has read one of them, and nothing else, has seen comes before it, whatever is in the hole.

// maxPreHoleSteps bounds the steps that a trail takes over a hole. They are copied, and a busy key has a hole after each frame.
const maxPreHoleSteps = 256

// sinceHole returns the way since the last hole.
func (t *history) sinceHole() lineage {
	return lineage{steps: t.steps[t.hole:], fromRoot: t.fromRoot, isIncomplete: t.isIncomplete}
}

// readBeforeHole returns what an author has read, if that is one version which v comes from, and lies before a hole.
func (a lateWriter) readBeforeHole(v Version) (last []ancestorRef, isSure bool) {
	if len(a.read) != 1 || v.Past == nil || v.Past.history == nil || v.Past.history.isIncomplete {
		return nil, false
	}
	early := v.Past.history.steps[:v.Past.history.hole]
	if at := slices.IndexFunc(early, func(s step) bool { return s.Dot == a.read[0].Dot }); at >= 0 {
		return []ancestorRef{early[at].ancestorRef}, true
	}
	return nil, false
}

// stepsBeforeHole returns the versions older than the way w that stood alone on the way to the past p: those that it names, and those that they come from, as the trails to
// the versions vs say.
func (p *Ancestry) stepsBeforeHole(w lineage, vs []Version, now clock.Timestamp) (out []step) {
	if p.isLateWrite() || p.endsInGap() {
		return nil
	}
	known, named := p.findJunction(vs)
	for _, s := range known[max(len(known)-maxPreHoleSteps, 0):] {
		if w.reachesBackTo(s.Version) {
			return out
		}
		if s.linear {
			out = append(out, s)
		}
	}
	for _, e := range named {
		if e.linear && !w.reachesBackTo(e.Version) {
			out = append(out, step{ancestorRef: e, replacedAt: now})
		}
	}
	return out
}

// findJunction finds the last elder that stood alone and is one of the versions, or on the trail to one. It returns the steps that lead to it, and the elders from it on.
func (p *Ancestry) findJunction(vs []Version) ([]step, []ancestorRef) {
	for i, e := range slices.Backward(p.ancestors) {
		for _, v := range vs {
			if !e.linear || v.Past == nil || v.Past.history == nil || v.Past.history.isIncomplete {
				continue
			}
			steps := v.Past.history.steps
			if v.Dot == e.Dot {
				return steps, p.ancestors[i:]
			}
			if at, found := v.Past.history.search(e.Version); found && steps[at].linear {
				return steps[:at+1], p.ancestors[i+1:]
			}
		}
	}
	return nil, p.ancestors
}

func (w lineage) reachesBackTo(v Version) bool {
	return len(w.steps) > 0 && w.steps[0].compareAge(v) <= 0
}

// unseenDots returns the mutations that come with an object, are not known yet, and are not among its versions that stay. Mostly there are none.
func (r *Replica) unseenDots(p Packed, stay []Version) (out []clock.Dot) {
	for _, v := range p.Object.Versions {
		if !hasDot(stay, v.Dot) && !r.has(v.Dot) {
			out = append(out, v.Dot)
		}
	}
	for _, d := range p.Dots {
		if !r.has(d) {
			out = append(out, d)
		}
	}
	return out
}

// insertHoles puts a hole into the trails of a key if mutations that were replaced before they came here are not on them: nobody here knows where they belong.
// After the hole comes what the past itself names.
func (r *Replica) insertHoles(key hashedKey, unseen []clock.Dot) {
	if len(unseen) == 0 {
		return
	}
	e := r.objects.load(key, nil)
	for _, v := range e.Versions {
		p := v.Past
		isMissing := func(d clock.Dot) bool {
			return !slices.ContainsFunc(p.history.steps, func(s step) bool { return s.Dot == d })
		}
		if p == nil || p.history == nil || !slices.ContainsFunc(unseen, isMissing) {
			continue
		}
		var w lineage
		if !p.isLateWrite() {
			w = p.listedLineage(r.histories.now)
		}
		early := p.stepsBeforeHole(w, []Version{v}, r.histories.now)
		r.histories.remove(p)
		r.histories.attach(key, p, early, w)
	}
	r.trackAncestry(key, e.Versions, e.Versions)
}
