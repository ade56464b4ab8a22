package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A write that leaves versions standing says in its past what its author had seen: the name of a version beside which it stands, with a stamp of zero, which no
// version has, and the last one on the way there that the author had seen, or the last ones that stood beside each other. It is first when the author had seen
// nothing but these and what they come from. To the first release this is a past of which the end is not known.

// isLateWrite reports whether the first elder names a version beside which the write stood.
func (p *Ancestry) isLateWrite() bool {
	return len(p.list()) > 0 && p.ancestors[0].Stamp == 0
}

// overwritten returns the elders without that name.
func (p *Ancestry) overwritten() []ancestorRef {
	if p.isLateWrite() {
		return p.ancestors[1:]
	}
	return p.list()
}

// lateWriter is an author who writes what leaves versions standing.
type lateWriter struct {
	seen clock.Context
	// read is nil where nobody says what was read. While there are members of the first release nobody does: then isReadInferred, from seen alone.
	read           []readVersion
	isReadInferred bool
	// mayHaveSeenMore says that the author may have seen what these come from and what has not come here yet.
	mayHaveSeenMore bool
	// hasRetired says of which incarnations no clock names anything any more. A context that was read since does not say whether the author had seen them.
	hasRetired func(clock.Actor) bool
}

// readVersion is a version that an author has read, with what is it here, or comes from it.
type readVersion struct {
	clock.Dot

	descendants []Version
}

// lateWriterOf returns the author of a write over old.
func (r *Replica) lateWriterOf(w Write, old entry) lateWriter {
	a := lateWriter{seen: w.seen(), isReadInferred: w.Read == nil && !w.Origin, mayHaveSeenMore: r.mayHideAncestors(old.Context, w.Context), hasRetired: r.hasRetired}
	if w.Read == nil || *w.Read != "" && w.Read.dots() == nil { // of too many there are no names
		return a
	}
	a.read = []readVersion{}
	for _, d := range w.Read.dots() {
		a.read = append(a.read, readVersion{d, descendantsOf(d, old.Versions)})
	}
	return a
}

// descendantsOf returns the versions that are the one with this name, or come from it. Ways are long, and in the order of stamps: the first that has it tells its stamp.
func descendantsOf(d clock.Dot, vs []Version) (descendants []Version) {
	var it *Ancestor
	for _, v := range vs {
		steps := v.lineage().steps
		if it == nil {
			if at := slices.IndexFunc(steps, func(s step) bool { return s.Dot == d }); at >= 0 {
				it = steps[at].Ancestor
			}
		}
		if v.Dot == d || it != nil && v.lineage().has(it.Version) {
			descendants = append(descendants, v)
		}
	}
	return descendants
}

