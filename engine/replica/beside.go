package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A write that leaves versions standing says in its past what its author had seen: the name of a version beside which it stands, with a stamp of zero, which no
// version has, and the last one on the way there that the author had seen, or the last ones that stood beside each other. It is first when the author had seen
// nothing but these and what they come from. To the first release this is a past of which the end is not known.

// isBeside reports whether the first elder names a version beside which the write stood.
func (p *Ancestry) isBeside() bool {
	return len(p.list()) > 0 && p.elders[0].Stamp == 0
}

// overwritten returns the elders without that name.
func (p *Ancestry) overwritten() []elder {
	if p.isBeside() {
		return p.elders[1:]
	}
	return p.list()
}

// reader is an author who writes what leaves versions standing.
type reader struct {
	seen clock.Context
	// read is nil where nobody says what was read. While there are members of the first release nobody does: then isGuessed, from seen alone.
	read      []readVersion
	isGuessed bool
	// isBlurred says that the author may have seen what these come from and what has not come here yet.
	isBlurred bool
	// hasRetired says of which incarnations no clock names anything any more. A context that was read since does not say whether the author had seen them.
	hasRetired func(clock.Actor) bool
}

// readVersion is a version that an author has read, with what is it here, or comes from it.
type readVersion struct {
	clock.Dot

	heirs []Version
}

// readerOf returns the author of a write over old.
func (r *Replica) readerOf(w Write, old entry) reader {
	a := reader{seen: w.seen(), isGuessed: w.Read == nil && !w.Origin, isBlurred: r.hides(old.Context, w.Context), hasRetired: r.hasRetired}
	if w.Read == nil || *w.Read != "" && w.Read.dots() == nil { // of too many there are no names
		return a
	}
	a.read = []readVersion{}
	for _, d := range w.Read.dots() {
		a.read = append(a.read, readVersion{d, heirsOf(d, old.Versions)})
	}
	return a
}

// heirsOf returns the versions that are the one with this name, or come from it. Ways are long, and in the order of stamps: the first that has it tells its stamp.
func heirsOf(d clock.Dot, vs []Version) (heirs []Version) {
	var it *Ancestor
	for _, v := range vs {
		steps := v.way().steps
		if it == nil {
			if at := slices.IndexFunc(steps, func(s step) bool { return s.Dot == d }); at >= 0 {
				it = steps[at].Ancestor
			}
		}
		if v.Dot == d || it != nil && v.way().has(it.Version) {
			heirs = append(heirs, v)
		}
	}
	return heirs
}

// hides reports whether a version with the stored context may come from versions that are not known here and that the context of an author covers.
func (r *Replica) hides(stored, ctx clock.Context) bool {
	for a := range stored {
		if ctx[a] > r.clock.Base(a) {
			return true
		}
	}
	return false
}

func (r *Replica) hasRetired(a clock.Actor) bool { return r.clock.Entry(a).Max() == 0 }

// seen returns all that the author has seen.
func (w Write) seen() clock.Context {
	if len(w.Over) == 0 {
		return w.Context
	}
	all := w.Context.Clone()
	all.Join(w.Over)
	return all
}

// past returns the past of the author's write over some of the old versions, which leaves the others. isAhead says that the author has seen what is not known here.
func (a reader) past(old, kept []Version, isAhead bool) *Ancestry {
	if p := a.pastOfOne(old, kept); p != nil && !isAhead {
		return p
	}
	stands := kept[max(trunkOf(kept), 0)]
	name := elder{Ancestor: &Ancestor{Version: Version{Dot: stands.Dot}, Lacks: true}}
	last, isSure := a.lastSeen(stands)
	isAll := isSure && !isAhead && len(kept) == len(old) && !slices.ContainsFunc(kept, a.hasSeenBeside(stands))
	switch {
	case len(last) == 0:
		return &Ancestry{elders: []elder{name}, gap: 1, first: isSure}
	case len(last) == 1:
		last[0].sole = last[0].sole && isAll
	case !isAll:
		return &Ancestry{elders: []elder{name}, gap: 1}
	}
	return &Ancestry{elders: append([]elder{name}, last...), gap: 1 + len(last), first: isAll}
}

