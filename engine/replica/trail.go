package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/tidwall/btree"
)

// A past names little: mostly the one version that was everywhere when its successor was written. That is enough for who writes at the same time, and not for a
// person who reads a value, thinks for a minute, and writes over what others have replaced meanwhile. So a replica remembers for itself, and for some
// minutes, which versions led to those that stand: their trails. With them the author of a late write finds what was read, and says so in its past, see beside.
// Trails never travel, and no base depends on them once that is said. So each replica may forget them whenever it likes.

// history is the way to a version, as a replica remembers it.
type history struct {
	lineage

	// hole is how many steps lie before the last hole.
	hole  int
	key   hashedKey
	bytes int64
	id    uint64
	since clock.Timestamp // its place in the queue
	buf   [1]step         // of the steps, while there is one
}

const (
	// historyBytes is about what a trail takes, and stepBytes what each version of it takes besides its value.
	historyBytes = 256
	stepBytes    = 200
	// maxSteps bounds a trail. Past it the older half goes.
	maxSteps = 4096
)

// queued is a trail that waits to be forgotten.
type queued struct {
	since   clock.Timestamp
	id      uint64
	history *history
}

func (q queued) isBefore(other queued) bool {
	return q.since < other.since || q.since == other.since && q.id < other.id
}

// histories is what a replica keeps of all its trails.
type histories struct {
	queue *btree.BTreeG[queued] // nil when there are none
	now   clock.Timestamp       // when the caller last looked
	bytes int64
	last  uint64 // id
}

// enqueue puts a trail of the key into the queue.
func (ts *histories) enqueue(key hashedKey, t *history) {
	if ts.queue == nil {
		ts.queue = btree.NewBTreeGOptions(queued.isBefore, btree.Options{NoLocks: true})
	}
	if t.id == 0 {
		ts.last++
		t.id, t.key = ts.last, key
		ts.account(t, historyBytes)
	}
	t.since = t.steps[0].replacedAt
	ts.queue.Load(queued{t.since, t.id, t})
}

// remove takes the trail of a past out of the queue.
func (ts *histories) remove(p *Ancestry) {
	if p == nil || p.history == nil {
		return
	}
	ts.dequeue(p.history)
	ts.bytes -= p.history.bytes
	p.history = nil
}

func (ts *histories) dequeue(t *history) {
	if oldest, _ := ts.queue.Min(); oldest.history == t {
		ts.queue.PopMin() // without a search
	} else {
		ts.queue.Delete(queued{since: t.since, id: t.id})
	}
	if ts.queue.Len() == 0 {
		ts.queue = nil // it would keep the room of what it once had
	}
}

// add appends versions that have been overwritten just now.
func (ts *histories) add(t *history, refs ...ancestorRef) {
	for _, e := range refs {
		s := step{ancestorRef: e, replacedAt: ts.now}
		t.steps = append(t.steps, s)
		ts.account(t, s.size())
	}
	if len(t.steps) > maxSteps {
		ts.cut(t, maxSteps/2)
	}
}

func (ts *histories) account(t *history, bytes int64) {
	t.bytes += bytes
	ts.bytes += bytes
}

// cut forgets the oldest n versions of a trail, and gives room back that is not used any more.
func (ts *histories) cut(t *history, n int) {
	for _, s := range t.steps[:n] {
		ts.account(t, -s.size())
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

// updateHistories lays the trails to the versions that have come in place of old, and ends those to the versions that have gone.
func (r *Replica) updateHistories(key hashedKey, old, next []Version) {
	for _, v := range next {
		if len(v.Past.list()) > 0 && v.Past.history == nil && !hasDot(old, v.Dot) {
			r.buildHistory(key, v.Past, old, next)
		}
	}
	for _, v := range old {
		if !hasDot(next, v.Dot) {
			r.histories.remove(v.Past)
		}
	}
}

// buildHistory lays the trail to a version with the past p.
func (r *Replica) buildHistory(key hashedKey, p *Ancestry, old, next []Version) {
	gone := old
	if len(next) > 1 {
		gone = slices.DeleteFunc(slices.Clone(old), func(v Version) bool { return hasDot(next, v.Dot) })
	}
	if len(gone) == 1 && !p.isLateWrite() {
		if rest := p.since(gone[0]); len(rest) > 0 {
			r.extendHistory(key, p, gone[0].Past, rest)
			return
		}
	}
	w := p.branchLineage(old, gone, r.histories.now)
	r.histories.attach(key, p, p.stepsBeforeHole(w, old, r.histories.now), w)
}

// attach gives the past p a trail: the early steps, a hole, and the way.
func (ts *histories) attach(key hashedKey, p *Ancestry, early []step, w lineage) {
	if len(early) > 0 {
		w.steps, w.fromRoot = append(early, w.steps...), false
	}
	if len(w.steps) == 0 {
		return
	}
	t := &history{lineage: w, hole: len(early)}
	for _, s := range t.steps {
		ts.account(t, s.size())
	}
	p.history = t
	ts.enqueue(key, t)
}

// since returns v, which has gone, with what the past names after it. There is none when that may not be all.
func (p *Ancestry) since(v Version) []ancestorRef {
	i, found := p.search(v)
	switch {
	case found && i >= p.gap && p.ancestors[i].linear:
		return p.ancestors[i:]
	case p.endsInGap():
		return []ancestorRef{{&Ancestor{Version: v.withoutAncestry()}, true}}
	}
	return nil
}

// extendHistory lets the trail to a version that has gone, whose past is given, lead on to its successor with the past p.
func (r *Replica) extendHistory(key hashedKey, p, gone *Ancestry, rest []ancestorRef) {
	t := gone.takeHistory()
	t.isIncomplete = t.isIncomplete || p.endsInGap()
	r.histories.add(t, rest...)
	if p.history = t; t.id == 0 {
		r.histories.enqueue(key, t)
	}
}

// takeHistory returns the trail that led to a version with this past, for its successor.
func (p *Ancestry) takeHistory() *history {
	if p == nil || p.history == nil {
		t := &history{}
		t.fromRoot, t.steps = p.isRoot(), t.buf[:0]
		return t
	}
	t := p.history
	p.history = nil
	return t
}

// branchLineage returns the way to a version with the past p that does not just replace another one.
func (p *Ancestry) branchLineage(old, gone []Version, now clock.Timestamp) lineage {
	if p.isLateWrite() {
		return p.lateLineage(old)
	}
	if len(gone) > 1 {
		if w := joinLineages(gone); len(w.steps) > 0 && w.hasAll(p) {
			return w
		}
	}
	if w := forkLineage(p.ancestors[p.gap:], old, now); len(w.steps) > 0 {
		return w
	}
	return p.listedLineage(now)
}

// lateLineage returns the way to a version that was written beside one of these.
func (p *Ancestry) lateLineage(vs []Version) lineage {
	if !p.fromRoot || len(p.overwritten()) == 0 {
		return lineage{}
	}
	for _, v := range vs {
		if w := v.lineage().upTo(p.overwritten()); len(w.steps) > 0 {
			return w
		}
	}
	return lineage{}
}
