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

// trail is the way to a version, as a replica remembers it.
type trail struct {
	way

	// hole is how many steps lie before the last hole.
	hole  int
	key   placed
	bytes int64
	id    uint64
	since clock.Timestamp // its place in the queue
	room  [1]step         // of the steps, while there is one
}

const (
	// trailBytes is about what a trail takes, and stepBytes what each version of it takes besides its value.
	trailBytes = 256
	stepBytes  = 200
	// maxSteps bounds a trail. Past it the older half goes.
	maxSteps = 4096
)

// queued is a trail that waits to be forgotten.
type queued struct {
	since clock.Timestamp
	id    uint64
	trail *trail
}

func (q queued) isBefore(other queued) bool {
	return q.since < other.since || q.since == other.since && q.id < other.id
}

// trails is what a replica keeps of all its trails.
type trails struct {
	queue *btree.BTreeG[queued] // nil when there are none
	now   clock.Timestamp       // when the caller last looked
	bytes int64
	last  uint64 // id
}

// begin puts a trail of the key into the queue.
func (ts *trails) begin(key placed, t *trail) {
	if ts.queue == nil {
		ts.queue = btree.NewBTreeGOptions(queued.isBefore, btree.Options{NoLocks: true})
	}
	if t.id == 0 {
		ts.last++
		t.id, t.key = ts.last, key
		ts.weigh(t, trailBytes)
	}
	t.since = t.steps[0].left
	ts.queue.Load(queued{t.since, t.id, t})
}

// end takes the trail of a past out of the queue.
func (ts *trails) end(p *Ancestry) {
	if p == nil || p.trail == nil {
		return
	}
	ts.leave(p.trail)
	ts.bytes -= p.trail.bytes
	p.trail = nil
}

func (ts *trails) leave(t *trail) {
	if oldest, _ := ts.queue.Min(); oldest.trail == t {
		ts.queue.PopMin() // without a search
	} else {
		ts.queue.Delete(queued{since: t.since, id: t.id})
	}
	if ts.queue.Len() == 0 {
		ts.queue = nil // it would keep the room of what it once had
	}
}

// add appends versions that have been overwritten just now.
func (ts *trails) add(t *trail, elders ...elder) {
	for _, e := range elders {
		s := step{elder: e, left: ts.now}
		t.steps = append(t.steps, s)
		ts.weigh(t, s.size())
	}
	if len(t.steps) > maxSteps {
		ts.cut(t, maxSteps/2)
	}
}

func (ts *trails) weigh(t *trail, bytes int64) {
	t.bytes += bytes
	ts.bytes += bytes
}

// cut forgets the oldest n versions of a trail, and gives room back that is not used any more.
func (ts *trails) cut(t *trail, n int) {
	for _, s := range t.steps[:n] {
		ts.weigh(t, -s.size())
	}
	left := t.steps[n:]
	if cap(t.steps) > 4*(len(left)+1) {
		t.steps = slices.Clone(left)
	} else {
		copy(t.steps, left)
		clear(t.steps[len(left):])
		t.steps = t.steps[:len(left)]
	}
	t.first, t.hole = t.first && n == 0, max(t.hole-n, 0)
}

// follow lays the trails to the versions that have come in place of old, and ends those to the versions that have gone.
func (r *Replica) follow(key placed, old, next []Version) {
	for _, v := range next {
		if len(v.Past.list()) > 0 && v.Past.trail == nil && !hasDot(old, v.Dot) {
			r.lead(key, v.Past, old, next)
		}
	}
	for _, v := range old {
		if !hasDot(next, v.Dot) {
			r.trails.end(v.Past)
		}
	}
}

// lead lays the trail to a version with the past p.
func (r *Replica) lead(key placed, p *Ancestry, old, next []Version) {
	gone := old
	if len(next) > 1 {
		gone = slices.DeleteFunc(slices.Clone(old), func(v Version) bool { return hasDot(next, v.Dot) })
	}
	if len(gone) == 1 && !p.isBeside() {
		if rest := p.since(gone[0]); len(rest) > 0 {
			r.prolong(key, p, gone[0].Past, rest)
			return
		}
	}
	w := p.branch(old, gone, r.trails.now)
	r.trails.lay(key, p, p.early(w, old, r.trails.now), w)
}

// lay gives the past p a trail: the early steps, a hole, and the way.
func (ts *trails) lay(key placed, p *Ancestry, early []step, w way) {
	if len(early) > 0 {
		w.steps, w.first = append(early, w.steps...), false
	}
	if len(w.steps) == 0 {
		return
	}
	t := &trail{way: w, hole: len(early)}
	for _, s := range t.steps {
		ts.weigh(t, s.size())
	}
	p.trail = t
	ts.begin(key, t)
}

// since returns v, which has gone, with what the past names after it. There is none when that may not be all.
func (p *Ancestry) since(v Version) []elder {
	i, found := p.search(v)
	switch {
	case found && i >= p.gap && p.elders[i].sole:
		return p.elders[i:]
	case p.isGlimpse():
		return []elder{{&Ancestor{Version: v.withoutPast()}, true}}
	}
	return nil
}

// prolong lets the trail to a version that has gone, whose past is given, lead on to its successor with the past p.
func (r *Replica) prolong(key placed, p, gone *Ancestry, rest []elder) {
	t := gone.handOver()
	t.isLoose = t.isLoose || p.isGlimpse()
	r.trails.add(t, rest...)
	if p.trail = t; t.id == 0 {
		r.trails.begin(key, t)
	}
}

// handOver returns the trail that led to a version with this past, for its successor.
func (p *Ancestry) handOver() *trail {
	if p == nil || p.trail == nil {
		t := &trail{}
		t.first, t.steps = p.isNewborn(), t.room[:0]
		return t
	}
	t := p.trail
	p.trail = nil
	return t
}

// branch returns the way to a version with the past p that does not just replace another one.
func (p *Ancestry) branch(old, gone []Version, now clock.Timestamp) way {
	if p.isBeside() {
		return p.leave(old)
	}
	if len(gone) > 1 {
		if w := join(gone); len(w.steps) > 0 && w.hasAll(p) {
			return w
		}
	}
	if w := fork(p.elders[p.gap:], old, now); len(w.steps) > 0 {
		return w
	}
	return p.named(now)
}

// leave returns the way to a version that was written beside one of these.
func (p *Ancestry) leave(vs []Version) way {
	if !p.first || len(p.overwritten()) == 0 {
		return way{}
	}
	for _, v := range vs {
		if w := v.way().upTo(p.overwritten()); len(w.steps) > 0 {
			return w
		}
	}
	return way{}
}
