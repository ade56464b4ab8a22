package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// A late write is a write whose context does not cover all current versions of the key, typically
// because its client read the key some time ago. It becomes a sibling of the versions that it has
// not seen. To give that conflict a base, the write works out from the local history (see
// ancestry_history.go) which version its client read, and records the answer in its ancestry:
//
//   - The first entry is a marker: the dot of one surviving sibling, with timestamp zero, which no
//     real version has.
//   - It is followed by the last version in that sibling's lineage that the client had seen, or by
//     several if they were concurrent.
//   - fromRoot is set if the client had seen nothing but these versions and their ancestors.
//
// The list ends in a gap. Nodes of level 1 therefore read it as an ancestry whose end is
// unknown, and find no base.

// isLateWrite reports whether the ancestry starts with the marker of a late write.
func (anc *Ancestry) isLateWrite() bool {
	return len(anc.list()) > 0 && anc.ancestors[0].Stamp == 0
}

// overwritten returns the ancestors without the late-write marker.
func (anc *Ancestry) overwritten() []ancestorRef {
	if anc.isLateWrite() {
		return anc.ancestors[1:]
	}
	return anc.list()
}

// lateWriter is what is known about the client of a late write.
type lateWriter struct {
	seen clock.Context
	// read lists the versions that the client read, or is nil if its token does not say, like
	// those of level 1. isReadInferred is set in that case,
	// and what the client read is inferred from seen.
	read           []readVersion
	isReadInferred bool
	// mayHaveSeenMore is set if the client may have seen ancestors of the current versions that
	// have not arrived here yet.
	mayHaveSeenMore bool
	// hasRetired reports whether an actor has been removed from the clocks. A context obtained
	// since then does not show whether the client saw that actor's versions.
	hasRetired func(clock.Actor) bool
}

// readVersion is a version that the client read, with the current versions that are that version or
// descend from it.
type readVersion struct {
	clock.Dot

	descendants []Version
}

// lateWriterOf describes the client of a write over old.
func (r *Replica) lateWriterOf(w Write, old entry) lateWriter {
	// A client has read a version that no history here records. Its context alone would suggest an older one as the base,
	// and a sum would count the edits between them twice. So the engine, which sets Origin, prefers no base. Only programs that
	// use this package without Origin get the inferred one, as in all releases.
	isReadInferred := w.Read == nil && !w.Origin
	a := lateWriter{seen: w.seen(), isReadInferred: isReadInferred, mayHaveSeenMore: r.mayHideAncestors(old.Context, w.Context), hasRetired: r.hasRetired}
	isHashed := w.Read != nil && *w.Read != "" && w.Read.Dots() == nil // such a tag does not list its dots
	if w.Read == nil || isHashed {
		return a
	}
	a.read = []readVersion{}
	for _, d := range w.Read.Dots() {
		a.read = append(a.read, readVersion{d, descendantsOf(d, old.Versions)})
	}
	return a
}

// descendantsOf returns the versions in vs that have the dot d or descend from it. Lineages are
// long and sorted by timestamp, so the first one that contains d supplies the timestamp for a
// binary search in the others.
func descendantsOf(d clock.Dot, vs []Version) (descendants []Version) {
	var it *Ancestor
	for _, v := range vs {
		steps := v.lineage().steps
		if it == nil {
			if at := slices.IndexFunc(steps, func(s step) bool { return s.Dot == d }); at >= 0 {
				it = steps[at].Ancestor
			}
		}
		isDescendant := it != nil && v.lineage().has(it.Version)
		if v.Dot == d || isDescendant {
			descendants = append(descendants, v)
		}
	}
	return descendants
}

// mayHideAncestors reports whether a version with the given stored context may descend from
// versions that have not arrived here but that the client's context covers.
func (r *Replica) mayHideAncestors(stored, ctx clock.Context) bool {
	for a := range stored {
		if ctx[a] > r.clock.Base(a) {
			return true
		}
	}
	return false
}

func (r *Replica) hasRetired(a clock.Actor) bool { return r.clock.Entry(a).Max() == 0 }

// seen returns everything that the writer has seen, including mutations of retired actors.
func (w Write) seen() clock.Context {
	if len(w.Over) == 0 {
		return w.Context
	}
	all := w.Context.Clone()
	all.Join(w.Over)
	return all
}

