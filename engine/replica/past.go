package replica

import (
	"cmp"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
)

// A version remembers which versions its author overwrote, so that whoever judges a conflict can tell what each side has changed: its past. A past is
// fixed at birth, by the author, and travels with the version. So the base of siblings is a function of the siblings alone, and the same everywhere.
// What overwrites a version adds it to the past that it takes over; older ones are left out as follows.
//
//   - Once a version is known to be everywhere, what came before it is no base of anything that is written from then on.
//   - Of more than maxAncestors the oldest and the newest are kept: where a split began, and what just happened. Between them is a gap.
//   - A past goes altogether once its version stands alone and nothing concurrent can be under way any more, see CollectPasts. Replicas do that at
//     different times. Until then no concurrent version can arrive that they would judge differently; a write with an old context is made where both are
//     known, and its object brings the other version with its past.
//   - Members that are forgotten are not waited for. When one comes back with a concurrent version, some replicas have forgotten the past of the other,
//     and some have not. So a replica remembers that it has forgotten a past, which no version without a past has: then it does not know whether there is
//     a base, and asks for it as for a value that it lacks.
//
// What an author needs to know beyond that, who has read a version long ago, each replica remembers for itself: see trail.

const (
	// maxAncestors is how many versions a past names at most.
	maxAncestors = 8
	// oldestAncestors is how many of these are the oldest, before a gap.
	oldestAncestors = 5
	// maxAncestryBytes bounds the values of a past: an object travels whole, in one message.
	maxAncestryBytes = 2 << 20
)

// Ancestor is a version that was overwritten.
type Ancestor struct {
	Version

	// Lacks says that the value is not known here.
	Lacks bool
}

// Ancestry is what a version has overwritten, as far as that is remembered: in the order of stamps, then dots. It is never changed. One without elders was
// forgotten here, unless it is first.
type Ancestry struct {
	ancestors []ancestorRef
	// gap is 0, or the number of elders before which nothing is left out; what is left out after them has succeeded all of these.
	gap int
	// fromRoot says that nothing came before the elders: the key began with them, or with the version itself.
	fromRoot bool
	// isCandidate and trail belong to the replica, and are looked at under its lock alone. isCandidate says that no trail is left: the past waits to be forgotten.
	isCandidate bool
	history     *history
}

// ancestorRef is one version of a past. It is sole when each earlier one in the past precedes it, and each later one succeeds it.
type ancestorRef struct {
	*Ancestor

	linear bool
}

func (v Version) compareAge(w Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, w.Stamp), v.Dot.Compare(w.Dot))
}

// isForgotten reports whether there was a past, which is not remembered here.
func (p *Ancestry) isForgotten() bool {
	return p != nil && len(p.ancestors) == 0 && !p.fromRoot
}

// isRoot reports whether there was nothing to overwrite.
func (p *Ancestry) isRoot() bool {
	return p != nil && len(p.ancestors) == 0 && p.fromRoot
}

func (v Version) withoutAncestry() Version {
	v.Past, v.Ends = nil, Instant{}
	return v
}

// list returns the elders, also of no past.
func (p *Ancestry) list() []ancestorRef {
	if p == nil {
		return nil
	}
	return p.ancestors
}

// search returns the place of the version in the past, or where it would be.
func (p *Ancestry) search(v Version) (int, bool) {
	refs := p.list()
	i := sort.Search(len(refs), func(i int) bool {
		e := refs[i]
		return e.Stamp > v.Stamp || e.Stamp == v.Stamp && e.Dot.Compare(v.Dot) >= 0
	})
	return i, i < len(refs) && refs[i].Stamp == v.Stamp && refs[i].Dot == v.Dot
}

func (p *Ancestry) isLinear(v Version) bool {
	i, found := p.search(v)
	return found && p.ancestors[i].linear
}

// ancestryOf returns the past of a local write over old that leaves some versions.
func (r *Replica) ancestryOf(w *Write, old *entry, kept []Version) *Ancestry {
	isAhead := r.isAheadOfReplica(w, old) // the writer may have seen, and overwritten, what is not known here
	switch {
	case len(kept) > 0 && len(w.Context)+len(w.Over) == 0:
		return r.rootAncestry
	case len(kept) > 0:
		return r.lateWriterOf(*w, *old).ancestry(old.Versions, kept, isAhead)
	case len(old.Versions) == 0 && !isAhead && len(w.Over) == 0 && (w.Read == nil || *w.Read == ""):
		return r.rootAncestry
	case len(old.Versions) == 0, isAhead && len(old.Versions) > 1:
		return nil
	}
	out := r.ancestryOver(old.Versions)
	out.limit()
	switch {
	case len(out.ancestors) == 0:
		return nil
	case isAhead && !out.endsInGap():
		out.cut(len(out.ancestors) - 1)
		out.gap, out.fromRoot = 1, false
	}
	return out
}

