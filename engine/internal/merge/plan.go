package merge

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// MaxCalls bounds the handler calls of one plan.
const MaxCalls = 8192

// The reasons why siblings cannot be merged.
var (
	// ErrIncomplete means that a record or a value is missing here. Another member may have it.
	ErrIncomplete = errors.New("history incomplete: no connected member has all the edits that led to these versions; " +
		"if a member is down or cut off, wait until it is back before you resolve the key")
	// ErrTooLong means that the plan would exceed MaxCalls.
	ErrTooLong = fmt.Errorf("history too long: merging these versions would take more than %d calls of the handler", MaxCalls)
	// ErrUnknownBase means that the plan has to apply an edit whose base is Unknown.
	ErrUnknownBase = errors.New("base unknown: the value that one of the writers had read is not known")
)

// IsIncompleteReason reports whether a text is that of ErrIncomplete, in any release.
func IsIncompleteReason(reason string) bool { return strings.HasPrefix(reason, "history incomplete:") }

// Plan says how to merge the siblings of a key. It shares only immutable data with the Store.
type Plan struct {
	first   Version
	firstID ID // set only if first is a single edit, which has created the key
	// last is the last value of first, or Absent.
	last   datedLast
	steps  []step
	stamps fieldstamp.List
}

// step applies one edit, or a whole run, to the result so far. The duplicates are first applied to
// the base.
type step struct {
	edit       Version
	base       Version
	duplicates []step
	// last is the last value of the edit, if its role says that it has one.
	last  datedLast
	isRun bool
	// timeOfBase is as in the function TimeOfBase. It comes only from the edit's notes, which version 0.4.0 never gets. So a key's
	// result does not change when the last member is upgraded.
	timeOfBase clock.Timestamp
	// since and until are what the start and the end of a run contain.
	since, until Vector
	id           ID // zero for a run
	// deletesNothing is set for a delete that only cancels the numDeleted steps before it; see plan_creations.go.
	deletesNothing bool
	numDeleted     int
}

// Plan returns the plan for the versions of a key. The errors are ErrIncomplete and ErrTooLong.
func (s *Store) Plan(k *Key) (Plan, error) {
	ranked, ok := s.histories[k.Name].appendRanked(make([]*Record, 0, 4), k.Versions)
	if !ok {
		return Plan{}, ErrIncomplete
	}
	if at := s.histories[k.Name].returnedSibling(ranked[0], ranked); at > 0 {
		ranked[0], ranked[at] = ranked[at], ranked[0]
	}
	return s.planFrom(k, ranked[0], ranked)
}

// appendRanked appends the records of the versions, highest rank first, and reports whether all have one.
func (h *history) appendRanked(ranked []*Record, versions []Version) (_ []*Record, ok bool) {
	for _, v := range versions {
		r := h.find(v.Dot)
		if r == nil {
			return nil, false
		}
		ranked = append(ranked, r)
	}
	slices.SortFunc(ranked, byRank)
	return ranked, true
}

// planFrom returns the plan that begins with one of the ranked siblings.
func (s *Store) planFrom(k *Key, sibling *Record, ranked []*Record) (Plan, error) {
	h := s.histories[k.Name]
	first := h.root(sibling)
	if first.IsPartial || first.Value.Kind == Missing {
		// A partial write has no past, so a plan that began with it could not tell which edits it contains.
		return Plan{}, ErrIncomplete
	}
	p := planner{history: h, key: k, vector: first.Past, origins: newOriginFinder(h, k)}
	p.contained = p.origins.of(first.Dot)
	p.extra.add(first.Dot)
	p.includeOvertaken()
	for _, r := range ranked {
		if err := p.add(r.Dot); err != nil {
			return Plan{}, err
		}
	}
	for _, v := range k.Versions { // only a fallback plan has any without a record
		if err := p.add(v.Dot); err != nil {
			return Plan{}, err
		}
	}
	if p.appliesID && s.awaitsRecord(k) {
		// A client has sent one put to two nodes. An edit of the first attempt has arrived, but not that attempt's
		// record. The plan would not see that the second is a duplicate, and would count it again.
		return Plan{}, ErrIncomplete
	}
	p.noteDeletedCreations(first)
	stamps := h.stampsOf(k.Versions, func(clock.Dot) bool { return true })
	plan := Plan{first: p.dated(first), last: first.datedLast(k.Versions), steps: p.steps, stamps: stamps.ListForHandler()}
	isFallback := k.BaseOf != nil // no member has what is missing, and a revived key does without it
	if plan.last.value.Kind == Missing && !isFallback {
		return Plan{}, ErrIncomplete
	}
	if first.isCreation() {
		// A standalone node replays this creation when it joins a cluster, where a device may have repeated it. Without
		// its ID, it would count twice.
		plan.firstID = first.ID
	}
	return plan, nil
}

