package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A delta carries only a key's latest state, so a receiver does not see every intermediate version,
// and its history then has a hole. Before the last hole, only linear versions are kept. They remain
// useful: a client that read just one of them has seen only its ancestors, whatever is in the hole.

// maxPreHoleSteps limits the steps carried across a hole. They have to be copied, and a busy key
// gets a hole with every delta.
const maxPreHoleSteps = 256

// sinceHole returns the lineage after the last hole.
func (t *history) sinceHole() lineage {
	return lineage{steps: t.steps[t.hole:], fromRoot: t.fromRoot, isIncomplete: t.isIncomplete}
}

// readBeforeHole returns the version that the client read, if it read exactly one and that lies
// before the hole in v's history.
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

// stepsBeforeHole returns the linear ancestors that are older than the lineage w: those that p
// lists, and their own ancestors as far as the histories of vs have them.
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

// findJunction finds the last linear entry of p that is one of vs or in the history of one. It
// returns the steps up to that point and the entries that follow them.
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

// unseenDots returns the dots that an object carries, that are new here, and that are not among the
// surviving versions. Usually there are none.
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

// insertHoles puts a hole into each of the key's histories that lacks one of the unseen dots. Those
// versions were overwritten before they arrived, so their position in the lineage is unknown. The
// steps after the hole come from the ancestry itself.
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
