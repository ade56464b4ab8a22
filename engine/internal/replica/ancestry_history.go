package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// An ancestry is short: usually just the one version that was fully replicated when its successor
// was written. That is enough for writes that race each other, but not for a person who reads a
// value, thinks for a minute and saves after others have replaced it many times.
//
// Each replica therefore keeps, for some minutes, the history of every current version: the
// versions that led to it. A late write looks up what its client read there and records that in its
// own ancestry (see ancestry_late_write.go). Histories are never sent to peers, and no base depends
// on them once the write is made, so a replica may drop them at any time. Until a history is
// needed, it is kept in a cheaper form; see ancestry_step_log.go.

// history is the lineage of a version as this replica remembers it.
type history struct {
	lineage

	// hole is the number of steps before the last hole.
	hole  int
	key   hashedKey
	bytes int64
	id    uint64
	since clock.Timestamp // its sort key in the queue
	buf   [1]step         // backs steps while there is only one
}

const (
	// historyBytes is the approximate overhead of a history, and stepBytes that of each step, not
	// counting its value.
	historyBytes = 256
	stepBytes    = 200
	// maxSteps limits the length of a history. Beyond it, the older half is dropped.
	maxSteps = 4096
)

// queued is a history's entry in the eviction queue.
type queued struct {
	since   clock.Timestamp
	id      uint64
	history *history
}

func (q queued) isBefore(other queued) bool {
	return q.since < other.since || q.since == other.since && q.id < other.id
}

// histories tracks the age and total size of a replica's histories.
type histories struct {
	queue ordered.Tree[queued] // oldest first; nil when empty
	now   clock.Timestamp      // as of the last ForgetTrails
	bytes int64                // of those in the queue
	last  uint64               // the last ID issued
	log   stepLog
}

func (h *histories) size() int64 { return h.bytes + h.log.bytes }

// hasHistory reports whether the replica has a history for anc, in either form.
func (anc *Ancestry) hasHistory() bool { return anc.history != nil || anc.isLogged() }

// extract moves the histories of a key's versions out of the step log, so that they can be read.
func (h *histories) extract(key hashedKey, vs ...Version) {
	for _, v := range vs {
		if v.Past.isLogged() {
			h.attach(key, v.Past, nil, h.log.take(v.Past))
		}
	}
}

// enqueue adds a history to the queue, registering it if it is new.
func (h *histories) enqueue(key hashedKey, t *history) {
	if h.queue == nil {
		h.queue = ordered.NewTree(queued.isBefore)
	}
	if t.id == 0 {
		h.last++
		t.id, t.key = h.last, key
		h.account(t, historyBytes)
	}
	t.since = t.steps[0].replacedAt
	h.queue.Load(queued{t.since, t.id, t})
}

// remove discards the history attached to p, if there is one.
func (h *histories) remove(p *Ancestry) {
	if p.isLogged() {
		h.log.remove(p)
	}
	if p == nil || p.history == nil {
		return
	}
	h.dequeue(p.history)
	h.bytes -= p.history.bytes
	p.history = nil
}

func (h *histories) dequeue(t *history) {
	if oldest, _ := h.queue.Min(); oldest.history == t {
		h.queue.PopMin() // avoids a search
	} else {
		h.queue.Delete(queued{since: t.since, id: t.id})
	}
	if h.queue.Len() == 0 {
		h.queue = nil // an empty tree would keep its memory
	}
}

// add appends versions that have just been overwritten.
func (h *histories) add(t *history, refs ...ancestorRef) {
	for _, e := range refs {
		s := step{ancestorRef: e, replacedAt: h.now}
		t.steps = append(t.steps, s)
		h.account(t, s.size())
	}
	if len(t.steps) > maxSteps {
		h.cut(t, maxSteps/2)
	}
}

func (h *histories) account(t *history, bytes int64) {
	t.bytes += bytes
	h.bytes += bytes
}

// cut drops the n oldest steps of a history and frees excess capacity.
func (h *histories) cut(t *history, n int) {
	for _, s := range t.steps[:n] {
		h.account(t, -s.size())
	}
	left := t.steps[n:]
	if cap(t.steps) > 4*(len(left)+1) {
		t.steps = slices.Clone(left)
	} else {
		copy(t.steps, left)
		clear(t.steps[len(left):])
		t.steps = t.steps[:len(left)]
	}
	t.fromRoot, t.hole = t.fromRoot && n == 0, max(t.hole-n, 0)
}

// updateHistories builds the histories of a key's new versions and discards those of its removed
// ones.
func (r *Replica) updateHistories(key hashedKey, old, next []Version) {
	for _, v := range next {
		lacksHistory := len(v.Past.list()) > 0 && !v.Past.hasHistory()
		if lacksHistory && !hasDot(old, v.Dot) {
			r.buildHistory(key, v.Past, old, next)
		}
	}
	for _, v := range old {
		if !hasDot(next, v.Dot) {
			r.histories.remove(v.Past)
		}
	}
}

// buildHistory builds the history of a new version with the ancestry p.
func (r *Replica) buildHistory(key hashedKey, p *Ancestry, old, next []Version) {
	gone := old
	if len(next) > 1 {
		gone = slices.DeleteFunc(slices.Clone(old), func(v Version) bool { return hasDot(next, v.Dot) })
	}
	if len(gone) == 1 && !p.isLateWrite() {
		if rest := p.since(gone[0]); len(rest) > 0 {
			r.extendHistory(key, p, &gone[0], rest)
			return
		}
	}
	r.histories.extract(key, old...)
	w := p.branchLineage(old, gone, r.histories.now)
	r.histories.attach(key, p, p.stepsBeforeHole(w, old, r.histories.now), w)
}

