package engine

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
)

const (
	// windowBytes bounds what is sent to a member and not confirmed by it. While that of a member is full, mutations wait, and coalesce by key.
	windowBytes = 8 << 20
	// windowTimeout is how long a full window holds the mutations for the other members up. Then the member is behind.
	windowTimeout = time.Second
	// maxBacklog bounds the mutations that wait to be sent, in bytes of keys and values. Past it writes wait, and in the end are refused.
	maxBacklog = 64 << 20
)

// window is what one member was sent and has not confirmed.
type window struct {
	frames []windowFrame // by sequence
	bytes  int
	full   time.Time // since when; zero while it is not
	// behind says that the member does not keep up: it is sent no more mutations until it has confirmed what is on its way. What it misses it
	// sees in the sequence numbers, and takes by repair, at its own pace.
	behind bool
}

type windowFrame struct {
	sequence uint64
	bytes    int
	at       time.Time
}

func (w *window) add(sequence uint64, size int, now time.Time) {
	w.frames = append(w.frames, windowFrame{sequence: sequence, bytes: size, at: now})
	w.bytes += size
	if w.bytes >= windowBytes && w.full.IsZero() {
		w.full = now
	}
}

// confirm frees the window of frames up to a sequence number: what was sent before a confirmed frame has arrived as well, or never will.
func (w *window) confirm(sequence uint64) {
	w.free(func(f windowFrame) bool { return f.sequence <= sequence })
}

// expire frees the window of what is so old that it must be lost, and finds out whether the member is behind.
func (w *window) expire(now time.Time) (fallsBehind bool) {
	w.free(func(f windowFrame) bool { return now.Sub(f.at) > sentRetention })
	fallsBehind = !w.behind && !w.full.IsZero() && now.Sub(w.full) > windowTimeout
	w.behind = w.behind || fallsBehind
	return fallsBehind
}

func (w *window) free(gone func(windowFrame) bool) {
	n := 0
	for n < len(w.frames) && gone(w.frames[n]) {
		w.bytes -= w.frames[n].bytes
		n++
	}
	w.frames = w.frames[n:] // the others stay where they are
	if w.bytes < windowBytes {
		w.full = time.Time{}
	}
	if w.bytes == 0 {
		w.behind = false
	}
}

// isWindowFull says whether a member's window is full, so that mutations wait.
func (o *outgoing) isWindowFull() bool {
	return slices.ContainsFunc(o.members.sorted, func(p *peer) bool { return !p.window.behind && p.window.bytes >= windowBytes })
}

// expireWindows finds members that do not keep up.
func (o *outgoing) expireWindows() {
	for _, p := range o.members.sorted {
		if p.window.expire(o.now) {
			o.report(Event{Kind: EventBehind, Peer: p.hello.Name, Attrs: []slog.Attr{slog.Int("unconfirmed_bytes", p.window.bytes)}})
		}
	}
}

// sendToAll sends mutations to the members that keep up, and returns them. When there are no others it is a broadcast; else the network would queue
// it for those too.
func (o *outgoing) sendToAll(sequence uint64, frame []byte, size int) []clock.Actor {
	to := make([]clock.Actor, 0, len(o.members.sorted))
	for _, p := range o.members.sorted {
		if !p.window.behind {
			p.window.add(sequence, size, o.now)
			p.reachability.expect(o.now)
			to = append(to, p.actor)
		}
	}
	if v := o.published.Load(); len(to) == len(o.members.sorted) && v.knownConnected() >= len(v.known) {
		o.members.broadcast(frame)
		return to
	}
	for _, member := range to {
		o.send(member, LaneFast, frame)
	}
	return to
}

// backlog counts the bytes that were written here and wait to be sent. Safe for concurrent use.
type backlog struct {
	mu      sync.Mutex // guards what follows
	bytes   int
	refused uint64
	room    chan struct{} // closed and replaced when there is more room and a write waits for it
	awaited bool
}

func newBacklog() *backlog { return &backlog{room: make(chan struct{})} }

// reserve takes room for a write of some bytes if there is any; else it returns a channel that is closed when it should be tried again.
func (b *backlog) reserve(size int) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes < maxBacklog {
		b.bytes += size
		return nil
	}
	b.awaited = true
	return b.room
}

// release gives room back.
func (b *backlog) release(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	if b.awaited && b.bytes < maxBacklog {
		close(b.room)
		b.room, b.awaited = make(chan struct{}), false
	}
}

// refuse counts a write that found no room.
func (b *backlog) refuse() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refused++
	return fmt.Errorf("%w: %d MiB wait to be sent to other nodes; nothing was written", ErrOverloaded, b.bytes>>20)
}

func (b *backlog) counts() (bytes int, refused uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes, b.refused
}

// awaitRoom takes room for a write in the queue to the other nodes. It waits for it, at most AckTimeout, then answers ErrOverloaded.
func (e *Engine) awaitRoom(ctx context.Context, size int) error {
	b := e.core.store.backlog
	again := b.reserve(size)
	if again == nil {
		return nil
	}
	e.wakeLoop()
	timer := time.NewTimer(e.core.cfg.AckTimeout)
	defer timer.Stop()
	for ; again != nil; again = b.reserve(size) {
		select {
		case <-again:
		case <-timer.C:
			return b.refuse()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", b.refuse(), ctx.Err())
		case <-e.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// countWindows notes how far the members are behind what was sent to them.
func (o *outgoing) countWindows() {
	most, behind := 0, 0
	for _, p := range o.members.sorted {
		most = max(most, p.window.bytes)
		if p.window.behind {
			behind++
		}
	}
	o.store.counters.unconfirmed.Store(int64(most))
	o.store.counters.behind.Store(int64(behind))
}
