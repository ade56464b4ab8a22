package bus

import "sync"

// inbox queues frames between the network and the goroutine that calls the receiver. It is bounded
// in bytes, and frames beyond the limit are dropped.
type inbox struct {
	limit int
	wake  chan struct{} // signalled when frames are waiting

	mu    sync.Mutex // guards what follows
	queue [][]byte
	bytes int
}

func newInbox(limit int) *inbox {
	return &inbox{limit: limit, wake: make(chan struct{}, 1)}
}

// put takes ownership of raw, appends it, and reports whether there was room.
func (b *inbox) put(raw []byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes+len(raw) > b.limit && len(b.queue) > 0 {
		return false
	}
	b.queue = append(b.queue, raw)
	b.bytes += len(raw)
	return true
}

// notify wakes the goroutine that empties the inbox.
func (b *inbox) notify() { signal(b.wake) }

// size returns the number of bytes waiting.
func (b *inbox) size() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes
}

// takeAll returns all waiting frames, oldest first. It reuses spent, the result of an earlier call,
// as the new queue.
func (b *inbox) takeAll(spent [][]byte) [][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	taken := b.queue
	b.queue = spent[:0]
	b.bytes = 0
	return taken
}