// awaitsRecord reports whether a version has overtaken the record of one of its ancestors. A plan that
// begins with that version needs no such record, except to see that it is the duplicate of an edit
// that the plan applies.
func (s *Store) awaitsRecord(k *Key) bool {
	h := s.histories[k.Name]
	isAwaited := func(d clock.Dot) bool {
		return h.find(d) == nil && k.Lacks(d) && !k.IsRetired(d.Actor) && !s.AreRecordsLost(d.Actor)
	}
	return k.Lacks != nil && slices.ContainsFunc(h.all(), func(r *Record) bool { return slices.ContainsFunc(r.Parents, isAwaited) })
}

// AreRecordsLost reports whether the records of an actor that have not arrived never will: the actor has been
// replaced, and since then this node has caught up with all members.
func (s *Store) AreRecordsLost(a clock.Actor) bool {
	return !s.view.hasAbsentMembers() && s.isCaughtUp && !slices.Contains(s.view.Present, a)
}

// root follows a chain of partial writes back to the edit at which it began, as far as it is known.
func (h *history) root(r *Record) *Record {
	// The count ends the loop if damaged records form a cycle. Timestamps could not, because a write that was stored before
	// its parent, at a node with a slow clock, is older than that parent.
	for left := len(h.all()); r.IsPartial && left > 0; left-- {
		parent := h.find(r.Parents[0])
		if parent == nil {
			break
		}
		r = parent
	}
	return r
}

// Root returns the edit at which the chain of partial writes that ends with v began, or v itself if
// that write is not partial. It may leave out the bytes of the value.
func (s *Store) Root(key string, v Version) Version {
	h := s.histories[key]
	if r := h.find(v.Dot); r != nil {
		root := h.root(r).Version
		root.Value = Value{Kind: root.Value.Kind}
		return root
	}
	return v
}

// PlanWithBase returns the plan for versions that have no records, but a common ancestor.
func PlanWithBase(versions []Version, base Version) Plan {
	p := Plan{first: versions[0], last: noLast()}
	for _, v := range versions[1:] {
		p.steps = append(p.steps, step{edit: v, base: base, last: p.last})
	}
	return p
}

// planner tracks which edits the result so far contains: those in vector, and those in extra.
type planner struct {
	*history

	key    *Key
	vector Vector // immutable, since it begins as the past of a record
	extra  dotSet
	steps  []step
	// forBase are the duplicates of the next step, if that has been restored.
	forBase []step
	// replacedTwins are the duplicates that the plan skips, and that later edits have read.
	replacedTwins []*Record
	// contained are the clusters of which the result may have edits.
	origins   *originFinder
	contained Origins
	// appliesID is set if the steps include a write that may have been repeated, or a delete that somebody else may have made too.
	appliesID bool
	// visited counts the edits that are planned or being planned. It also ends the recursion if
	// damaged records form a cycle.
	visited int
}

func (p *planner) has(d clock.Dot) bool {
	return p.vector.Covers(d) || p.extra.has(d) || p.key.IsRetired(d.Actor)
}

func (p *planner) lacks(d clock.Dot) bool { return !p.has(d) }

func (p *planner) hasDuplicateOf(r *Record) bool {
	return slices.ContainsFunc(p.twins(), func(o *Record) bool { return r.isDuplicateOf(o) && p.has(o.Dot) })
}

// include notes that the result contains r and everything that its client had seen.
func (p *planner) include(r *Record) {
	p.vector = p.vector.joined(r.Past)
	p.extra.add(r.Dot)
}

// includeOvertaken notes the edits that the first version contains although its past does not cover them. A client creates a
// key on one side of a network split, and continues from its own write on the other, without an ID. Whoever reads the key there
// gets the first side's edits, but not their dots.
func (p *planner) includeOvertaken() {
	for _, r := range p.all() {
		for r != nil && r.IsPartial && p.has(r.Dot) && p.lacks(r.Parents[0]) {
			p.extra.add(r.Parents[0])
			if r = p.find(r.Parents[0]); r != nil {
				p.include(r)
			}
		}
	}
}