// attach gives p a history that consists of the early steps, a hole, and the lineage w.
func (h *histories) attach(key hashedKey, p *Ancestry, early []step, w lineage) {
	if len(early) > 0 {
		w.steps, w.fromRoot = append(early, w.steps...), false
	}
	if len(w.steps) == 0 {
		return
	}
	t := &history{lineage: w, hole: len(early)}
	for _, s := range t.steps {
		h.account(t, s.size())
	}
	p.history = t
	h.enqueue(key, t)
}

// since returns the overwritten version v followed by the later entries of the ancestry. It returns
// nil if those may be incomplete.
func (anc *Ancestry) since(v Version) []ancestorRef {
	i, found := anc.search(v)
	isLinearAfterGap := found && i >= anc.gap && anc.ancestors[i].linear
	switch {
	case isLinearAfterGap:
		return anc.ancestors[i:]
	case anc.endsInGap():
		return []ancestorRef{{&Ancestor{Version: v.withoutAncestry()}, true}}
	}
	return nil
}

// extendHistory hands the history of an overwritten version on to its successor, and appends rest.
// gone is the overwritten version, and p the ancestry of the successor.
func (r *Replica) extendHistory(key hashedKey, p *Ancestry, gone *Version, rest []ancestorRef) {
	isComplete := !p.endsInGap() && !p.lacksValues()
	if isComplete && r.histories.log.canExtend(gone.Past) {
		r.histories.log.extend(key.keyHash, p, gone.Past, rest, r.histories.now)
		return
	}
	r.histories.extract(key, *gone)
	t := gone.Past.takeHistory()
	t.isIncomplete = t.isIncomplete || p.endsInGap()
	r.histories.add(t, rest...)
	p.history = t
	if t.id == 0 {
		r.histories.enqueue(key, t)
	}
}

// takeHistory detaches and returns the history of anc, or returns a new one if there is none.
func (anc *Ancestry) takeHistory() *history {
	if anc == nil || anc.history == nil {
		t := &history{}
		t.fromRoot, t.steps = anc.isRoot(), t.buf[:0]
		return t
	}
	t := anc.history
	anc.history = nil
	return t
}

// branchLineage returns the lineage of a version with the ancestry anc that is not simply the
// successor of one local version.
func (anc *Ancestry) branchLineage(old, gone []Version, now clock.Timestamp) lineage {
	if anc.isLateWrite() {
		return anc.lateLineage(old)
	}
	if len(gone) > 1 {
		if w := joinLineages(gone); len(w.steps) > 0 && w.hasAll(anc) {
			return w
		}
	}
	if w := forkLineage(anc.ancestors[anc.gap:], old, now); len(w.steps) > 0 {
		return w
	}
	return anc.listedLineage(now)
}

// lateLineage returns the lineage of a late write, taken from that of one of its siblings vs.
func (anc *Ancestry) lateLineage(vs []Version) lineage {
	if !anc.fromRoot || len(anc.overwritten()) == 0 {
		return lineage{}
	}
	for _, v := range vs {
		if w := v.lineage().upTo(anc.overwritten()); len(w.steps) > 0 {
			return w
		}
	}
	return lineage{}
}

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
func (lw lateWriter) readBeforeHole(v Version) (last []ancestorRef, isSure bool) {
	if len(lw.read) != 1 || !v.Past.hasCompleteHistory() {
		return nil, false
	}
	early := v.Past.history.steps[:v.Past.history.hole]
	if at := slices.IndexFunc(early, func(s step) bool { return s.Dot == lw.read[0].Dot }); at >= 0 {
		return []ancestorRef{early[at].ancestorRef}, true
	}
	return nil, false
}

// hasCompleteHistory reports whether anc, which may be nil, has an extracted history in which every writer has
// listed all that it overwrote.
func (anc *Ancestry) hasCompleteHistory() bool {
	return anc != nil && anc.history != nil && !anc.history.isIncomplete
}

// stepsBeforeHole returns the linear ancestors that are older than the lineage w: those that anc
// lists, and their own ancestors as far as the histories of vs have them.
func (anc *Ancestry) stepsBeforeHole(w lineage, vs []Version, now clock.Timestamp) (out []step) {
	if anc.isLateWrite() || anc.endsInGap() {
		return nil
	}
	known, named := anc.findJunction(vs)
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

// findJunction finds the last linear entry of anc that is one of vs or in the history of one. It
// returns the steps up to that point and the entries that follow them.
func (anc *Ancestry) findJunction(vs []Version) ([]step, []ancestorRef) {
	for i, e := range slices.Backward(anc.ancestors) {
		for _, v := range vs {
			if !e.linear || !v.Past.hasCompleteHistory() {
				continue
			}
			steps := v.Past.history.steps
			if v.Dot == e.Dot {
				return steps, anc.ancestors[i:]
			}
			if at, found := v.Past.history.search(e.Version); found && steps[at].linear {
				return steps[:at+1], anc.ancestors[i+1:]
			}
		}
	}
	return nil, anc.ancestors
}

func (l lineage) reachesBackTo(v Version) bool {
	return len(l.steps) > 0 && l.steps[0].compareAge(v) <= 0
}

// unseenDots returns the dots of an incoming object that this replica learns only now, and whose
// versions have already been overwritten: they are not among stay. Usually there are none.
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
		if p.isLogged() && !r.histories.log.hasAll(p, unseen) {
			r.histories.extract(key, v)
		}
		isMissing := func(d clock.Dot) bool {
			return !slices.ContainsFunc(p.history.steps, func(s step) bool { return s.Dot == d })
		}
		needsHole := p != nil && p.history != nil && slices.ContainsFunc(unseen, isMissing)
		if !needsHole {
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
