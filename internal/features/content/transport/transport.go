// Package transport carries the requests of package content over one lane of a bus, which delivers
// a sender's messages in order but may lose any of them.
//
// Resending a chunk after a timeout would make a slow link slower. A caller that is still waiting
// therefore sends a small probe, which the other side answers only if it is not serving that request.
// Messages keep their order, so this answer proves that the request or its response was lost, and
// only then is the request sent again.
//
// A node has at most 4 MiB of unanswered requests at each member, counting the chunks that it has
// asked for. It serves at most 64 MiB of requests at a time, and drops others as if they were lost.
package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

const (
	windowBytes = 4 << 20
	serveBytes  = 64 << 20
	// minCostBytes is the least that a request counts, since it takes a goroutine.
	minCostBytes = 16 << 10
	// The pause before a probe doubles from firstProbe to lastProbe.
	firstProbe, lastProbe = 20 * time.Millisecond, 500 * time.Millisecond
	// callTimeout ends a call to a member that stays connected but does not answer.
	callTimeout = 30 * time.Second
)

var errTimeout = errors.New("it did not answer in time")

// Config configures a Transport. All fields but Memory are required.
type Config struct {
	// Send sends a payload to the member with an ID, and does not retain it.
	Send func(id string, payload []byte) error
	// IsConnected reports whether the member with an ID is still connected.
	IsConnected func(id string) bool
	// Serve answers a request.
	Serve func(context.Context, content.Request) content.Response
	// Memory counts the requests being served and the copies being sent. The windows bound those, so
	// they are never refused.
	Memory *memlimit.Limit
}

// Transport is one node's end of the protocol. It is safe for concurrent use.
type Transport struct {
	cfg     Config
	codec   record.Codec
	buffers sync.Pool
	ctx     context.Context //nolint:containedctx // the lifetime of the requests being served
	cancel  context.CancelFunc
	servers sync.WaitGroup
	room    *semaphore.Weighted

	mu       sync.Mutex // guards the fields below
	lastCall uint64
	waiting  map[callID]chan message
	serving  map[callID]bool
	windows  map[string]*window
}

var _ content.Network = (*Transport)(nil)

type callID struct {
	peer string
	call uint64
}

// window is the flow control for one member. It exists while there are calls to it.
type window struct {
	*semaphore.Weighted

	numCalls int
}

// New returns a transport. The caller passes it what arrives, and closes it.
func New(cfg Config) *Transport {
	t := &Transport{
		cfg: cfg, codec: record.NewCodec(), room: semaphore.NewWeighted(serveBytes),
		waiting: map[callID]chan message{}, serving: map[callID]bool{}, windows: map[string]*window{},
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Close fails all calls, and waits for the requests that are being served.
func (t *Transport) Close() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.servers.Wait()
}

func costOf(r content.Request) int64 {
	return int64(min(max(int(r.Size), len(r.Data), len(r.Hashes)*len(ref.Hash{})+len(r.Position), minCostBytes), windowBytes))
}

// Call implements [content.Network].
func (t *Transport) Call(ctx context.Context, id string, r content.Request) (content.Response, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, errTimeout)
	defer cancel()
	call, w, answers := t.begin(id)
	defer t.end(call, w)
	if w.Acquire(ctx, costOf(r)) != nil {
		return content.Response{}, context.Cause(ctx)
	}
	defer w.Release(costOf(r))
	m, err := t.exchange(ctx, id, message{kind: kindRequest, call: call.call, fields: t.codec.Encode(r), data: r.Data}, answers)
	if err != nil {
		return content.Response{}, err
	}
	out, err := record.Decode[content.Response](t.codec, m.fields)
	if err != nil {
		return content.Response{}, fmt.Errorf("decode its response: %w", err)
	}
	out.Data = m.data
	return out, nil
}

func (t *Transport) begin(peer string) (callID, *window, <-chan message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.windows[peer] == nil {
		t.windows[peer] = &window{Weighted: semaphore.NewWeighted(windowBytes)}
	}
	t.windows[peer].numCalls++
	t.lastCall++
	id := callID{peer, t.lastCall}
	t.waiting[id] = make(chan message, 2)
	return id, t.windows[peer], t.waiting[id]
}

func (t *Transport) end(id callID, w *window) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.waiting, id)
	if w.numCalls--; w.numCalls == 0 {
		delete(t.windows, id.peer)
	}
}

// exchange sends a request until its response arrives.
func (t *Transport) exchange(ctx context.Context, peer string, request message, answers <-chan message) (message, error) {
	t.send(peer, request)
	for pause := firstProbe; ; {
		select {
		case m := <-answers:
			if m.kind == kindResponse {
				return m, nil
			}
			if m.attempt == request.attempt {
				request.attempt++
				t.send(peer, request)
			}
		case <-time.After(pause):
			if !t.cfg.IsConnected(peer) {
				return message{}, content.ErrDown
			}
			pause = wait.NextPause(pause, firstProbe, lastProbe)
			t.send(peer, message{kind: kindProbe, call: request.call, attempt: request.attempt})
		case <-ctx.Done():
			return message{}, context.Cause(ctx)
		case <-t.ctx.Done():
			return message{}, kv.ErrClosed
		}
	}
}

func (t *Transport) send(peer string, m message) {
	t.cfg.Memory.Force(int64(len(m.data)))
	defer t.cfg.Memory.Release(int64(len(m.data)))
	b, ok := t.buffers.Get().(*[]byte)
	if !ok {
		b = new([]byte)
	}
	defer t.buffers.Put(b)
	*b = m.appendTo((*b)[:0])
	_ = t.cfg.Send(peer, *b) // an error is like any other loss
}

// Receive handles a payload, and takes ownership of it. It does not wait for requests to be served.
func (t *Transport) Receive(from string, payload []byte) {
	m, ok := parseMessage(payload)
	if !ok {
		return
	}
	id := callID{from, m.call}
	t.mu.Lock()
	answers, isServing := t.waiting[id], t.serving[id]
	t.mu.Unlock()
	switch {
	case m.kind == kindResponse, m.kind == kindUnknown:
		select {
		case answers <- m:
		default: // the call has ended, or will probe again
		}
	case isServing:
	case m.kind == kindProbe:
		t.send(from, message{kind: kindUnknown, call: m.call, attempt: m.attempt})
	case m.kind == kindRequest:
		t.serve(id, m)
	}
}

func (t *Transport) serve(id callID, m message) {
	r, err := record.Decode[content.Request](t.codec, m.fields)
	r.Data = m.data
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil || t.ctx.Err() != nil || !t.room.TryAcquire(costOf(r)) {
		return
	}
	t.serving[id] = true
	t.servers.Go(func() {
		defer t.room.Release(costOf(r))
		t.cfg.Memory.Force(costOf(r))
		defer t.cfg.Memory.Release(costOf(r))
		// A node that is closing stays silent, so that the caller sees it go down instead of fail.
		if out := t.cfg.Serve(t.ctx, r); t.ctx.Err() == nil {
			t.send(id.peer, message{kind: kindResponse, call: id.call, fields: t.codec.Encode(out), data: out.Data})
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.serving, id)
	})
}
