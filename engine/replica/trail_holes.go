package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A replica that takes many versions of a key at once does not learn all of them, so its trail has a hole. Before the last hole it keeps the versions that
// stood alone: all that an author who has read one of them, and nothing else, has seen comes before it, whatever is in the hole.

// maxEarly bounds the steps that a trail takes over a hole. They are copied, and a busy key has a hole after each frame.
const maxEarly = 256

// whole returns the way since the last hole.
func (t *trail) whole() way {
	return way{steps: t.steps[t.hole:], first: t.first, isLoose: t.isLoose}
}

// readEarly returns what an author has read, if that is one version which v comes from, and lies before a hole.
func (a reader) readEarly(v Version) (last []elder, isSure bool) {
	if len(a.read) != 1 || v.Past == nil || v.Past.trail == nil || v.Past.trail.isLoose {
		return nil, false
	}
	early := v.Past.trail.steps[:v.Past.trail.hole]
	if at := slices.IndexFunc(early, func(s step) bool { return s.Dot == a.read[0].Dot }); at >= 0 {
		return []elder{early[at].elder}, true
	}
	return nil, false
}

// early returns the versions older than the way w that stood alone on the way to the past p: those that it names, and those that they come from, as the trails to
// the versions vs say.
func (p *Ancestry) early(w way, vs []Version, now clock.Timestamp) (out []step) {
	if p.isBeside() || p.isGlimpse() {
		return nil
	}
	known, named := p.meet(vs)
	for _, s := range known[max(len(known)-maxEarly, 0):] {
		if w.reachesBackTo(s.Version) {
			return out
		}
		if s.sole {
			out = append(out, s)
		}
	}
	for _, e := range named {
		if e.sole && !w.reachesBackTo(e.Version) {
			out = append(out, step{elder: e, left: now})
		}
	}
	return out
}

// meet finds the last elder that stood alone and is one of the versions, or on the trail to one. It returns the steps that lead to it, and the elders from it on.
func (p *Ancestry) meet(vs []Version) ([]step, []elder) {
	for i, e := range slices.Backward(p.elders) {
		for _, v := range vs {
			if !e.sole || v.Past == nil || v.Past.trail == nil || v.Past.trail.isLoose {
				continue
			}
			steps := v.Past.trail.steps
			if v.Dot == e.Dot {
				return steps, p.elders[i:]
			}
			if at, found := v.Past.trail.search(e.Version); found && steps[at].sole {
				return steps[:at+1], p.elders[i+1:]
			}
		}
	}
	return nil, p.elders
}

func (w way) reachesBackTo(v Version) bool {
	return len(w.steps) > 0 && w.steps[0].compareAge(v) <= 0
}

// strange returns the mutations that come with an object, are not known yet, and are not among its versions that stay. Mostly there are none.
func (r *Replica) strange(p Packed, stay []Version) (out []clock.Dot) {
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

// breakTrails puts a hole into the trails of a key if mutations that were replaced before they came here are not on them: nobody here knows where they belong.
// After the hole comes what the past itself names.
func (r *Replica) breakTrails(key placed, strange []clock.Dot) {
	if len(strange) == 0 {
		return
	}
	e := r.objects.load(key, nil)
	for _, v := range e.Versions {
		p := v.Past
		isMissing := func(d clock.Dot) bool {
			return !slices.ContainsFunc(p.trail.steps, func(s step) bool { return s.Dot == d })
		}
		if p == nil || p.trail == nil || !slices.ContainsFunc(strange, isMissing) {
			continue
		}
		var w way
		if !p.isBeside() {
			w = p.named(r.trails.now)
		}
		early := p.early(w, []Version{v}, r.trails.now)
		r.trails.end(p)
		r.trails.lay(key, p, early, w)
	}
	r.age(key, e.Versions, e.Versions)
}