// ancestry returns the ancestry of a late write. old is the key's versions before the write, and
// kept is those that it does not replace. isAhead means that the client has seen mutations that are
// unknown here.
func (lw lateWriter) ancestry(old, kept []Version, isAhead bool) *Ancestry {
	if p := lw.ancestryOverOne(old, kept); p != nil && !isAhead {
		return p
	}
	survivor := kept[max(trunkOf(kept), 0)]
	name := ancestorRef{Ancestor: &Ancestor{Dot: survivor.Dot, Lacks: true}}
	last, isSure := lw.lastSeen(survivor)
	isAll := isSure && !isAhead && len(kept) == len(old) && !slices.ContainsFunc(kept, lw.hasSeenOutside(survivor))
	switch {
	case len(last) == 0:
		// With fromRoot, the marker alone says that the client had seen nothing of the survivor's lineage. Without it,
		// what the client had read is unknown, and no replica finds a base.
		return &Ancestry{ancestors: []ancestorRef{name}, gap: 1, fromRoot: isSure}
	case len(last) == 1:
		last[0].linear = last[0].linear && isAll
	case !isAll:
		return &Ancestry{ancestors: []ancestorRef{name}, gap: 1}
	}
	return &Ancestry{ancestors: append([]ancestorRef{name}, last...), gap: 1 + len(last), fromRoot: isAll}
}

// hasSeenOutside returns a predicate that reports whether the client may have seen a part of a
// version's lineage that is not also in the lineage of survivor.
func (lw lateWriter) hasSeenOutside(survivor Version) func(Version) bool {
	w := survivor.lineageThrough()
	return func(v Version) bool {
		last, isSure := lw.lastSeen(v)
		return !isSure || slices.ContainsFunc(last, func(e ancestorRef) bool { return !w.has(e.Version) })
	}
}

// ancestryOverOne returns an ordinary ancestry if the client has seen exactly one of the old
// versions and nothing outside its lineage. Otherwise it returns nil.
func (lw lateWriter) ancestryOverOne(old, kept []Version) *Ancestry {
	if len(kept)+1 != len(old) {
		return nil
	}
	one := old[slices.IndexFunc(old, func(v Version) bool { return !hasDot(kept, v.Dot) })]
	if one.Past.endsInGap() {
		return nil
	}
	if slices.ContainsFunc(kept, lw.hasSeenOutside(one)) {
		return nil
	}
	out := successorAncestry(one, nil)
	out.limit()
	return &out
}

// lastSeen returns the latest ancestors of v that the client had seen, oldest first. isSure means
// that any other ancestor of v that it had seen precedes these. If there are several, they are
// returned without values.
func (lw lateWriter) lastSeen(v Version) (last []ancestorRef, isSure bool) {
	line := v.lineage()
	mayHaveSeenMore := lw.mayHaveSeenMore && line.isIncomplete
	before := dotSet{}
	hasUnknownParents, isHidden := false, false
	for _, s := range slices.Backward(line.steps) {
		isLast := !s.linear && !before.has(s.Dot) || len(last) == 0
		// After a step whose parents are unknown, this one may be among them, and so not be one of the latest.
		cannotBeListed := isLast && (hasUnknownParents || len(last) == maxAncestors-1)
		mayHaveSeenLater := isHidden || mayHaveSeenMore
		switch {
		case !lw.seen.Covers(s.Dot):
			isHidden = isHidden || lw.mayHaveSeenRetired(s.Dot.Actor)
			continue
		case mayHaveSeenLater, cannotBeListed:
			return nil, false
		case isLast:
			last = append(last, s.ancestorRef)
		}
		if s.linear {
			return lw.confirm(v, last, true)
		}
		before.add(s.parents)
		hasUnknownParents = hasUnknownParents || len(s.parents) == 0
	}
	switch {
	case isHidden:
		return nil, false
	case !line.fromRoot && len(last) > 0:
		// The history has ended among concurrent steps. The client may have seen another, which has been trimmed.
		return nil, false
	case !line.fromRoot:
		return lw.readBeforeHole(v)
	}
	return lw.confirm(v, last, !mayHaveSeenMore)
}

// mayHaveSeenRetired reports whether the client may have seen an actor's versions although its context lacks them.
// A context that was issued after the actor was retired does not name it.
func (lw lateWriter) mayHaveSeenRetired(a clock.Actor) bool {
	return lw.seen[a] == 0 && lw.hasRetired(a)
}

// confirm checks the result of lastSeen against the versions that the client says it read. Each of
// those must be in last, or lead to a current version other than v. Conversely, each entry of last
// must have been read, or lead to such another version. Otherwise the client read an intermediate
// version that may not be recorded anywhere, and the result is unknown.
func (lw lateWriter) confirm(v Version, last []ancestorRef, isSure bool) ([]ancestorRef, bool) {
	switch {
	case lw.isReadInferred:
		return oldestFirst(last), isSure
	case lw.read == nil:
		return nil, false
	}
	for _, r := range lw.read {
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
		if !slices.ContainsFunc(lw.read, isKnown) {
			return nil, false
		}
	}
	return oldestFirst(last), isSure
}

// oldestFirst reverses a list that is ordered newest first. If it has several entries, none of them
// can be a base, so their values are dropped.
func oldestFirst(refs []ancestorRef) []ancestorRef {
	slices.Reverse(refs)
	if len(refs) > 1 {
		for i, e := range refs {
			refs[i] = ancestorRef{Ancestor: &Ancestor{Dot: e.Dot, Stamp: e.Stamp, Lacks: true}}
		}
	}
	return refs
}