// ancestryOver returns the past of what overwrites all these versions, without what is of no use.
func (r *Replica) ancestryOver(vs []Version) *Ancestry {
	if len(vs) > 1 {
		out := union(successorAncestries(vs))
		out.cut(r.numObsolete(out.ancestors))
		return &out
	}
	if v := &vs[0]; r.isFullyReplicated(v.Dot) { // as below, without a look at its elders
		out := newAncestry(1)
		out.fromRoot, out.ancestors[0] = v.Past.isRoot(), ancestorRef{&Ancestor{Version: v.withoutAncestry()}, true}
		return out
	}
	var buf [maxAncestors + 1]ancestorRef
	line := successorAncestry(vs[0], buf[:0])
	return line.from(r.numObsolete(line.ancestors))
}

// successorAncestries returns the pasts of what overwrites one of the versions each.
func successorAncestries(vs []Version) []Ancestry {
	lines := make([]Ancestry, len(vs))
	for i, v := range vs {
		lines[i] = successorAncestry(v, nil)
	}
	return lines
}

// successorAncestry returns the past of what overwrites v, with the elders appended to room.
func successorAncestry(v Version, buf []ancestorRef) (p Ancestry) {
	refs := v.Past.list()
	if n := len(refs); v.Past.endsInGap() || n > 0 && refs[n-1].compareAge(v) >= 0 {
		refs = nil // of a stamp that the audit has corrected nothing is known
	}
	if len(refs) > 0 {
		p.gap, p.fromRoot = v.Past.gap, v.Past.fromRoot
	} else {
		p.fromRoot = v.Past.isRoot()
	}
	p.ancestors = append(append(buf, refs...), ancestorRef{&Ancestor{Version: v.withoutAncestry()}, true})
	return p
}

// from returns a copy of the past without the oldest n.
func (p *Ancestry) from(n int) *Ancestry {
	out := newAncestry(len(p.ancestors) - n)
	out.gap, out.fromRoot = max(p.gap-n, 0), p.fromRoot && n == 0
	copy(out.ancestors, p.ancestors[n:])
	return out
}

// newAncestry returns a past with room for n elders, in one allocation.
func newAncestry(n int) *Ancestry {
	switch {
	case n <= 1:
		p := &ancestryWith[[1]ancestorRef]{}
		return p.in(p.buf[:n])
	case n <= 3:
		p := &ancestryWith[[3]ancestorRef]{}
		return p.in(p.buf[:n])
	default:
		p := &ancestryWith[[maxAncestors + 1]ancestorRef]{}
		return p.in(slices.Grow(p.buf[:0], n)[:n])
	}
}

type ancestryWith[Buf any] struct {
	Ancestry

	buf Buf
}

func (p *Ancestry) in(buf []ancestorRef) *Ancestry {
	p.ancestors = buf
	return p
}

// endsInGap reports whether nothing is known of what came after the elders.
func (p *Ancestry) endsInGap() bool {
	return p != nil && p.gap > 0 && p.gap == len(p.ancestors)
}

// union joins the lines of siblings.
func union(lines []Ancestry) Ancestry {
	out := Ancestry{fromRoot: !slices.ContainsFunc(lines, func(line Ancestry) bool { return !line.fromRoot })}
	end, gaps := commonGapStart(lines)
	for _, line := range lines {
		refs := line.ancestors
		if gaps && end == nil {
			refs, out.fromRoot = refs[max(len(refs)-1, 0):], false
		}
		for _, e := range refs {
			out.insert(e, lines)
		}
	}
	if end != nil {
		i, _ := out.search(end.Version)
		out.gap = i + 1
	}
	return out
}

// commonGapStart returns the last elder before the first gap, if it is sole in all lines: then what is left out of any has succeeded it. gaps says whether
// there are any.
func commonGapStart(lines []Ancestry) (end *Ancestor, gaps bool) {
	for _, line := range lines {
		if line.gap > 0 && (end == nil || line.ancestors[line.gap-1].compareAge(end.Version) < 0) {
			end = line.ancestors[line.gap-1].Ancestor
		}
	}
	if end == nil {
		return nil, false
	}
	if slices.ContainsFunc(lines, func(line Ancestry) bool { return !line.isLinear(end.Version) }) {
		return nil, true
	}
	return end, true
}

// insert adds an elder of one of the lines.
func (p *Ancestry) insert(e ancestorRef, lines []Ancestry) {
	i, found := p.search(e.Version)
	if found {
		return
	}
	e.linear = !slices.ContainsFunc(lines, func(line Ancestry) bool { return !line.isLinear(e.Version) })
	p.ancestors = slices.Insert(p.ancestors, i, e)
}

// numObsolete returns how many of the elders are older than a version that is everywhere.
func (r *Replica) numObsolete(refs []ancestorRef) int {
	for i := len(refs) - 1; i > 0; i-- {
		if refs[i].linear && r.isFullyReplicated(refs[i].Dot) {
			return i
		}
	}
	return 0
}

