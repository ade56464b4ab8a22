package replica

import (
	"cmp"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// A three-way merge needs the base of a conflict: the nearest common ancestor of its siblings. Dots
// and contexts show that versions are concurrent but not what they replaced, so each version also
// carries its ancestry, a short list of the versions that it overwrote.
//
// The writing node determines the ancestry, and it is replicated with the version. The base is
// therefore a function of the siblings alone, and every replica computes the same one (see
// ancestry_base.go). A write takes over the ancestry of the version that it overwrites and appends
// that version. These rules keep the list short:
//
//   - Once a version is fully replicated, nothing older can be the base of a later write, so older
//     entries are dropped.
//   - Beyond maxAncestors entries, the oldest and the newest are kept, with a gap between them. The
//     oldest show where a network split began, and the newest serve writes that race each other.
//   - The whole ancestry is forgotten once its version has no siblings and is causally stable (see
//     CollectAged). Replicas do this at different times, which is safe because no concurrent
//     version can still be in flight. A client may still write with an old context, but the node
//     that takes that write sends both siblings to its peers, with their ancestries.
//   - Stability ignores members that the cluster has forgotten. If one returns with a concurrent
//     version, only some replicas may still have the other version's ancestry. A forgotten ancestry
//     is therefore distinct from an empty one: the replica knows that a base may exist, and asks
//     its peers for it as it would for a missing value.
//
// A client that writes long after it read needs more than this; see ancestry_late_write.go and
// ancestry_history.go.
//
// The ancestry files use three similar words for different things:
//
//   - An ancestry is the short list that is replicated with a version. It may have a gap.
//   - A lineage is the complete list of a version's ancestors since some point in time.
//   - A history is a lineage that one replica keeps locally for some minutes.
//
// An ancestor is called linear if it was not concurrent with any other ancestor in the list.

const (
	// maxAncestors is the maximum length of an ancestry.
	maxAncestors = 8
	// oldestAncestors is how many entries are kept before the gap.
	oldestAncestors = 5
	// maxAncestryBytes limits the values in an ancestry, since an object must fit into one message.
	maxAncestryBytes = 2 << 20
)

// Ancestor is a version that has been overwritten.
type Ancestor struct {
	Version

	// Lacks is set if this replica does not have the value.
	Lacks bool
}

// Ancestry lists the versions that a version overwrote, directly or indirectly, as far as they are
// remembered. The list is sorted by timestamp and then by dot, and is immutable. An empty list
// means that the version overwrote nothing if fromRoot is set, and that the ancestry has been
// forgotten otherwise.
type Ancestry struct {
	ancestors []ancestorRef
	// gap, unless 0, is the index at which entries were left out. The omitted versions descend from
	// all entries before that index, and are older than all entries after it.
	gap int
	// fromRoot is set if nothing precedes the list: the key was created by these ancestors or, if
	// there are none, by the version itself.
	fromRoot bool
	// hasOnlyMetadata is set if the version has no ancestry, and this one exists only for metadata.
	hasOnlyMetadata bool
	// The fields from here to history are local to the replica and guarded by its lock. isCandidate is set
	// once the history is gone and the ancestry is waiting to be forgotten.
	isCandidate bool
	// numLogged is an upper bound on the number of the history's steps in the step log, and 0 if it
	// has none there. lastLogged is the position of the newest.
	numLogged  uint32
	lastLogged uint64
	history    *history
	// metadata is that of the version itself, or nil; see metadata.go.
	metadata *merge.Metadata
}

// ancestorRef is one entry of an ancestry. It is linear if it was not concurrent with any other
// entry: it descends from all earlier ones, and all later ones descend from it.
type ancestorRef struct {
	*Ancestor

	linear bool
}

func (v Version) compareAge(w Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, w.Stamp), v.Dot.Compare(w.Dot))
}

// isNone reports whether the version has no ancestry, not even an empty one.
func (anc *Ancestry) isNone() bool { return anc == nil || anc.hasOnlyMetadata }

// isForgotten reports whether the version had an ancestry that this replica no longer has.
func (anc *Ancestry) isForgotten() bool {
	return !anc.isNone() && len(anc.ancestors) == 0 && !anc.fromRoot
}

// isRoot reports whether the version is known to have overwritten nothing.
func (anc *Ancestry) isRoot() bool {
	return anc != nil && len(anc.ancestors) == 0 && anc.fromRoot
}