// dated returns the first version with the time of its earliest attempt that a later edit has read. A device corrects its
// clock between two attempts at a creation, and then deletes the key. That must not lose against the misdated attempt.
func (p *planner) dated(first *Record) Version {
	v := first.Version
	for _, twin := range p.replacedTwins {
		if twin.isDuplicateOf(first) && twin.EditStamp != 0 && twin.Time() < v.Time() {
			v.EditStamp = twin.Time()
		}
	}
	return v
}

// add plans the edit d, after those of its ancestors that the result lacks.
func (p *planner) add(d clock.Dot) error {
	if p.has(d) {
		return nil
	}
	p.visited++
	if p.visited > MaxCalls {
		return ErrTooLong
	}
	r := p.find(d)
	if r == nil {
		// A forgotten member has brought this write back under its actor's successor (succession.go), but the record
		// of a later edit still names it by its old dot.
		if renamed := p.findRenamed(d); renamed != nil {
			return p.add(renamed.Dot)
		}
	}
	if p.addWithoutHistory(d, r) {
		return nil
	}
	if !r.hasEdit() {
		return ErrIncomplete
	}
	return p.addRecorded(r)
}

// addRecorded plans an edit that has its record, with its whole run in one step if it can.
func (p *planner) addRecorded(r *Record) error {
	endsRun := !r.IsPartial && !r.Start.IsZero()
	// A result can have all parents of an edit without the start of its run, for example if that had expired and was
	// left out. The edit then applies by itself, and must not fail because this node has dropped the value of the start.
	mayLackWholeRun := endsRun && p.lacks(r.Start) && slices.ContainsFunc(r.Parents, p.lacks)
	if mayLackWholeRun {
		start := p.find(r.Start)
		if start == nil || start.Value.Kind == Missing {
			return ErrIncomplete
		}
		// If the result has an edit from the middle of the run, one call for the whole run would count that twice.
		if !p.overlaps(start, r) {
			return p.addRun(start, r)
		}
	}
	return p.addEdit(r)
}

func (p *planner) addEdit(r *Record) error {
	for _, parent := range r.unexpiredParents() {
		if err := p.add(parent); err != nil {
			return err
		}
	}
	if !p.hasDuplicateOf(r) {
		if r.Base.Kind == Missing {
			return ErrIncomplete
		}
		p.addStep(r)
		p.appliesID = p.appliesID || r.ID != ID{} || r.deletesValue()
	} else if !hasDot(p.key.Versions, r.Dot) {
		p.replacedTwins = append(p.replacedTwins, r)
	}
	p.extra.add(r.Dot)
	p.contained |= p.origins.of(r.Dot)
	return nil
}

func (p *planner) addStep(r *Record) {
	s := stepOf(r)
	if r.View == restoredForBaseView { // the run of which it is a duplicate follows; see saved.go
		p.forBase = append(p.forBase, s)
		return
	}
	s.duplicates, p.forBase = p.forBase, nil
	p.steps = append(p.steps, s)
}

// stepOf returns the step that applies one edit. The base is dated by the read, which unlike the
// parents' records is known to every node.
func stepOf(r *Record) step {
	s := step{edit: r.Version, base: Version{Value: r.Base}, last: r.datedLast(nil), id: r.ID, timeOfBase: TimeOfBase(r.Version)}
	if r.role() == CarriesLast {
		s.base.Value = Value{Kind: Absent}
	}
	if r.BaseIsParent {
		s.base.Dot = r.Parents[0]
	}
	switch {
	case r.Rank.Class == Current:
		s.base.Stamp = r.Rank.Stamp
	case r.Base.Kind == Present:
		s.base.Stamp = s.timeOfBase
	}
	if r.EditStamp != 0 { // the parent may have arrived after this edit was made
		s.base.Stamp = min(s.base.Stamp, r.EditStamp-1)
	}
	return s
}

