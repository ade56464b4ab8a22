package wait

import (
	"context"
	"sync"
)

// Budget bounds the bytes that its users hold at once. The zero value is ready, and safe for concurrent use.
//
// Prefer semaphore.Weighted. Use a Budget if the limit changes, or if bytes may be held for long: a semaphore serves its
// waiters in order, so one that needs much would block all others for as long as a slow client holds a few bytes.
type Budget struct {
	mu       sync.Mutex // guards the fields below
	held     int64
	released chan struct{} // closed by the next Release; nil if nobody waits
}

// Acquire waits until the bytes fit within the limit, or until nothing else is held. It fails only if ctx ends first.
func (b *Budget) Acquire(ctx context.Context, bytes, limit int64) error {
	for {
		released := b.tryAcquire(bytes, limit)
		if released == nil {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAcquire returns nil on success, and otherwise a channel that is closed when it is worth trying again.
func (b *Budget) tryAcquire(bytes, limit int64) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held == 0 || b.held+bytes <= limit {
		b.held += bytes
		return nil
	}
	if b.released == nil {
		b.released = make(chan struct{})
	}
	return b.released
}

// Release returns bytes that were acquired.
func (b *Budget) Release(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held -= bytes
	if b.released != nil {
		close(b.released)
		b.released = nil
	}
}

// Held returns the bytes that are acquired.
func (b *Budget) Held() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held
}
