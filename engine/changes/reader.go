package changes

import (
	"errors"
	"slices"
)

// Why a log does not go on from a position.
var (
	// ErrAhead says that the watcher may have seen mutations that the node lacks. They may still come.
	ErrAhead = errors.New("the position is ahead of this log")
	// ErrForgotten says that the log does not know all keys that have changed since.
	ErrForgotten = errors.New("the changes since the position are not known here")
)

// Why a reader ends.
var (
	ErrOverrun = errors.New("the reader has fallen out of the log")
	ErrClosed  = errors.New("the log is closed")
)

// pageSteps is how many records a reader takes under one lock.
const pageSteps = 64

// Reader follows a log. It is for one goroutine, but any may close it.
type Reader struct {
	log        *Log
	generation int
	// began is the end of the log when the reader came. Before that it is given what from lacks, a
	// position in the era with the number fromEra.
	began   uint64
	from    Position
	fromEra int
	// isReplaying says that the last page of that is not made yet.
	isReplaying, isCaughtUp bool

	offset uint64 // of the next page; guarded by the log's lock
	page   []step
	taken  int // steps of the page

	// passed is the place before which all keys were given, and at says so by mutations.
	passed uint64
	at     Position
}

// step is what a reader needs of a record.
type step struct {
	key          string
	state        *actorState
	offset, base uint64
	partition    uint8
	isDue        bool
}

// Follow returns a reader of what changes from now on.
func (l *Log) Follow() *Reader {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.addLocked()
	r.catchUpLocked()
	return r
}

// Resume returns a reader of what has changed since a position, and of what changes from now on.
// Errors: ErrAhead, ErrForgotten.
func (l *Log) Resume(from Position) (*Reader, error) {
	at := Position{actors: slices.Clone(from.actors)}
	from.actors = slices.Clone(from.actors)
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.eras, func(e era) bool { return e.id == from.era })
	if i < 0 {
		return nil, ErrForgotten
	}
	if err := l.checkLocked(&from, l.eras[i].number); err != nil {
		return nil, err
	}
	r := l.addLocked()
	r.from, r.fromEra, r.at = from, l.eras[i].number, at
	r.isReplaying = true
	r.seekLocked()
	return r, nil
}

// checkLocked bridges the gaps of a position, and says whether the log goes on from it.
func (l *Log) checkLocked(from *Position, era int) error {
	for _, state := range l.actors {
		if state.isFinalIn(era) {
			continue
		}
		r := from.of(state.actor)
		if *r = state.bridge(*r); !r.delivered.covers(&state.floor) {
			return ErrForgotten
		}
	}
	for _, r := range from.actors {
		if state := l.findLocked(r.actor); state == nil || !state.base.covers(&r.seen) {
			return ErrAhead
		}
	}
	return nil
}

func (l *Log) addLocked() *Reader {
	if l.readers == nil {
		l.readers = map[*Reader]struct{}{}
	}
	r := &Reader{log: l, generation: l.generation, began: l.next, offset: l.next}
	l.readers[r] = struct{}{}
	return r
}

// Close lets the log forget what the reader has not seen.
func (r *Reader) Close() {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	delete(r.log.readers, r)
}

// Next returns a key that has changed, or else a channel that is closed when there is news. Errors:
// ErrOverrun, ErrClosed.
func (r *Reader) Next() (key string, wakeup <-chan struct{}, err error) {
	for wakeup == nil && err == nil {
		for _, s := range r.page[r.taken:] {
			r.taken, r.passed = r.taken+1, s.offset+1
			if s.state != nil {
				r.at.of(s.state.actor).delivered.raise(s.partition, s.base)
			}
			if s.isDue {
				return s.key, nil, nil
			}
		}
		wakeup, err = r.nextPage()
	}
	return "", wakeup, err
}

// IsCaughtUp reports whether the reader was given every key that had changed when it came.
func (r *Reader) IsCaughtUp() bool { return r.isCaughtUp }

