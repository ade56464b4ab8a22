package store

import "sync/atomic"

const (
	// largeRowBytes is the size from which a row activates a Throttle.
	largeRowBytes = 256 << 10
	// throttledReads is for how many reads a Throttle stays active.
	throttledReads = 1000
)

// Throttle limits the number of concurrent reads from a store that has large rows. A read allocates
// its row before anybody knows the size, so many concurrent ones could use up the node's memory.
//
// It is active for the first reads, and again whenever a large row has been read or written. Otherwise
// reads need not pass through it. It is safe for concurrent use, and a nil *Throttle is never active.
type Throttle struct {
	slots chan struct{}
	// remaining counts down the reads until the throttle is inactive.
	remaining atomic.Int64
}

// NewThrottle returns a throttle that allows that many concurrent reads.
func NewThrottle(reads int) *Throttle {
	t := &Throttle{slots: make(chan struct{}, reads)}
	t.remaining.Store(throttledReads)
	return t
}

// Note must be called with the size of each row that the store reads or writes.
func (t *Throttle) Note(bytes int) {
	if t != nil && bytes >= largeRowBytes {
		t.remaining.Store(throttledReads)
	}
}

// IsActive reports whether reads should use Wrap.
func (t *Throttle) IsActive() bool { return t != nil && t.remaining.Load() > 0 }

// Wrap returns a reader whose reads wait for their turn. A scan gives up its turn while it visits a row.
func (t *Throttle) Wrap(r Reader) Reader { return throttled{r, t} }

func (t *Throttle) enter() {
	t.slots <- struct{}{}
	t.remaining.Add(-1)
}

func (t *Throttle) leave() { <-t.slots }

type throttled struct {
	reader   Reader
	throttle *Throttle
}

func (r throttled) Get(key string) ([]byte, error) {
	r.throttle.enter()
	defer r.throttle.leave()
	return r.reader.Get(key)
}

func (r throttled) Scan(from, to string, order Order, visit func(string, []byte) bool) error {
	r.throttle.enter()
	defer r.throttle.leave()
	return r.reader.Scan(from, to, order, func(key string, value []byte) bool {
		r.throttle.leave()
		defer r.throttle.enter()
		return visit(key, value)
	})
}
