package replica

import (
	"cmp"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/keyed"
)

// dotKeys is the log of mutations that are not yet known to be everywhere: for each actor the dots in counter order with their keys, and for
// each key its dots. It never holds more than limit dots.
type dotKeys struct {
	limit int
	count int
	runs  []run                // one for each actor with records, in no order
	keys  keyed.Index[*record] // the newest of each key
	room  slab[record]
	// spare is the room of the last run, if that was short: a log that is emptied after each write
	// allocates nothing.
	spare []counted
	// strays belong far back in their runs, where settle puts them all at once.
	strays []*record
}

// run is the records of one actor, by counter.
type run struct {
	actor   clock.Actor
	records []counted
}

// counted is a record with its counter at hand.
type counted struct {
	counter uint64
	*record
}

// record is one mutation in the log, linked with the others of its key, newest first.
type record struct {
	dot          clock.Dot
	key          string
	hash         keyed.Hash
	newer, older *record
	// tops has, in the newest record, for every actor the greatest counter that was logged since the key
	// was last without a record: an upper bound that makes covered cheap for a hot key. It is nil while
	// that is just dot.
	tops *[]clock.Dot
}

func newDotKeys(limit int) *dotKeys {
	return &dotKeys{limit: limit}
}

func (l *dotKeys) len() int {
	return l.count
}

// runOf returns the run of an actor, nil for none.
func (l *dotKeys) runOf(a clock.Actor) *run {
	for i := range l.runs {
		if l.runs[i].actor == a {
			return &l.runs[i]
		}
	}
	return nil
}

// add logs that the mutation d was of the key. A mutation that is logged already changes nothing. Unless
// it is the latest of its actor, settle must follow before it is added again or looked for by counter.
func (l *dotKeys) add(d clock.Dot, key string) {
	run := l.runOf(d.Actor)
	if run == nil {
		run = l.begin(d.Actor)
	}
	i, found := find(run.records, d.Counter)
	if found {
		return
	}
	rec := l.room.one()
	rec.dot, rec.key = d, key
	if len(run.records)-i > farBack {
		l.strays = append(l.strays, rec)
	} else {
		run.records = slices.Insert(doubled(run.records), i, counted{d.Counter, rec})
	}
	l.link(rec)
	if l.count++; l.count > l.limit && len(l.strays) == 0 {
		l.evict()
	}
}

func (l *dotKeys) begin(a clock.Actor) *run {
	l.runs, l.spare = append(l.runs, run{actor: a, records: l.spare}), nil
	return &l.runs[len(l.runs)-1]
}

// settle puts the strays into their runs.
func (l *dotKeys) settle() {
	if len(l.strays) == 0 {
		return
	}
	byActor := map[clock.Actor][]counted{}
	for _, rec := range l.strays {
		byActor[rec.dot.Actor] = append(byActor[rec.dot.Actor], counted{rec.dot.Counter, rec})
	}
	for a, strays := range byActor {
		l.runOf(a).merge(strays)
	}
	for l.strays = nil; l.count > l.limit; {
		l.evict()
	}
}

// merge adds records, and moves each of the others once at most.
func (r *run) merge(more []counted) {
	slices.SortFunc(more, func(a, b counted) int { return cmp.Compare(a.counter, b.counter) })
	end := len(r.records)
	r.records = append(r.records, more...)
	for i, rec := range slices.Backward(more) {
		at, _ := find(r.records[:end], rec.counter)
		copy(r.records[at+i+1:], r.records[at:end])
		r.records[at+i], end = rec, at
	}
}

// within returns the records of a with counters in iv. The slice belongs to the log.
func (l *dotKeys) within(a clock.Actor, iv clock.Interval) []counted {
	run := l.runOf(a)
	if run == nil {
		return nil
	}
	lo, hi := bounds(run.records, iv)
	return run.records[lo:hi]
}

