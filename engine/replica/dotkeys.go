package replica

import (
	"cmp"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/keyed"
)

// dotLog is the log of mutations that are not yet known to be everywhere: for each actor the dots in counter order with their keys, and for
// each key its dots. It never holds more than limit dots.
type dotLog struct {
	limit int
	count int
	runs  []run                // one for each actor with records, in no order
	keys  keyed.Index[*record] // the newest of each key
	alloc slab[record]
	// spare is the room of the last run, if that was short: a log that is emptied after each write
	// allocates nothing.
	spare []indexedRecord
	// deferred belong far back in their runs, where settle puts them all at once.
	deferred []*record
}

// run is the records of one actor, by counter.
type run struct {
	actor   clock.Actor
	records []indexedRecord
}

// indexedRecord is a record with its counter at hand.
type indexedRecord struct {
	counter uint64
	*record
}

// record is one mutation in the log, linked with the others of its key, newest first.
type record struct {
	dot          clock.Dot
	key          string
	hash         keyed.Hash
	newer, older *record
	// maxDots has, in the newest record, for every actor the greatest counter that was logged since the key
	// was last without a record: an upper bound that makes covered cheap for a hot key. It is nil while
	// that is just dot.
	maxDots *[]clock.Dot
}

func newDotLog(limit int) *dotLog {
	return &dotLog{limit: limit}
}

func (l *dotLog) len() int {
	return l.count
}

// runOf returns the run of an actor, nil for none.
func (l *dotLog) runOf(a clock.Actor) *run {
	for i := range l.runs {
		if l.runs[i].actor == a {
			return &l.runs[i]
		}
	}
	return nil
}

// add logs that the mutation d was of the key. A mutation that is logged already changes nothing. Unless
// it is the latest of its actor, settle must follow before it is added again or looked for by counter.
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

// flushDeferred puts the strays into their runs.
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

// merge adds records, and moves each of the others once at most.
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

// within returns the records of a with counters in iv. The slice belongs to the log.
func (l *dotLog) within(a clock.Actor, iv clock.Interval) []indexedRecord {
	run := l.runOf(a)
	if run == nil {
		return nil
	}
	lo, hi := bounds(run.records, iv)
	return run.records[lo:hi]
}

// last returns the record of the key that was logged last, nil for none.
func (l *dotLog) last(key string) *record {
	return l.keys.Find(key, func(rec *record) bool { return rec.key == key })
}

// of returns a new slice with the dots of the key.
func (l *dotLog) of(key string) (dots []clock.Dot) {
	for rec := l.last(key); rec != nil; rec = rec.older {
		dots = append(dots, rec.dot)
	}
	return dots
}

// newest returns the dot of the key that was logged last, the zero Dot for none.
func (l *dotLog) newest(key string) clock.Dot {
	if rec := l.last(key); rec != nil {
		return rec.dot
	}
	return clock.Dot{}
}

// latest returns the dots of the key that were logged last, one for each actor.
func (l *dotLog) latest(key string) []clock.Dot { return l.last(key).appendMaxDots(nil) }

// covered reports whether ctx covers every dot of the key. It may say no when what is not covered has left the log.
func (l *dotLog) covered(key string, ctx clock.Context) bool {
	var buf [smallCap]clock.Dot
	return !slices.ContainsFunc(l.last(key).appendMaxDots(buf[:0]), func(d clock.Dot) bool { return !ctx.Covers(d) })
}

// drop removes the records of a with counters in iv and returns their number. From the front of the log, the usual case, it costs that number.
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
		r.records = slices.Clone(r.records[hi:]) // the room of the others goes
	default:
		clear(r.records[:hi])
		r.records = r.records[hi:]
	}
}

// evict drops the oldest record of the actor that has the most.
func (l *dotLog) evict() {
	most := slices.MaxFunc(l.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(len(a.records), len(b.records)), b.actor.Compare(a.actor))
	})
	oldest := most.records[0].counter
	l.drop(most.actor, clock.Interval{Lo: oldest, Hi: oldest})
}

// link puts rec at the head of the list of its key.
func (l *dotLog) link(rec *record) {
	head, hash := l.keys.Enter(rec.key, func(other *record) bool { return other.key == rec.key })
	rec.hash, rec.older, *head = hash, *head, rec
	if rec.older != nil {
		rec.older.newer = rec
		rec.inherit(rec.older)
	}
}

// unlink takes rec out of the list of its key.
func (l *dotLog) unlink(rec *record) {
	if rec.older != nil {
		rec.older.newer = rec.newer
	}
	if rec.newer != nil {
		rec.newer.older = rec.older
	} else if l.keys.Replace(rec.hash, rec, rec.older); rec.older != nil {
		rec.older.inherit(rec)
	}
	*rec = record{} // its slab may stay
}

// inherit takes the tops over from the record that was the newest of the key.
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

// appendMaxDots appends the tops of the newest record of a key, which may be nil.
func (rec *record) appendMaxDots(dots []clock.Dot) []clock.Dot {
	switch {
	case rec == nil:
		return dots
	case rec.maxDots == nil:
		return append(dots, rec.dot)
	}
	return append(dots, *rec.maxDots...)
}

// find returns the index of the record with the given counter, or where it would be.
func find(records []indexedRecord, counter uint64) (int, bool) {
	if n := len(records); n == 0 || records[n-1].counter < counter {
		return n, false
	}
	i := sort.Search(len(records), func(i int) bool { return records[i].counter >= counter })
	return i, records[i].counter == counter
}

// bounds returns the range of the records with counters in iv.
func bounds(records []indexedRecord, iv clock.Interval) (lo, hi int) {
	lo, _ = find(records, iv.Lo)
	hi, found := find(records, iv.Hi)
	if found {
		hi++
	}
	return lo, hi
}