func (v Version) withoutAncestry() Version {
	v.Past, v.Ends, v.EditTime = nil, Instant{}, Instant{}
	return v
}

// list returns the entries. anc may be nil.
func (anc *Ancestry) list() []ancestorRef {
	if anc == nil {
		return nil
	}
	return anc.ancestors
}

// search returns the index of v in the list, or its insertion point.
func (anc *Ancestry) search(v Version) (int, bool) {
	refs := anc.list()
	i := sort.Search(len(refs), func(i int) bool {
		e := refs[i]
		return e.Stamp > v.Stamp || e.Stamp == v.Stamp && e.Dot.Compare(v.Dot) >= 0
	})
	return i, i < len(refs) && refs[i].Stamp == v.Stamp && refs[i].Dot == v.Dot
}

func (anc *Ancestry) isLinear(v Version) bool {
	i, found := anc.search(v)
	return found && anc.ancestors[i].linear
}

// ancestryOf returns the ancestry for a local write. old is the key before the write, and kept is
// those of its versions that the write does not replace.
func (r *Replica) ancestryOf(w *Write, old *entry, kept []Version) *Ancestry {
	isAhead := r.isAheadOfReplica(w, old) // the client may have seen, and overwritten, versions unknown here
	createsKey := len(old.Versions) == 0 && !isAhead && w.hasReadNoVersion()
	hasUnknownOrder := isAhead && len(old.Versions) > 1
	switch {
	case w.OmitsAncestry:
		return nil
	case len(kept) > 0 && len(w.Context)+len(w.Over) == 0:
		// The client has seen nothing, so it has created the key independently of the versions that stay.
		return r.rootAncestry
	case len(kept) > 0:
		// This is a late write; see ancestry_late_write.go.
		r.histories.extract(old.at, old.Versions...)
		return r.lateWriterOf(*w, *old).ancestry(old.Versions, kept, isAhead)
	case createsKey:
		return r.rootAncestry
	case len(old.Versions) == 0, hasUnknownOrder:
		// The client may have overwritten versions that are gone, or that have not arrived. No base is better than a
		// wrong one.
		return nil
	}
	out := r.ancestryOver(old.Versions)
	out.limit()
	switch {
	case len(out.ancestors) == 0:
		return nil
	case isAhead && !out.endsInGap():
		// The client may have read, at another node, a successor of the version here. The gap says that more may lie
		// between the two, or the older one would be taken for the nearest common ancestor.
		out.cut(len(out.ancestors) - 1)
		out.gap, out.fromRoot = 1, false
	}
	return out
}

// hasReadNoVersion reports whether the write's token names no version, and no retired actor that may have had one.
func (w *Write) hasReadNoVersion() bool { return len(w.Over) == 0 && (w.Read == nil || *w.Read == "") }

// ancestryOver returns the ancestry of a write that overwrites all of vs, without obsolete entries.
func (r *Replica) ancestryOver(vs []Version) *Ancestry {
	if len(vs) > 1 {
		out := union(successorAncestries(vs))
		out.cut(r.numObsolete(out.ancestors))
		return &out
	}
	if v := &vs[0]; r.isFullyReplicated(v.Dot) { // fast path: all of v's own ancestors are obsolete
		return ancestryWithParent(v, v.Past.isRoot())
	}
	var buf [maxAncestors + 1]ancestorRef
	line := successorAncestry(vs[0], buf[:0])
	return line.from(r.numObsolete(line.ancestors))
}

// ancestryWithParent returns an ancestry whose only entry is v, in a single allocation.
func ancestryWithParent(v *Version, fromRoot bool) *Ancestry {
	p := &struct {
		ancestryWith[[1]ancestorRef]

		parent Ancestor
	}{}
	p.parent.Version = v.withoutAncestry()
	p.fromRoot, p.buf[0] = fromRoot, ancestorRef{&p.parent, true}
	return p.in(p.buf[:])
}

// successorAncestries returns the successorAncestry of each version.
func successorAncestries(vs []Version) []Ancestry {
	lines := make([]Ancestry, len(vs))
	for i, v := range vs {
		lines[i] = successorAncestry(v, nil)
	}
	return lines
}