// mayHideAncestors reports whether a version with the stored context may come from versions that are not known here and that the context of an author covers.
func (r *Replica) mayHideAncestors(stored, ctx clock.Context) bool {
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

// ancestry returns the past of the author's write over some of the old versions, which leaves the others. isAhead says that the author has seen what is not known here.
func (a lateWriter) ancestry(old, kept []Version, isAhead bool) *Ancestry {
	if p := a.ancestryOverOne(old, kept); p != nil && !isAhead {
		return p
	}
	survivor := kept[max(trunkOf(kept), 0)]
	name := ancestorRef{Ancestor: &Ancestor{Version: Version{Dot: survivor.Dot}, Lacks: true}}
	last, isSure := a.lastSeen(survivor)
	isAll := isSure && !isAhead && len(kept) == len(old) && !slices.ContainsFunc(kept, a.hasSeenOutside(survivor))
	switch {
	case len(last) == 0:
		return &Ancestry{ancestors: []ancestorRef{name}, gap: 1, fromRoot: isSure}
	case len(last) == 1:
		last[0].linear = last[0].linear && isAll
	case !isAll:
		return &Ancestry{ancestors: []ancestorRef{name}, gap: 1}
	}
	return &Ancestry{ancestors: append([]ancestorRef{name}, last...), gap: 1 + len(last), fromRoot: isAll}
}

// hasSeenOutside returns whether the author may have seen something on the way to a version that is not on the way to the given one.
func (a lateWriter) hasSeenOutside(survivor Version) func(Version) bool {
	w := survivor.lineageThrough()
	return func(v Version) bool {
		last, isSure := a.lastSeen(v)
		return !isSure || slices.ContainsFunc(last, func(e ancestorRef) bool { return !w.has(e.Version) })
	}
}

// ancestryOverOne returns the past of a write whose author has seen just one of the versions, and what that comes from; nil for others.
func (a lateWriter) ancestryOverOne(old, kept []Version) *Ancestry {
	if len(kept)+1 != len(old) {
		return nil
	}
	one := old[slices.IndexFunc(old, func(v Version) bool { return !hasDot(kept, v.Dot) })]
	if one.Past.endsInGap() {
		return nil
	}
	if slices.ContainsFunc(kept, a.hasSeenOutside(one)) {
		return nil
	}
	out := successorAncestry(one, nil)
	out.limit()
	return &out
}

// lastSeen returns the versions that the author had seen last of those that v comes from, in the order of their age. isSure says that it had seen nothing else of
// these but what they come from. Of several only the names are given.
func (a lateWriter) lastSeen(v Version) (last []ancestorRef, isSure bool) {
	line := v.lineage()
	mayHaveSeenMore := a.mayHaveSeenMore && line.isIncomplete
	before := dotSet{}
	hasUnknownParents, isHidden := false, false
	for _, s := range slices.Backward(line.steps) {
		isLast := !s.linear && !before.has(s.Dot) || len(last) == 0
		switch {
		case !a.seen.Covers(s.Dot):
			isHidden = isHidden || a.seen[s.Dot.Actor] == 0 && a.hasRetired(s.Dot.Actor)
			continue
		case isHidden, mayHaveSeenMore, isLast && hasUnknownParents, isLast && len(last) == maxAncestors-1:
			return nil, false
		case isLast:
			last = append(last, s.ancestorRef)
		}
		if s.linear {
			return a.confirm(v, last, true)
		}
		before.add(s.parents)
		hasUnknownParents = hasUnknownParents || len(s.parents) == 0
	}
	switch {
	case isHidden, !line.fromRoot && len(last) > 0:
		return nil, false
	case !line.fromRoot:
		return a.readBeforeHole(v)
	}
	return a.confirm(v, last, !mayHaveSeenMore)
}

// confirm returns what the author seems to have seen last of those that v comes from, if that agrees with what it has read: these, or what other versions here come from.
// Else what it has read came in between, and may be named nowhere.
func (a lateWriter) confirm(v Version, last []ancestorRef, isSure bool) ([]ancestorRef, bool) {
	switch {
	case a.isReadInferred:
		return oldestFirst(last), isSure
	case a.read == nil:
		return nil, false
	}
	for _, r := range a.read {
		isOther := func(descendant Version) bool { return descendant.Dot != v.Dot }
		if !slices.ContainsFunc(last, func(e ancestorRef) bool { return e.Dot == r.Dot }) && !slices.ContainsFunc(r.descendants, isOther) {
			return nil, false
		}
	}
	for _, e := range last {
		comesFrom := func(descendant Version) bool {
			return descendant.Dot != v.Dot && (descendant.Dot == e.Dot || descendant.lineage().has(e.Version))
		}
		isKnown := func(r readVersion) bool { return r.Dot == e.Dot || slices.ContainsFunc(r.descendants, comesFrom) }
		if !slices.ContainsFunc(a.read, isKnown) {
			return nil, false
		}
	}
	return oldestFirst(last), isSure
}

// oldestFirst returns elders, given from the last to the first, in their order, and takes the values of several away: none of them is a base.
func oldestFirst(refs []ancestorRef) []ancestorRef {
	slices.Reverse(refs)
	if len(refs) > 1 {
		for i, e := range refs {
			refs[i] = ancestorRef{Ancestor: &Ancestor{Version: Version{Dot: e.Dot, Stamp: e.Stamp}, Lacks: true}}
		}
	}
	return refs
}