// Position says how far the reader is. Ask after reading the key that Next has returned: the
// position has to name all that may have been seen there.
func (r *Reader) Position() Position {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.eraLocked(r.passed, r.fromEra)
	p := Position{era: e.id}
	for _, state := range l.actors {
		if !p.IsZero() && !state.isFinalIn(e.number) {
			delivered := r.at.of(state.actor).delivered
			p.actors = append(p.actors, progress{actor: state.actor, delivered: delivered, seen: state.top, gaps: state.gaps.passed(r.passed)})
		}
	}
	return p
}

func (r *Reader) nextPage() (wakeup <-chan struct{}, err error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.offset < l.dropped {
		return nil, ErrOverrun
	}
	clear(r.page)
	if r.page, r.taken = r.page[:0], 0; cap(r.page) > 2*pageSteps {
		r.page = nil
	}
	if r.isReplaying {
		r.replayLocked()
		return nil, nil
	}
	r.isCaughtUp = true
	r.fillLocked(l.next)
	switch {
	case len(r.page) > 0:
		return nil, nil
	case l.closed || r.generation != l.generation:
		return nil, ErrClosed
	case l.wakeup == nil:
		l.wakeup = make(chan struct{})
	}
	r.catchUpLocked()
	return l.wakeup, nil
}

// fillLocked makes a page of the next records before a place.
func (r *Reader) fillLocked(end uint64) {
	for i, s := range r.log.fromLocked(r.offset) {
		if s.offset >= end || len(r.page) == pageSteps {
			return
		}
		if r.offset = s.offset + 1; !s.isOutdated() {
			r.page = append(r.page, step{key: s.key, state: s.state, offset: s.offset, base: s.base, partition: s.partition, isDue: r.isDueLocked(s.record)})
		} else if i >= checkpointSlots { // an empty page would mean the end
			r.page = append(r.page, step{offset: s.offset})
			return
		}
	}
}

// replayLocked makes a page of what had changed when the reader came. The last one has the keys that
// have changed again since, out of turn: their records may move on for ever.
func (r *Reader) replayLocked() {
	if r.fillLocked(r.began); len(r.page) > 0 {
		return
	}
	r.isReplaying = false
	for _, s := range r.log.fromLocked(r.began) {
		if !s.isOutdated() && r.isDueLocked(s.record) && r.wasOwedLocked(s.key) {
			r.page = append(r.page, step{key: s.key, offset: r.began - 1, isDue: true})
		}
	}
}

func (r *Reader) wasOwedLocked(key string) bool {
	for c := r.log.firstLocked(key); c != nil; c = c.other {
		if c.first < r.began && r.lacks(c) {
			return true
		}
	}
	return false
}

// catchUpLocked puts the reader at the end of the log.
func (r *Reader) catchUpLocked() {
	r.offset, r.passed, r.isCaughtUp = r.log.next, r.log.next, true
	r.from, r.at.actors = Position{}, r.at.actors[:0]
	for _, state := range r.log.actors {
		r.at.actors = append(r.at.actors, progress{actor: state.actor, delivered: state.base})
	}
}

// isDueLocked says whether the key is to be given at this record. It waits for a later mutation,
// which no position names as given before that: another node then gives the key too.
func (r *Reader) isDueLocked(at *record) bool {
	if !r.lacks(at) {
		return false
	}
	for other := r.log.firstLocked(at.key); other != nil; other = other.other {
		if other.last > at.last && other.state != nil && r.lacks(other) {
			return false
		}
	}
	return true
}

// lacks says whether the record tells of something that the watcher may not know.
func (r *Reader) lacks(c *record) bool {
	switch {
	case c.last >= r.began && c.kind != invisible:
		return true
	case c.first >= r.began || r.from.IsZero():
		return false
	case c.state == nil:
		return c.kind == unexplained
	}
	return !c.state.isFinalIn(r.fromEra) && c.counter > r.from.of(c.state.actor).delivered[c.partition]
}