// cut leaves out the oldest n.
func (p *Ancestry) cut(n int) {
	p.fromRoot = p.fromRoot && n == 0
	p.ancestors = p.ancestors[n:]
	p.gap = max(p.gap-n, 0)
}

// limit leaves out what a past has beyond maxAncestors and maxAncestryBytes: what follows the oldest, as far as it succeeds these, or the oldest.
func (p *Ancestry) limit() {
	for len(p.ancestors) > maxAncestors || p.size() > maxAncestryBytes {
		for k := min(oldestAncestors, len(p.ancestors)-1); k > 0 && p.gap == 0; k-- {
			if p.ancestors[k-1].linear {
				p.gap = k
			}
		}
		switch p.gap {
		case 0:
			p.cut(1)
		case len(p.ancestors):
			p.dropLast()
		default:
			p.ancestors = slices.Delete(p.ancestors, p.gap, p.gap+1)
		}
	}
}

// dropLast leaves out the last elder before a gap that ends the past, and those before it that did not stand alone.
func (p *Ancestry) dropLast() {
	p.ancestors = p.ancestors[:len(p.ancestors)-1]
	for len(p.ancestors) > 0 && !p.ancestors[len(p.ancestors)-1].linear {
		p.ancestors = p.ancestors[:len(p.ancestors)-1]
	}
	p.gap = len(p.ancestors)
}

// size is how many bytes the values have.
func (p *Ancestry) size() (bytes int) {
	for _, e := range p.ancestors {
		bytes += len(e.Value)
	}
	return bytes
}

// isFullyReplicated reports whether all members that were known at the last collection are known to have the mutation. That it has left the log says nothing:
// the log is bounded.
func (r *Replica) isFullyReplicated(d clock.Dot) bool {
	return r.members != nil && !slices.ContainsFunc(r.members, func(member clock.Actor) bool { return !r.Knows(member, d) })
}

// canOmitValues reports whether a mutation that leaves these versions may travel without the values of their pasts. Who lacks the value of something that a lean
// mutation has overwritten lacks the mutation which wrote that, does not take it for known now if this one travels alone, and gets it by repair, with the
// value: see packFor. What siblings have overwritten is needed at once, and always travels.
func (r *Replica) canOmitValues(vs []Version, isSingleCovering bool) bool {
	return len(vs) == 1 && (isSingleCovering || !slices.ContainsFunc(vs[0].Past.list(), func(e ancestorRef) bool { return !r.isFullyReplicated(e.Dot) }))
}

// mergeAncestries gives versions, which were merged out of old and of what has arrived, their pasts: also those of a conflict that the other replica still has,
// and all values that are known here or have come. The values that arrived are copied.
func mergeAncestries(merged, old, arrived []Version) {
	for i, v := range merged {
		mine, theirs := ancestryOfDot(old, v.Dot), ancestryOfDot(arrived, v.Dot)
		switch {
		case mine != nil && mine.lacksValues():
			p := mine.withValues(old, arrived)
			p.history, p.isCandidate = mine.history, mine.isCandidate
			merged[i].Past = p
		case mine == nil && (theirs.isForgotten() || theirs.isRoot()):
			merged[i].Past = theirs
		case len(mine.list()) == 0 && len(theirs.list()) > 0 && (len(merged) > 1 || !hasDot(old, v.Dot)):
			merged[i].Past = theirs.withValues(old, arrived)
		}
	}
}

func ancestryOfDot(vs []Version, d clock.Dot) *Ancestry {
	if i := slices.IndexFunc(vs, func(v Version) bool { return v.Dot == d }); i >= 0 {
		return vs[i].Past
	}
	return nil
}

func (p *Ancestry) lacksValues() bool {
	return slices.ContainsFunc(p.overwritten(), func(e ancestorRef) bool { return e.Lacks })
}

// withValues returns a copy of the past, with the values that old has, and copies of those that have arrived.
func (p *Ancestry) withValues(old, arrived []Version) *Ancestry {
	out := p.from(0)
	for i, e := range out.ancestors {
		if held := ancestorIn(old, e.Version); held != nil {
			out.ancestors[i].Ancestor = held
		} else if came := ancestorIn(arrived, e.Version); came != nil {
			v := came.withoutAncestry()
			v.Value = slices.Clone(v.Value)
			out.ancestors[i].Ancestor = &Ancestor{Version: v}
		} else {
			out.ancestors[i].Ancestor = &Ancestor{Version: e.Version, Lacks: true} // e may share its memory with values that have arrived
		}
	}
	return out
}

// ancestorIn returns what versions have of v, themselves or in their pasts, with its value; nil for none.
func ancestorIn(vs []Version, v Version) *Ancestor {
	for _, held := range vs {
		if held.Dot == v.Dot && held.Stamp == v.Stamp {
			return &Ancestor{Version: held.withoutAncestry()}
		}
		if i, found := held.Past.search(v); found && !held.Past.ancestors[i].Lacks {
			return held.Past.ancestors[i].Ancestor
		}
	}
	return nil
}
