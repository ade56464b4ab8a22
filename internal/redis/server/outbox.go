package server

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxUnsentBytes is when reading pauses, and when a subscriber is closed.
	maxUnsentBytes = 64 << 20
	// directTimeout is how long a write may block the goroutine that reads.
	directTimeout = 100 * time.Millisecond
	// drainTimeout is how long a connection that has ended may take to receive its last replies.
	drainTimeout = 10 * time.Second
)

// outbox sends a connection's replies and messages in order, and counts its memory. It is safe for
// concurrent use.
//
// Normally the goroutine that reads also writes. If the client does not take the bytes, they are queued
// for a second goroutine, which runs until the queue is empty. TLS always takes that path, because it
// cannot continue a write that has timed out.
type outbox struct {
	socket, stream net.Conn
	total          *atomic.Int64 // of all connections

	mu      sync.Mutex // guards what follows
	changed sync.Cond
	queue   [][]byte
	// unsent includes what is being written from the queue, and other is the rest of the connection.
	unsent, other       int
	isWriting, isClosed bool

	deadline time.Time // of the socket; it belongs to whoever is writing
}

func (o *outbox) init(socket, stream net.Conn, total *atomic.Int64) {
	o.socket, o.stream, o.total, o.changed.L = socket, stream, total, &o.mu
}

// send writes or queues a copy of b, and reports whether anything is queued. now may be somewhat out of date.
func (o *outbox) send(b []byte, now time.Time) (isQueued bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isWriting || o.stream != o.socket {
		o.enqueueLocked(b)
	} else if len(b) > 0 {
		o.writeDirectLocked(b, now)
	}
	return o.unsent > 0
}

// awaitRoom waits while the queue is full.
func (o *outbox) awaitRoom() (hasWaited bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ; o.unsent >= maxUnsentBytes; hasWaited = true {
		o.changed.Wait()
	}
	return hasWaited
}

// writeDirectLocked releases the lock while it writes.
func (o *outbox) writeDirectLocked(b []byte, now time.Time) {
	o.isWriting = true
	o.mu.Unlock()
	if o.deadline.Sub(now) < directTimeout/2 {
		o.setDeadline(now.Add(directTimeout))
	}
	n, err := o.stream.Write(b)
	o.mu.Lock()
	if o.isWriting = false; err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		o.closeLocked()
	}
	pushed := o.queue // meanwhile
	o.queue = nil
	o.enqueueLocked(b[n:])
	o.queue = append(o.queue, pushed...)
}

// push queues a copy of b without waiting, and reports whether the queue is within its limit.
func (o *outbox) push(b []byte) (fits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.enqueueLocked(b)
	return o.unsent <= maxUnsentBytes
}

func (o *outbox) enqueueLocked(b []byte) {
	switch last := len(o.queue) - 1; {
	case o.isClosed:
		return
	case len(b) == 0:
	case last >= 0 && len(o.queue[last])+len(b) <= keptBufferBytes:
		o.queue[last] = append(o.queue[last], b...)
	default:
		o.queue = append(o.queue, append([]byte(nil), b...))
	}
	if o.countLocked(&o.unsent, len(b)); o.unsent > 0 && !o.isWriting {
		o.isWriting = true
		go o.writeQueue() // drain waits for it
	}
}

func (o *outbox) writeQueue() {
	o.setDeadline(time.Time{})
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.queue) > 0 {
		b := o.queue[0]
		o.queue[0], o.queue = nil, o.queue[1:]
		o.mu.Unlock()
		_, err := o.stream.Write(b)
		o.mu.Lock()
		if o.countLocked(&o.unsent, -len(b)); err != nil {
			o.closeLocked()
		}
		o.changed.Broadcast()
	}
	o.queue, o.isWriting = nil, false
	o.changed.Broadcast()
}

func (o *outbox) setDeadline(t time.Time) {
	o.deadline = t
	_ = o.socket.SetWriteDeadline(t) // if it is closed, the write says so
}

// drain waits until nothing is being written.
func (o *outbox) drain() {
	defer time.AfterFunc(drainTimeout, func() { o.close() }).Stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.isWriting {
		o.changed.Wait()
	}
}

// close closes the socket and discards the queue. It reports whether it was the first to do so.
func (o *outbox) close() (wasOpen bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	wasOpen = !o.isClosed
	o.closeLocked()
	return wasOpen
}

func (o *outbox) closeLocked() {
	o.countLocked(&o.unsent, -o.unsent)
	o.countLocked(&o.other, -o.other)
	o.isClosed, o.queue = true, nil
	_ = o.socket.Close()
	o.changed.Broadcast()
}

func (o *outbox) setOtherBytes(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.countLocked(&o.other, n-o.other)
}

func (o *outbox) heldBytes() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unsent + o.other
}

func (o *outbox) countLocked(field *int, change int) {
	if change != 0 && !o.isClosed {
		*field += change
		o.total.Add(int64(change))
	}
}

func (o *outbox) hasClosed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.isClosed
}