// hasSeenBeside returns whether the author may have seen something on the way to a version that is not on the way to the given one.
func (a reader) hasSeenBeside(stands Version) func(Version) bool {
	w := stands.wayOn()
	return func(v Version) bool {
		last, isSure := a.lastSeen(v)
		return !isSure || slices.ContainsFunc(last, func(e elder) bool { return !w.has(e.Version) })
	}
}

// pastOfOne returns the past of a write whose author has seen just one of the versions, and what that comes from; nil for others.
func (a reader) pastOfOne(old, kept []Version) *Ancestry {
	if len(kept)+1 != len(old) {
		return nil
	}
	one := old[slices.IndexFunc(old, func(v Version) bool { return !hasDot(kept, v.Dot) })]
	if one.Past.isGlimpse() {
		return nil
	}
	if slices.ContainsFunc(kept, a.hasSeenBeside(one)) {
		return nil
	}
	out := lineOf(one, nil)
	out.limit()
	return &out
}

// lastSeen returns the versions that the author had seen last of those that v comes from, in the order of their age. isSure says that it had seen nothing else of
// these but what they come from. Of several only the names are given.
func (a reader) lastSeen(v Version) (last []elder, isSure bool) {
	way := v.way()
	isBlurred := a.isBlurred && way.isLoose
	before := lineage{}
	isVague, isHidden := false, false
	for _, s := range slices.Backward(way.steps) {
		isLast := !s.sole && !before.has(s.Dot) || len(last) == 0
		switch {
		case !a.seen.Covers(s.Dot):
			isHidden = isHidden || a.seen[s.Dot.Actor] == 0 && a.hasRetired(s.Dot.Actor)
			continue
		case isHidden, isBlurred, isLast && isVague, isLast && len(last) == maxPast-1:
			return nil, false
		case isLast:
			last = append(last, s.elder)
		}
		if s.sole {
			return a.sure(v, last, true)
		}
		before.add(s.over)
		isVague = isVague || len(s.over) == 0
	}
	switch {
	case isHidden, !way.first && len(last) > 0:
		return nil, false
	case !way.first:
		return a.readEarly(v)
	}
	return a.sure(v, last, !isBlurred)
}

// sure returns what the author seems to have seen last of those that v comes from, if that agrees with what it has read: these, or what other versions here come from.
// Else what it has read came in between, and may be named nowhere.
func (a reader) sure(v Version, last []elder, isSure bool) ([]elder, bool) {
	switch {
	case a.isGuessed:
		return named(last), isSure
	case a.read == nil:
		return nil, false
	}
	for _, r := range a.read {
		isOther := func(heir Version) bool { return heir.Dot != v.Dot }
		if !slices.ContainsFunc(last, func(e elder) bool { return e.Dot == r.Dot }) && !slices.ContainsFunc(r.heirs, isOther) {
			return nil, false
		}
	}
	for _, e := range last {
		comesFrom := func(heir Version) bool { return heir.Dot != v.Dot && (heir.Dot == e.Dot || heir.way().has(e.Version)) }
		isKnown := func(r readVersion) bool { return r.Dot == e.Dot || slices.ContainsFunc(r.heirs, comesFrom) }
		if !slices.ContainsFunc(a.read, isKnown) {
			return nil, false
		}
	}
	return named(last), isSure
}

// named returns elders, given from the last to the first, in their order, and takes the values of several away: none of them is a base.
func named(elders []elder) []elder {
	slices.Reverse(elders)
	if len(elders) > 1 {
		for i, e := range elders {
			elders[i] = elder{Ancestor: &Ancestor{Version: Version{Dot: e.Dot, Stamp: e.Stamp}, Lacks: true}}
		}
	}
	return elders
}
