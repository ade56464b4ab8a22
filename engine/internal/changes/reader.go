package changes

import (
	"errors"
	"slices"
)

// Errors returned by Resume.
var (
	// ErrAhead means that the watcher may have seen mutations that this node lacks. They may still
	// arrive.
	ErrAhead = errors.New("the position is ahead of this log")
	// ErrForgotten means that the log does not have all the keys that changed since the position.
	ErrForgotten = errors.New("the changes since the position are not known here")
)

// Errors that end a reader.
var (
	ErrOverrun = errors.New("the reader has fallen too far behind")
	ErrClosed  = errors.New("the log is closed")
)

// pageSteps is the number of records that a reader copies during one hold of the lock.
const pageSteps = 64

// Reader follows a log. It must be used by one goroutine, although any goroutine may close it.
type Reader struct {
	log        *Log
	generation int
	// began is the end of the log when the reader was created. Of the records before that, the
	// reader is given only those that a watcher at the position from has not seen. fromEra is the
	// number of that position's era.
	began   uint64
	from    Position
	fromEra int
	// isReplaying is set until the last page of those earlier records has been built.
	isReplaying, isCaughtUp bool

	offset uint64 // of the next page; guarded by the log's lock
	page   []step
	taken  int // steps of the page already consumed

	// passed is the offset before which all keys have been delivered. at is the same point
	// expressed in mutations.
	passed uint64
	at     Position

	// The log's lock guards these, and while the reader is parked also passed and at; see filter.go.
	filter *filter
	wanted Keys
	parked chan struct{} // nil unless it is
}

// step is a reader's copy of a record.
type step struct {
	key          string
	state        *actorState
	offset, base uint64
	partition    uint8
	isDue        bool
}

// Follow returns a reader for the changes from now on.
func (l *Log) Follow() *Reader {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.addLocked()
	r.catchUpLocked()
	return r
}

// Resume returns a reader for the changes since a position, and all later ones. It fails with
// ErrAhead or ErrForgotten.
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

// checkLocked bridges the gaps of a position and checks that the log can resume from it.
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

// Close unregisters the reader, so that the log no longer keeps changes for it.
func (r *Reader) Close() {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	delete(r.log.readers, r)
	r.unfilterLocked()
}

// Next returns the next changed key. If there is none, it returns a channel that is closed when it
// is worth calling again. It fails with ErrOverrun or ErrClosed.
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

// IsCaughtUp reports whether the reader has returned every key that had changed before it was
// created.
func (r *Reader) IsCaughtUp() bool { return r.isCaughtUp }

// Position returns the reader's position. Call it after reading the value of the key that Next
// returned, because the position must cover everything that this read may have seen.
func (r *Reader) Position() Position {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.parked != nil {
		r.moveToEndLocked()
	}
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
	if r.parked != nil {
		return r.parked, nil
	}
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
	}
	r.catchUpLocked()
	return r.parkLocked(), nil
}

// fillLocked builds a page from the next records before the offset end.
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

// replayLocked builds a page of the changes from before the reader was created. A key that has
// changed again since then has moved to a later offset, and may keep moving, so the reader might
// never reach it. The last page therefore includes those keys, out of order.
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

// catchUpLocked notes that the reader has been given everything.
func (r *Reader) catchUpLocked() {
	r.from, r.isCaughtUp = Position{}, true
	r.moveToEndLocked()
}

func (r *Reader) moveToEndLocked() {
	r.offset, r.passed, r.at.actors = r.log.next, r.log.next, r.at.actors[:0]
	for _, state := range r.log.actors {
		r.at.actors = append(r.at.actors, progress{actor: state.actor, delivered: state.base})
	}
}

// isDueLocked reports whether the key is to be delivered at this record. If a later mutation of the
// key is still to come, delivery waits for that. This is safe because no position counts that
// mutation as delivered until then, so another node would deliver the key too.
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

// lacks reports whether the record describes a change that the watcher may not have seen.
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
