package engine

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

const (
	// windowBytes bounds the unacknowledged bytes sent to one peer. While any peer's window is
	// full, mutations stay in the outboxes, where writes to the same key coalesce.
	windowBytes = 8 << 20
	// windowTimeout is how long a full window may stall sending to all peers. After that the slow
	// peer is marked as behind, and skipped.
	windowTimeout = time.Second
	// maxBacklog bounds the bytes of keys and values that wait to be sent. Beyond it writes block,
	// and eventually fail with ErrOverloaded.
	maxBacklog = 64 << 20
)

// window is the flow-control window of one peer: the frames that it has not acknowledged yet.
type window struct {
	frames []windowFrame // in sequence order
	bytes  int
	limit  int       // zero means windowBytes
	full   time.Time // when the window filled up; zero while it has room
	// behind marks a peer that cannot keep up. It gets no more mutations until its window has
	// drained. It notices the gap in the sequence numbers, and catches up by repair at its own
	// pace.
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
	w.noteFull(now)
}

func (w *window) isFull() bool { return w.bytes >= orDefault(w.limit, windowBytes) }

func (w *window) noteFull(now time.Time) {
	if w.isFull() && w.full.IsZero() {
		w.full = now
	}
}

// confirm frees the frames up to and including sequence. The network keeps order, so earlier frames
// have either arrived or are lost.
func (w *window) confirm(sequence uint64) {
	w.free(func(f windowFrame) bool { return f.sequence <= sequence })
}

// expire frees frames that are old enough to count as lost, and reports whether the peer has just
// fallen behind.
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
	w.frames = w.frames[n:] // avoids moving the remaining frames
	if !w.isFull() {
		w.full = time.Time{}
	}
	if w.bytes == 0 {
		w.behind = false
	}
}

// isWindowFull reports whether sending is stalled by the full window of a peer that is not behind.
func (o *outgoing) isWindowFull() bool {
	return slices.ContainsFunc(o.members.sorted, func(p *peer) bool { return !p.window.behind && p.window.isFull() })
}

// expireWindows detects peers that cannot keep up.
func (o *outgoing) expireWindows() {
	for _, p := range o.members.sorted {
		p.window.limit = o.shared.windowLimit()
		p.window.noteFull(o.now)
		if p.window.expire(o.now) {
			o.reportBehind(p)
		}
		o.maybeSkipOtherSite(p)
	}
}

// maybeSkipOtherSite marks a member of another site as behind as soon as its window is full, if some
// table's scope is the site. All tables share the frames, so its writes would otherwise slow down to
// the speed of the link.
func (o *outgoing) maybeSkipOtherSite(p *peer) {
	if p.window.isFull() && !p.window.behind && !o.isInSite(p) && len(o.shared.store.tablesWhere((*table).isPerSite)) > 0 {
		p.window.behind = true
		o.reportBehind(p)
	}
}

func (o *outgoing) reportBehind(p *peer) {
	o.shared.report(Event{Kind: EventBehind, Peer: p.hello.Name, Attrs: []slog.Attr{slog.Int("unconfirmed_bytes", p.window.bytes)}})
}

// sendToAll sends a mutation frame to all peers that are not behind, and returns them. It
// broadcasts only if that is every member, because the network would otherwise queue the frame for
// slow and unreachable members too.
func (o *outgoing) sendToAll(sequence uint64, frame []byte, size int) []clock.Actor {
	to := make([]clock.Actor, 0, len(o.members.sorted))
	for _, p := range o.members.sorted {
		if !p.window.behind {
			p.window.add(sequence, size, o.now)
			p.window.behind = p.isCopying && p.window.isFull() // a starting node must not stall the others
			o.maybeSkipOtherSite(p)
			p.reachability.expect(o.now)
			to = append(to, p.actor)
		}
	}
	if len(to) == len(o.members.sorted) && !o.shared.published.Load().hasAbsentMembers() {
		o.members.broadcast(frame)
		return to
	}
	for _, member := range to {
		o.send(member, LaneFast, frame)
	}
	return to
}

// backlog counts the bytes that were written locally and have not been sent yet. Safe for
// concurrent use.
type backlog struct {
	mu      sync.Mutex // guards what follows
	bytes   int
	limit   int
	refused uint64
	room    chan struct{} // closed and replaced to wake blocked writers
	awaited bool
}

func newBacklog() *backlog { return &backlog{limit: maxBacklog, room: make(chan struct{})} }

// setLimit takes effect with the next call of reserve or release.
func (b *backlog) setLimit(bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = bytes
}

// reserve claims size bytes and returns nil. If the backlog is full, it instead returns a channel
// that is closed when the caller should retry.
func (b *backlog) reserve(size int) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes < b.limit {
		b.bytes += size
		return nil
	}
	b.awaited = true
	return b.room
}

// release returns reserved bytes, and wakes blocked writers if there is room now.
func (b *backlog) release(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	if b.awaited && b.bytes < b.limit {
		close(b.room)
		b.room, b.awaited = make(chan struct{}), false
	}
}

// refuse counts a write that found the backlog full, and returns its error.
func (b *backlog) refuse() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refused++
	return fmt.Errorf("%w: %d MiB wait to be sent to other nodes; nothing was written", kv.ErrOverloaded, b.bytes>>20)
}

func (b *backlog) counts() (bytes int, refused uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes, b.refused
}

// awaitRoom reserves backlog room for a write. It fails with ErrOverloaded after waiting for
// AckTimeout.
func (e *Engine) awaitRoom(ctx context.Context, size int) error {
	b := e.shared.store.backlog
	again := b.reserve(size)
	if again == nil {
		return nil
	}
	e.wakeLoop()
	timer := time.NewTimer(e.shared.cfg.AckTimeout)
	defer timer.Stop()
	for ; again != nil; again = b.reserve(size) {
		select {
		case <-again:
		case <-timer.C:
			return b.refuse()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", b.refuse(), ctx.Err())
		case <-e.ctx.Done():
			return kv.ErrClosed
		}
	}
	return nil
}

// countWindows updates the send-window gauges.
func (o *outgoing) countWindows() {
	most, behind := 0, 0
	for _, p := range o.members.sorted {
		most = max(most, p.window.bytes)
		if p.window.behind {
			behind++
		}
	}
	o.shared.store.counters.unconfirmed.Store(int64(most))
	o.shared.store.counters.behind.Store(int64(behind))
}