// successorAncestry returns the ancestry of a write that overwrites only v. The entries are
// appended to buf.
func successorAncestry(v Version, buf []ancestorRef) (p Ancestry) {
	refs := v.Past.list()
	isOutOfOrder := len(refs) > 0 && refs[len(refs)-1].compareAge(v) >= 0 // the audit has corrected v's timestamp
	if v.Past.endsInGap() || isOutOfOrder {
		refs = nil
	}
	if len(refs) > 0 {
		p.gap, p.fromRoot = v.Past.gap, v.Past.fromRoot
	} else {
		p.fromRoot = v.Past.isRoot()
	}
	p.ancestors = append(append(buf, refs...), ancestorRef{&Ancestor{Version: v.withoutAncestry()}, true})
	return p
}

// from returns a copy of the ancestry without its n oldest entries.
func (anc *Ancestry) from(n int) *Ancestry {
	out := newAncestry(len(anc.ancestors) - n)
	out.gap, out.fromRoot = max(anc.gap-n, 0), anc.fromRoot && n == 0
	copy(out.ancestors, anc.ancestors[n:])
	return out
}

// newAncestry returns an ancestry with n zero entries, normally in a single allocation.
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

func (anc *Ancestry) in(buf []ancestorRef) *Ancestry {
	anc.ancestors = buf
	return anc
}

// endsInGap reports whether it is unknown what came between the last entry and the version itself.
func (anc *Ancestry) endsInGap() bool {
	return anc != nil && anc.gap > 0 && anc.gap == len(anc.ancestors)
}

// union merges the successor ancestries of several siblings.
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
		out.widenGap(lines)
	}
	return out
}

// widenGap drops the entries after the gap that are older than something that one of lines has omitted.
func (anc *Ancestry) widenGap(lines []Ancestry) {
	for _, line := range lines {
		if line.gap > 0 && !line.endsInGap() {
			next, _ := anc.search(line.ancestors[line.gap].Version)
			anc.ancestors = slices.Delete(anc.ancestors, anc.gap, next)
		}
	}
}

