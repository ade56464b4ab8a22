package redisserver

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

const (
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
	usage          *usage
	onWait         func() // called without the lock when the connection may have to wait for its client

	mu      sync.Mutex // guards what follows
	changed sync.Cond
	queue   []chunk
	current chunk // what is being written from the queue
	// unsent is the length of both, and reservedUnsent that of their reserved payloads.
	unsent, reservedUnsent int
	// otherCovered and otherUnreserved are the rest of the connection.
	otherCovered, otherUnreserved int
	isWriting, isClosed           bool

	// isPaused is set while awaitRoom keeps a client from sending, and awaitsInput while reserved memory
	// waits for more input.
	isPaused, awaitsInput bool
	// progress counts the bytes that were sent or received during the last stalledFor.
	progress   int
	stalledFor time.Duration

	deadline time.Time // of the socket; it belongs to whoever is writing
}

// chunk is bytes to send. The outbox copies them if it must keep them, unless they are in a payload.
type chunk struct {
	bytes   []byte
	payload *payload
}

func (o *outbox) init(socket, stream net.Conn, u *usage, onWait func()) {
	o.socket, o.stream, o.usage, o.onWait, o.changed.L = socket, stream, u, onWait, &o.mu
}

// send writes or queues a chunk, and reports whether anything is queued. now may be somewhat out of date.
func (o *outbox) send(c chunk, now time.Time) (isQueued bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isWriting || o.stream != o.socket {
		o.enqueueLocked(c)
	} else if len(c.bytes) > 0 {
		o.writeDirectLocked(c, now)
	}
	return o.unsent > 0
}

// awaitRoom waits while the queue is full. isSending says that the client seems to have more to send.
func (o *outbox) awaitRoom(isSending bool) (hasWaited bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ; o.isFullLocked(); hasWaited = true {
		o.isPaused = isSending
		o.changed.Wait()
	}
	o.isPaused = false
	return hasWaited
}

func (o *outbox) isFullLocked() bool {
	return int64(o.unsent) >= min(maxUnsentBytes, o.usage.budget()/2) || o.unsent >= keptBufferBytes && o.usage.isAt(pausesReading)
}

// writeDirectLocked releases the lock while it writes.
func (o *outbox) writeDirectLocked(c chunk, now time.Time) {
	o.isWriting = true
	o.mu.Unlock()
	if o.deadline.Sub(now) < directTimeout/2 {
		o.setDeadline(now.Add(directTimeout))
	}
	n, err := o.stream.Write(c.bytes)
	o.mu.Lock()
	if o.isWriting = false; err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		o.closeLocked()
	}
	pushed := o.queue // meanwhile
	o.queue = nil
	o.enqueueLocked(chunk{c.bytes[n:], c.payload})
	o.queue = append(o.queue, pushed...)
}

// push queues a chunk without waiting, and reports whether the queue is within its limit.
func (o *outbox) push(c chunk) (fits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.enqueueLocked(c)
	return o.unsent <= len(c.bytes) || int64(o.unsent) <= min(maxUnsentBytes, o.usage.budget())
}

func (o *outbox) enqueueLocked(c chunk) {
	if o.isClosed {
		return
	}
	if len(c.bytes) > 0 {
		o.appendLocked(c)
		o.countLocked(c, len(c.bytes))
	}
	if o.unsent > 0 && !o.isWriting {
		o.isWriting = true
		go o.writeQueue() // drain waits for it
	}
}

func (o *outbox) appendLocked(c chunk) {
	switch last := len(o.queue) - 1; {
	case c.payload != nil:
		c.payload.references.Add(1)
		o.queue = append(o.queue, c)
	case last >= 0 && o.queue[last].payload == nil && len(o.queue[last].bytes)+len(c.bytes) <= keptBufferBytes:
		o.queue[last].bytes = append(o.queue[last].bytes, c.bytes...)
	default:
		o.queue = append(o.queue, chunk{bytes: append([]byte(nil), c.bytes...)})
	}
}

// countLocked counts a chunk that has entered or left the queue. A payload counts its own memory.
func (o *outbox) countLocked(c chunk, change int) {
	if o.unsent += change; c.payload == nil {
		o.usage.unreserved.Add(int64(change))
	} else if c.payload.isReserved {
		o.reservedUnsent += change
	}
}

func (o *outbox) forgetLocked(c *chunk) {
	o.countLocked(*c, -len(c.bytes))
	c.payload.release()
	*c = chunk{}
}

func (o *outbox) writeQueue() {
	o.setDeadline(time.Time{})
	o.onWait()
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.queue) > 0 {
		o.current, o.queue[0], o.queue = o.queue[0], chunk{}, o.queue[1:]
		o.writeLocked(o.current.bytes)
		o.forgetLocked(&o.current)
		o.changed.Broadcast()
	}
	o.queue, o.isWriting = nil, false
	o.changed.Broadcast()
}

// writeLocked writes in pieces, so that progress shows. It releases the lock meanwhile.
func (o *outbox) writeLocked(b []byte) {
	for len(b) > 0 && !o.isClosed {
		o.mu.Unlock()
		n, err := o.stream.Write(b[:min(len(b), keptBufferBytes)])
		o.mu.Lock()
		if b, o.progress = b[n:], o.progress+n; err != nil {
			o.closeLocked()
		}
	}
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
	if p := o.current.payload; p != nil {
		p.mayBeInUse.Store(true)
	}
	o.forgetLocked(&o.current)
	for i := range o.queue {
		o.forgetLocked(&o.queue[i])
	}
	o.setOtherBytesLocked(0, 0)
	o.isClosed, o.queue = true, nil
	_ = o.socket.Close()
	o.changed.Broadcast()
}

func (o *outbox) setOtherBytes(covered, unreserved int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isClosed {
		o.setOtherBytesLocked(covered, unreserved)
	}
}

func (o *outbox) setOtherBytesLocked(covered, unreserved int) {
	o.usage.covered.Add(int64(covered - o.otherCovered))
	o.usage.unreserved.Add(int64(unreserved - o.otherUnreserved))
	o.otherCovered, o.otherUnreserved = covered, unreserved
}

func (o *outbox) heldBytes() (covered, unreserved int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.reservedUnsent + o.otherCovered, o.unsent - o.reservedUnsent + o.otherUnreserved
}

// noteInput says whether the connection now waits for input, and how much it has just received.
func (o *outbox) noteInput(awaits bool, received int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.awaitsInput, o.progress = awaits, o.progress+received
}

// checkProgress is called once in each checkInterval. stalledFor is 0 if the connection does not wait
// for its client. isPaused says that only a memory limit keeps it from reading.
func (o *outbox) checkProgress() (stalledFor time.Duration, isPaused bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	isWaiting := !o.isClosed && (o.awaitsInput || o.unsent > 0)
	holdsMuch := o.awaitsInput || o.unsent >= keptBufferBytes || o.reservedUnsent > 0
	if !holdsMuch || o.progress >= keptBufferBytes {
		o.progress, o.stalledFor = 0, 0
	}
	if !isWaiting {
		return 0, false
	}
	o.stalledFor += checkInterval
	return o.stalledFor, o.isPaused && o.unsent < maxUnsentBytes
}

func (o *outbox) hasClosed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.isClosed
}
