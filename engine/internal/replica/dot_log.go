package replica

import (
	"cmp"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/keyed"
)

// dotLog maps the dots that some member may still lack to their keys, so that repair can send
// exactly the keys that a peer has missed. It is DottedDB's dot-key map. Records are indexed both
// by actor, in counter order, and by key. The log holds at most limit records.
type dotLog struct {
	limit int
	count int
	// keyBytes is the size of the records' keys.
	keyBytes int
	runs     []run                // one per actor that has records, unordered
	keys     keyed.Index[*record] // the newest record of each key
	alloc    slab[record]
	// spare is the last run's slice, if it was small, so that a log that is emptied after every
	// write does not allocate.
	spare []indexedRecord
	// deferred holds records that belong far from the end of their runs. flushDeferred inserts them
	// in one pass.
	deferred []*record
}

// run is the records of one actor, sorted by counter.
type run struct {
	actor   clock.Actor
	records []indexedRecord
}

// indexedRecord keeps a copy of the counter next to the pointer, for fast searches.
type indexedRecord struct {
	counter uint64
	*record
}

// record is one mutation in the log. The records of a key form a doubly linked list, newest first.
type record struct {
	dot          clock.Dot
	key          string
	hash         keyed.Hash
	newer, older *record
	// maxDots is set only in a key's newest record. It has each actor's greatest counter logged
	// since the key last had no records: an upper bound that keeps covered cheap for a hot key. It
	// is nil while it would contain only dot.
	maxDots *[]clock.Dot
}

func newDotLog(limit int) *dotLog {
	return &dotLog{limit: limit}
}

func (l *dotLog) len() int {
	return l.count
}

// runOf returns the actor's run, or nil.
func (l *dotLog) runOf(a clock.Actor) *run {
	for i := range l.runs {
		if l.runs[i].actor == a {
			return &l.runs[i]
		}
	}
	return nil
}

// add records that the mutation d changed key. Adding a dot that is already in its run does
// nothing. Unless d is its actor's latest dot, flushDeferred must be called before d is added again
// or looked up by counter.
func (l *dotLog) add(d clock.Dot, key string) {
	run := l.runOf(d.Actor)
	if run == nil {
		run = l.begin(d.Actor)
	}
	i, found := find(run.records, d.Counter)
	if found {
		return
	}
	rec := l.alloc.one()
	rec.dot, rec.key = d, key
	l.keyBytes += len(key)
	if len(run.records)-i > maxShift {
		l.deferred = append(l.deferred, rec)
	} else {
		run.records = slices.Insert(doubled(run.records), i, indexedRecord{d.Counter, rec})
	}
	l.link(rec)
	if l.count++; l.count > l.limit && len(l.deferred) == 0 {
		l.evict()
	}
}

func (l *dotLog) begin(a clock.Actor) *run {
	l.runs, l.spare = append(l.runs, run{actor: a, records: l.spare}), nil
	return &l.runs[len(l.runs)-1]
}

// flushDeferred merges the deferred records into their runs.
func (l *dotLog) flushDeferred() {
	if len(l.deferred) == 0 {
		return
	}
	byActor := map[clock.Actor][]indexedRecord{}
	for _, rec := range l.deferred {
		byActor[rec.dot.Actor] = append(byActor[rec.dot.Actor], indexedRecord{rec.dot.Counter, rec})
	}
	for a, deferred := range byActor {
		l.runOf(a).merge(deferred)
	}
	for l.deferred = nil; l.count > l.limit; {
		l.evict()
	}
}

// merge inserts more, moving each existing record at most once.
func (r *run) merge(more []indexedRecord) {
	slices.SortFunc(more, func(a, b indexedRecord) int { return cmp.Compare(a.counter, b.counter) })
	end := len(r.records)
	r.records = append(r.records, more...)
	for i, rec := range slices.Backward(more) {
		at, _ := find(r.records[:end], rec.counter)
		copy(r.records[at+i+1:], r.records[at:end])
		r.records[at+i], end = rec, at
	}
}

// within returns the records of a whose counters are in iv. The slice aliases the log.
func (l *dotLog) within(a clock.Actor, iv clock.Interval) []indexedRecord {
	run := l.runOf(a)
	if run == nil {
		return nil
	}
	lo, hi := bounds(run.records, iv)
	return run.records[lo:hi]
}

// lacksSome reports whether a result of within has fewer records than its interval has counters.
func lacksSome(records []indexedRecord, iv clock.Interval) bool {
	return uint64(len(records)) <= iv.Hi-iv.Lo
}

// last returns the key's most recently added record, or nil.
func (l *dotLog) last(key string) *record {
	return l.keys.Find(key, func(rec *record) bool { return rec.key == key })
}

// of returns the key's dots in a new slice.
func (l *dotLog) of(key string) (dots []clock.Dot) {
	for rec := l.last(key); rec != nil; rec = rec.older {
		dots = append(dots, rec.dot)
	}
	return dots
}