// addRun plans everything from start to end as one call. An edit in the run of which the result has
// a duplicate is added to the base, so that the call does not apply it again.
func (p *planner) addRun(start, end *Record) error {
	s := step{edit: end.Version, base: start.Version, isRun: true, since: start.Past.joined(Vector{start.Dot}), until: end.Past}
	if end.HasExpiredInRun {
		// A counter was 10 at the start of the run, has expired, and has been counted up to 2 again. With the start
		// as its base, the call would subtract 8.
		s.base = Version{Value: Value{Kind: Absent}}
	} else if err := p.add(start.Dot); err != nil {
		return err
	}
	inBase := []*Record{start}
	for _, r := range p.twins() {
		isInBase := func(o *Record) bool {
			return r.isDuplicateOf(o) && (start.Past.Covers(o.Dot) || slices.Contains(inBase, o))
		}
		isInRun := end.Past.Covers(r.Dot) || r == end
		isAppliedAsDuplicate := isInRun && p.lacks(r.Dot) && p.hasDuplicateOf(r)
		// A client has sent one put to several nodes, so that both the result and the run have an attempt. The base
		// must contain that edit exactly once, and already does if the start had seen an attempt, or this loop has
		// added one.
		if !isAppliedAsDuplicate || slices.ContainsFunc(p.twins(), isInBase) {
			continue
		}
		if r.Value.Kind == Missing || r.Base.Kind == Missing {
			return ErrIncomplete
		}
		inBase, s.duplicates = append(inBase, r), append(s.duplicates, stepOf(r))
	}
	p.include(end)
	p.contained |= p.origins.of(end.Dot)
	p.steps, p.appliesID = append(p.steps, s), true
	return nil
}

// overlaps reports whether the result may contain an ancestor of end that start had not seen.
func (p *planner) overlaps(start, end *Record) bool {
	for _, last := range p.vector {
		// The result and the end of the run share this actor's writes up to the lower of their counters.
		if a := last.Actor; min(last.Counter, end.Past.Get(a)) > start.Past.Get(a) && !p.key.IsRetired(a) {
			return true
		}
	}
	return p.extra.hasAny(func(d clock.Dot) bool { return end.Past.Covers(d) && !start.Past.Covers(d) })
}

// dotSet is a set that allocates nothing while it is as small as that of most plans.
type dotSet struct {
	few    [4]clock.Dot
	numFew int
	more   map[clock.Dot]bool
}

func (s *dotSet) add(d clock.Dot) {
	switch {
	case s.numFew < len(s.few):
		s.few[s.numFew] = d
		s.numFew++
	case s.more == nil:
		s.more = map[clock.Dot]bool{d: true}
	default:
		s.more[d] = true
	}
}

func (s *dotSet) has(d clock.Dot) bool { return slices.Contains(s.few[:s.numFew], d) || s.more[d] }

func (s *dotSet) hasAny(is func(clock.Dot) bool) bool {
	for d := range s.more {
		if is(d) {
			return true
		}
	}
	return slices.ContainsFunc(s.few[:s.numFew], is)
}

// Len returns the number of edits and runs that the plan applies.
func (p Plan) Len() int { return len(p.steps) }

// Call is an edit that counts by its base alone. Its ID is zero unless it is a single write that had one.
type Call struct {
	Edit Version
	Base Value
	ID   ID
}

// Calls returns the version with which the plan begins, as a creation, and then each edit. It leaves out the duplicates
// within runs.
func (p Plan) Calls() []Call {
	for p.first.Value.Kind == Expired && len(p.steps) > 0 {
		// The sale of one from a lost stock of 100 has made the key 99. As an edit of a deleted key, it might give -1.
		p.first, p.firstID, p.steps = p.steps[0].edit, p.steps[0].id, p.steps[1:]
	}
	SetNotes(&p.first, "") // as a restore, it would not be added to the value that it meets
	calls := []Call{{p.first.whole(), Value{Kind: Absent}, p.firstID}}
	if p.last.value.Kind == Present { // a delete keeps its last value only as an edit of that
		created := p.first
		created.Value = p.last.value.whole()
		SetNotes(&p.first, newNotes("", "", Deletes))
		calls = []Call{{Edit: created, Base: Value{Kind: Absent}}, {Edit: p.first, Base: created.Value}}
	}
	for _, s := range p.steps {
		base := s.base.Value
		if last := calls[len(calls)-1].Edit; base.patched != nil && s.base.Dot == last.Dot {
			base = last.Value // it has been expanded already
		}
		calls = append(calls, Call{s.edit.whole(), asBase(base.whole()), s.id})
	}
	return calls
}
