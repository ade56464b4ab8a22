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
	log  *Log
	life int
	// began is the end of the log when the reader came. Before that it is given what from lacks, a
	// position in the era with the number fromEra.
	began   uint64
	from    Position
	fromEra int
	// isReplaying says that the last page of that is not made yet.
	isReplaying, isCaughtUp bool

	place uint64 // of the next page; guarded by the log's lock
	page  []step
	taken int // steps of the page

	// passed is the place before which all keys were given, and at says so by mutations.
	passed uint64
	at     Position
}

// step is what a reader needs of a record.
type step struct {
	key         string
	line        *line
	place, base uint64
	partition   uint8
	isDue       bool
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
	i := slices.IndexFunc(l.eras, func(e era) bool { return e.name == from.era })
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
	for _, by := range l.lines {
		if by.isOverIn(era) {
			continue
		}
		r := from.of(by.actor)
		if *r = by.bridge(*r); !r.given.covers(&by.floor) {
			return ErrForgotten
		}
	}
	for _, r := range from.actors {
		if by := l.findLocked(r.actor); by == nil || !by.base.covers(&r.seen) {
			return ErrAhead
		}
	}
	return nil
}

func (l *Log) addLocked() *Reader {
	if l.readers == nil {
		l.readers = map[*Reader]struct{}{}
	}
	r := &Reader{log: l, life: l.life, began: l.next, place: l.next}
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
func (r *Reader) Next() (key string, news <-chan struct{}, err error) {
	for news == nil && err == nil {
		for _, s := range r.page[r.taken:] {
			r.taken, r.passed = r.taken+1, s.place+1
			if s.line != nil {
				r.at.of(s.line.actor).given.raise(s.partition, s.base)
			}
			if s.isDue {
				return s.key, nil, nil
			}
		}
		news, err = r.turnPage()
	}
	return "", news, err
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
	p := Position{era: e.name}
	for _, by := range l.lines {
		if !p.IsZero() && !by.isOverIn(e.number) {
			given := r.at.of(by.actor).given
			p.actors = append(p.actors, reach{actor: by.actor, given: given, seen: by.top, gaps: by.gaps.passed(r.passed)})
		}
	}
	return p
}

func (r *Reader) turnPage() (news <-chan struct{}, err error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.place < l.dropped {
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
	case l.closed || r.life != l.life:
		return nil, ErrClosed
	case l.news == nil:
		l.news = make(chan struct{})
	}
	r.catchUpLocked()
	return l.news, nil
}

// fillLocked makes a page of the next records before a place.
func (r *Reader) fillLocked(end uint64) {
	for i, s := range r.log.fromLocked(r.place) {
		if s.place >= end || len(r.page) == pageSteps {
			return
		}
		if r.place = s.place + 1; !s.isOutdated() {
			r.page = append(r.page, step{key: s.key, line: s.line, place: s.place, base: s.base, partition: s.partition, isDue: r.isDueLocked(s.record)})
		} else if i >= checkpointSlots { // an empty page would mean the end
			r.page = append(r.page, step{place: s.place})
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
			r.page = append(r.page, step{key: s.key, place: r.began - 1, isDue: true})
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
	r.place, r.passed, r.isCaughtUp = r.log.next, r.log.next, true
	r.from, r.at.actors = Position{}, r.at.actors[:0]
	for _, by := range r.log.lines {
		r.at.actors = append(r.at.actors, reach{actor: by.actor, given: by.base})
	}
}

// isDueLocked says whether the key is to be given at this record. It waits for a later mutation,
// which no position names as given before that: another node then gives the key too.
func (r *Reader) isDueLocked(at *record) bool {
	if !r.lacks(at) {
		return false
	}
	for other := r.log.firstLocked(at.key); other != nil; other = other.other {
		if other.last > at.last && other.line != nil && r.lacks(other) {
			return false
		}
	}
	return true
}

// lacks says whether the record tells of something that the watcher may not know.
func (r *Reader) lacks(c *record) bool {
	switch {
	case c.last >= r.began && c.kind != unseen:
		return true
	case c.first >= r.began || r.from.IsZero():
		return false
	case c.line == nil:
		return c.kind == unexplained
	}
	return !c.line.isOverIn(r.fromEra) && c.counter > r.from.of(c.line.actor).given[c.partition]
}