// last returns the record of the key that was logged last, nil for none.
func (l *dotKeys) last(key string) *record {
	return l.keys.Find(key, func(rec *record) bool { return rec.key == key })
}

// of returns a new slice with the dots of the key.
func (l *dotKeys) of(key string) (dots []clock.Dot) {
	for rec := l.last(key); rec != nil; rec = rec.older {
		dots = append(dots, rec.dot)
	}
	return dots
}

// newest returns the dot of the key that was logged last, the zero Dot for none.
func (l *dotKeys) newest(key string) clock.Dot {
	if rec := l.last(key); rec != nil {
		return rec.dot
	}
	return clock.Dot{}
}

// latest returns the dots of the key that were logged last, one for each actor.
func (l *dotKeys) latest(key string) []clock.Dot { return l.last(key).appendTops(nil) }

// covered reports whether ctx covers every dot of the key. It may say no when what is not covered has left the log.
func (l *dotKeys) covered(key string, ctx clock.Context) bool {
	var room [looseKeys]clock.Dot
	return !slices.ContainsFunc(l.last(key).appendTops(room[:0]), func(d clock.Dot) bool { return !ctx.Covers(d) })
}

// drop removes the records of a with counters in iv and returns their number. From the front of the log, the usual case, it costs that number.
func (l *dotKeys) drop(a clock.Actor, iv clock.Interval) int {
	of := l.runOf(a)
	if of == nil {
		return 0
	}
	lo, hi := bounds(of.records, iv)
	if l.count -= hi - lo; l.count == 0 {
		l.spare = emptied(of.records)
		l.runs, l.room.block = emptied(l.runs), emptied(l.room.block)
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
func (l *dotKeys) evict() {
	most := slices.MaxFunc(l.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(len(a.records), len(b.records)), b.actor.Compare(a.actor))
	})
	oldest := most.records[0].counter
	l.drop(most.actor, clock.Interval{Lo: oldest, Hi: oldest})
}

// link puts rec at the head of the list of its key.
func (l *dotKeys) link(rec *record) {
	head, hash := l.keys.Enter(rec.key, func(other *record) bool { return other.key == rec.key })
	rec.hash, rec.older, *head = hash, *head, rec
	if rec.older != nil {
		rec.older.newer = rec
		rec.inherit(rec.older)
	}
}

// unlink takes rec out of the list of its key.
func (l *dotKeys) unlink(rec *record) {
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
	rec.tops, from.tops = from.tops, nil
	if rec.tops == nil {
		if from.dot.Actor == rec.dot.Actor && from.dot.Counter < rec.dot.Counter {
			return
		}
		rec.tops = new(append(make([]clock.Dot, 0, 3), from.dot))
	}
	tops := *rec.tops
	if i := slices.IndexFunc(tops, func(d clock.Dot) bool { return d.Actor == rec.dot.Actor }); i >= 0 {
		tops[i].Counter = max(tops[i].Counter, rec.dot.Counter)
	} else {
		*rec.tops = append(tops, rec.dot)
	}
}

// appendTops appends the tops of the newest record of a key, which may be nil.
func (rec *record) appendTops(dots []clock.Dot) []clock.Dot {
	switch {
	case rec == nil:
		return dots
	case rec.tops == nil:
		return append(dots, rec.dot)
	}
	return append(dots, *rec.tops...)
}

// find returns the index of the record with the given counter, or where it would be.
func find(records []counted, counter uint64) (int, bool) {
	if n := len(records); n == 0 || records[n-1].counter < counter {
		return n, false
	}
	i := sort.Search(len(records), func(i int) bool { return records[i].counter >= counter })
	return i, records[i].counter == counter
}

// bounds returns the range of the records with counters in iv.
func bounds(records []counted, iv clock.Interval) (lo, hi int) {
	lo, _ = find(records, iv.Lo)
	hi, found := find(records, iv.Hi)
	if found {
		hi++
	}
	return lo, hi
}