// commonGapStart returns the entry just before the earliest gap, provided that it is linear in all
// the ancestries, so that everything omitted from any of them descends from it. gaps reports
// whether any of them has a gap.
func commonGapStart(lines []Ancestry) (end *Ancestor, gaps bool) {
	for _, line := range lines {
		if line.gap == 0 {
			continue
		}
		if end == nil || line.ancestors[line.gap-1].compareAge(end.Version) < 0 {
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

// insert adds an entry from one of lines. It remains linear only if it is linear in all of them.
func (anc *Ancestry) insert(e ancestorRef, lines []Ancestry) {
	i, found := anc.search(e.Version)
	if found {
		return
	}
	e.linear = !slices.ContainsFunc(lines, func(line Ancestry) bool { return !line.isLinear(e.Version) })
	anc.ancestors = slices.Insert(anc.ancestors, i, e)
}

// numObsolete returns how many entries precede the newest linear one that is fully replicated.
func (r *Replica) numObsolete(refs []ancestorRef) int {
	for i := len(refs) - 1; i > 0; i-- {
		if refs[i].linear && r.isFullyReplicated(refs[i].Dot) {
			return i
		}
	}
	return 0
}

// cut drops the n oldest entries.
func (anc *Ancestry) cut(n int) {
	anc.fromRoot = anc.fromRoot && n == 0
	anc.ancestors = anc.ancestors[n:]
	anc.gap = max(anc.gap-n, 0)
}

// limit shrinks the ancestry to maxAncestors and maxAncestryBytes. It opens a gap after a linear
// entry among the oldest if there is one, and drops the oldest entries otherwise.
func (anc *Ancestry) limit() {
	for len(anc.ancestors) > maxAncestors || anc.size() > maxAncestryBytes {
		for k := min(oldestAncestors, len(anc.ancestors)-1); k > 0 && anc.gap == 0; k-- {
			if anc.ancestors[k-1].linear {
				anc.gap = k
			}
		}
		switch anc.gap {
		case 0:
			anc.cut(1)
		case len(anc.ancestors):
			anc.dropLast()
		default:
			anc.ancestors = slices.Delete(anc.ancestors, anc.gap, anc.gap+1)
		}
	}
}

// dropLast shortens an ancestry that ends in a gap, back to its previous linear entry.
func (anc *Ancestry) dropLast() {
	anc.ancestors = anc.ancestors[:len(anc.ancestors)-1]
	for len(anc.ancestors) > 0 && !anc.ancestors[len(anc.ancestors)-1].linear {
		anc.ancestors = anc.ancestors[:len(anc.ancestors)-1]
	}
	anc.gap = len(anc.ancestors)
}

// size returns the total size of the values in bytes.
func (anc *Ancestry) size() (bytes int) {
	for _, e := range anc.ancestors {
		bytes += len(e.Value)
	}
	return bytes
}

// canOmitValues reports whether an object with these versions may be sent without its ancestors'
// values. It must have only one version, since a conflict needs its base at once. It is then enough
// that all ancestors are fully replicated.
//
// It is also enough that the object carries a single covering write (see pending.covering), because
// that is sent without the dots of its ancestors. A receiver that lacks an ancestor's value then
// still lacks its dot, and gets both through repair (see packFor).
func (r *Replica) canOmitValues(vs []Version, isSingleCovering bool) bool {
	return len(vs) == 1 && (isSingleCovering || !slices.ContainsFunc(vs[0].Past.list(), func(e ancestorRef) bool { return !r.isFullyReplicated(e.Dot) }))
}

// mergeAncestries sets the ancestries of merged, the result of merging the local versions old with
// those that arrived. It restores a forgotten ancestry from the peer's copy if there is a conflict,
// and fills in every ancestor's value that either side has. Values from the peer are copied.
// Each version keeps its metadata.
func mergeAncestries(merged, old, arrived []Version) {
	for i, v := range merged {
		mine, theirs := ancestryOfDot(old, v.Dot), ancestryOfDot(arrived, v.Dot)
		isTheirsEmpty := theirs.isForgotten() || theirs.isRoot()
		isOnlyTheirsListed := len(mine.list()) == 0 && len(theirs.list()) > 0
		switch {
		case mine != nil && mine.lacksValues():
			p := mine.withValues(old, arrived)
			p.history, p.isCandidate = mine.history, mine.isCandidate
			merged[i].Past = p
		case mine.isNone() && isTheirsEmpty:
			merged[i].Past = theirs
		case isOnlyTheirsListed && needsAncestry(v, merged, old):
			merged[i].Past = theirs.withValues(old, arrived)
		}
		metadata := mine.storedMetadata()
		if theirs.storedMetadata() != nil && !hasDot(old, v.Dot) {
			metadata = theirs.metadata
		}
		merged[i].Past = merged[i].Past.withMetadata(metadata)
	}
}

// needsAncestry reports whether a merged version is new here, or has siblings. A sole version that this replica
// had before has forgotten its ancestry on purpose.
func needsAncestry(v Version, merged, old []Version) bool {
	return len(merged) > 1 || !hasDot(old, v.Dot)
}

func ancestryOfDot(vs []Version, d clock.Dot) *Ancestry {
	if i := slices.IndexFunc(vs, func(v Version) bool { return v.Dot == d }); i >= 0 {
		return vs[i].Past
	}
	return nil
}

func (anc *Ancestry) lacksValues() bool {
	return slices.ContainsFunc(anc.overwritten(), func(e ancestorRef) bool { return e.Lacks })
}

// withValues returns a copy of the ancestry that shares the values found in old and copies those
// found in arrived.
func (anc *Ancestry) withValues(old, arrived []Version) *Ancestry {
	listsOnlyParent := len(anc.ancestors) == 1 && anc.gap == 0
	overwritesSoleVersion := listsOnlyParent && len(old) == 1 && anc.isLinear(old[0])
	if overwritesSoleVersion { // the usual case, which takes one allocation
		return ancestryWithParent(&old[0], anc.fromRoot)
	}
	out := anc.from(0)
	for i, e := range out.ancestors {
		if held := ancestorIn(old, e.Version); held != nil {
			out.ancestors[i].Ancestor = held
		} else if came := ancestorIn(arrived, e.Version); came != nil {
			v := came.withoutAncestry()
			v.Value = slices.Clone(v.Value)
			out.ancestors[i].Ancestor = &Ancestor{Version: v}
		} else {
			// The entry may share memory with the incoming message.
			out.ancestors[i].Ancestor = &Ancestor{Version: e.Version, Lacks: true}
		}
	}
	return out
}

// ancestorIn looks for v, with its value, among vs and their ancestors. It returns nil if there is
// none.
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