// newest returns the key's most recently added dot, or the zero Dot.
func (l *dotLog) newest(key string) clock.Dot {
	if rec := l.last(key); rec != nil {
		return rec.dot
	}
	return clock.Dot{}
}

// latest returns each actor's greatest logged dot for the key.
func (l *dotLog) latest(key string) []clock.Dot { return l.last(key).appendMaxDots(nil) }

// covered reports whether ctx covers every logged dot of the key. It may return false because of a
// dot that has already left the log.
func (l *dotLog) covered(key string, ctx clock.Context) bool {
	var buf [smallCap]clock.Dot
	return !slices.ContainsFunc(l.last(key).appendMaxDots(buf[:0]), func(d clock.Dot) bool { return !ctx.Covers(d) })
}

// drop removes the records of a whose counters are in iv and returns their number. In the usual
// case, dropping from the front, the cost is proportional to that number.
func (l *dotLog) drop(a clock.Actor, iv clock.Interval) int {
	of := l.runOf(a)
	if of == nil {
		return 0
	}
	lo, hi := bounds(of.records, iv)
	if l.count -= hi - lo; l.count == 0 {
		l.spare = emptied(of.records)
		l.runs, l.alloc.block = emptied(l.runs), emptied(l.alloc.block)
		l.keys.Clear()
		l.keyBytes = 0
		return hi - lo
	}
	for _, rec := range of.records[lo:hi] {
		l.unlink(rec.record)
	}
	if of.remove(lo, hi); len(of.records) == 0 {
		l.runs = slices.DeleteFunc(l.runs, func(r run) bool { return r.actor == a })
	}
	return hi - lo
}

func (r *run) remove(lo, hi int) {
	switch {
	case lo > 0:
		r.records = slices.Delete(r.records, lo, hi)
	case hi >= len(r.records)-hi:
		r.records = slices.Clone(r.records[hi:]) // free the larger part of the array
	default:
		clear(r.records[:hi])
		r.records = r.records[hi:]
	}
}

// evict drops the oldest record of the actor that has the most records.
func (l *dotLog) evict() {
	most := slices.MaxFunc(l.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(len(a.records), len(b.records)), b.actor.Compare(a.actor))
	})
	oldest := most.records[0].counter
	l.drop(most.actor, clock.Interval{Lo: oldest, Hi: oldest})
}

// link makes rec the head of its key's list.
func (l *dotLog) link(rec *record) {
	head, hash := l.keys.Enter(rec.key, func(other *record) bool { return other.key == rec.key })
	rec.hash, rec.older, *head = hash, *head, rec
	if rec.older != nil {
		rec.older.newer = rec
		rec.inherit(rec.older)
	}
}

// unlink removes rec from its key's list.
func (l *dotLog) unlink(rec *record) {
	if rec.older != nil {
		rec.older.newer = rec.newer
	}
	if rec.newer != nil {
		rec.newer.older = rec.older
	} else if l.keys.Replace(rec.hash, rec, rec.older); rec.older != nil {
		rec.older.inherit(rec)
	}
	l.keyBytes -= len(rec.key)
	*rec = record{} // the slab may outlive the record
}

// inherit takes maxDots over from the key's previous head.
func (rec *record) inherit(from *record) {
	rec.maxDots, from.maxDots = from.maxDots, nil
	if rec.maxDots == nil {
		if from.dot.Actor == rec.dot.Actor && from.dot.Counter < rec.dot.Counter {
			return
		}
		rec.maxDots = new(append(make([]clock.Dot, 0, 3), from.dot))
	}
	maxDots := *rec.maxDots
	if i := slices.IndexFunc(maxDots, func(d clock.Dot) bool { return d.Actor == rec.dot.Actor }); i >= 0 {
		maxDots[i].Counter = max(maxDots[i].Counter, rec.dot.Counter)
	} else {
		*rec.maxDots = append(maxDots, rec.dot)
	}
}

// appendMaxDots appends the greatest dot of each actor. rec is a key's newest record, or nil.
func (rec *record) appendMaxDots(dots []clock.Dot) []clock.Dot {
	switch {
	case rec == nil:
		return dots
	case rec.maxDots == nil:
		return append(dots, rec.dot)
	}
	return append(dots, *rec.maxDots...)
}

// find returns the index of the record with the given counter, or its insertion point.
func find(records []indexedRecord, counter uint64) (int, bool) {
	if n := len(records); n == 0 || records[n-1].counter < counter {
		return n, false
	}
	i := sort.Search(len(records), func(i int) bool { return records[i].counter >= counter })
	return i, records[i].counter == counter
}

// bounds returns the index range of the records whose counters are in iv.
func bounds(records []indexedRecord, iv clock.Interval) (lo, hi int) {
	lo, _ = find(records, iv.Lo)
	hi, found := find(records, iv.Hi)
	if found {
		hi++
	}
	return lo, hi
}
