package plain

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// minConcurrentWrites is how many writes must be in progress for one to be multiplexed. Fewer are
	// faster on connections of their own, where no other goroutine takes part.
	minConcurrentWrites = 8
	// clientQueueBytes is how many bytes of requests may wait for a write. Further requests are sent
	// on connections of their own.
	clientQueueBytes = 1 << 20
	// upgradeTimeout limits dialing and upgrading a connection.
	upgradeTimeout = 10 * time.Second
	// upgradeInterval is the least time between two attempts to upgrade, and refusedUpgradeInterval that
	// after a refusal, as from a proxy.
	upgradeInterval, refusedUpgradeInterval = time.Second, time.Minute
	// silenceTimeout is how long a connection takes further requests while nothing arrives on it. It may
	// have broken without notice, which must not affect all writes until TCP gives up.
	silenceTimeout = time.Second
	// maxPings is how many pings, one for each Request.Patience, may go unanswered before the requests in
	// progress fail. A health check cannot replace them, since it uses another connection.
	maxPings = 8
)

var (
	// errNotStarted means that the server has not started a request and never will.
	errNotStarted = errors.New("request not started")
	// errClosing is errNotStarted from a server that must not get the request again.
	errClosing        = errors.New("the node is closing, and has written nothing")
	errSilent         = errors.New("the shared connection has stopped responding")
	errUpgradeRefused = errors.New("upgrade refused")
)

// multiplexer keeps the multiplexed connection of a Client. It is safe for concurrent use.
type multiplexer struct {
	calls sync.Pool // of *call

	mu            sync.Mutex       // guards the fields below
	conn          *multiplexedConn // the latest, which may be retired; nil before the first
	nextUpgrade   time.Time
	cancelUpgrade context.CancelFunc // nil unless an upgrade is in progress
}

// doMultiplexed sends a write on the multiplexed connection. It fails with errNotStarted if the write
// has to be sent alone. It never waits for an upgrade.
func (c *Client) doMultiplexed(ctx context.Context, r Request) (*http.Response, error) {
	conn := c.multiplexedConn(ctx, r)
	if conn == nil {
		return nil, errNotStarted
	}
	one, _ := c.multiplexer.calls.Get().(*call)
	if one == nil {
		one = newCall(c)
	}
	resp, err := one.do(ctx, conn, r)
	if !one.monitor.hasAborted() && cap(one.message) <= maxFrameBytes {
		c.multiplexer.calls.Put(one)
	}
	return resp, err
}

// multiplexedConn returns the connection if it takes requests. Otherwise it may begin an upgrade with
// the login of r, in a goroutine that ends with the connection.
func (c *Client) multiplexedConn(ctx context.Context, r Request) *multiplexedConn {
	m, now := &c.multiplexer, time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil && m.conn.isUsable(now) {
		return m.conn
	}
	if m.cancelUpgrade == nil && !now.Before(m.nextUpgrade) {
		offer := Request{Method: http.MethodGet, Target: c.MultiplexTarget, version: offerVersion, Header: http.Header{
			"Authorization": r.Header["Authorization"],
			"Connection":    {"Upgrade"}, "Upgrade": {multiplexProtocol}, headerPipeline: {multiplexProtocol},
		}}
		ctx, m.cancelUpgrade = context.WithTimeout(context.WithoutCancel(ctx), upgradeTimeout)
		go c.runMultiplexed(ctx, offer.appendHead(nil, c.Host), r.Patience)
	}
	return nil
}

func (c *Client) runMultiplexed(ctx context.Context, offer []byte, timeout time.Duration) {
	conn, err := c.upgrade(ctx, offer)
	m := &c.multiplexer
	m.mu.Lock()
	if conn != nil && ctx.Err() != nil {
		conn.retire()
	}
	m.cancelUpgrade()
	m.conn, m.cancelUpgrade, m.nextUpgrade = conn, nil, time.Now().Add(upgradeInterval)
	if errors.Is(err, errUpgradeRefused) {
		m.nextUpgrade = time.Now().Add(refusedUpgradeInterval)
	}
	m.mu.Unlock()
	if conn != nil {
		conn.run(timeout)
	}
}

func (c *Client) upgrade(ctx context.Context, offer []byte) (*multiplexedConn, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { interrupt(conn.SetDeadline) })
	limited := &io.LimitedReader{R: conn, N: MaxBytes}
	in := bufio.NewReaderSize(limited, maxFrameBytes)
	_, _ = conn.Write(offer)                // the read reports the error
	resp, err := http.ReadResponse(in, nil) //nolint:bodyclose // 101 has no body, and otherwise the connection is closed
	switch {
	case !stop():
		err = ctx.Err()
	case err != nil:
	case resp.StatusCode != http.StatusSwitchingProtocols || resp.Header.Get("Upgrade") != multiplexProtocol:
		err = errUpgradeRefused
	default:
		limited.N = math.MaxInt64
		return &multiplexedConn{conn: conn, in: in, out: newFrameQueue(clientQueueBytes), calls: map[uint64]*call{}}, nil
	}
	return nil, errors.Join(err, conn.Close())
}

// closeIdle abandons an upgrade, and closes the connection once its requests have ended.
func (m *multiplexer) closeIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancelUpgrade != nil {
		m.cancelUpgrade()
	}
	if m.conn != nil {
		m.conn.retire()
	}
}

// multiplexedConn is the client's end of a multiplexed connection. It is safe for concurrent use.
// Callers never do I/O on it, so that each can return when its own context is done.
type multiplexedConn struct {
	conn net.Conn
	in   *bufio.Reader
	out  *frameQueue

	mu     sync.Mutex // guards the fields below; taken after multiplexer.mu
	calls  map[uint64]*call
	lastID uint64
	// silentSince is when the first request since the latest frame from the server was made, or zero.
	silentSince time.Time
	numPings    int // since the latest frame from the server
	// isRetired means that the connection takes no more requests, and closes after the last.
	isRetired bool
}

// run writes and reads frames until the connection ends.
func (c *multiplexedConn) run(timeout time.Duration) {
	var helpers sync.WaitGroup
	ended := make(chan struct{})
	helpers.Go(func() {
		for ticks := time.Tick(timeout); ; { // nil if timeout is zero
			select {
			case <-ticks:
				c.ping()
			case <-ended:
				return
			}
		}
	})
	helpers.Go(func() {
		if c.out.writeTo(c.conn, func() {}) != nil {
			c.retire() // responses may still be readable
		}
	})
	err := c.read()
	c.mu.Lock()
	c.failLocked(err)
	c.mu.Unlock()
	_ = c.conn.Close()
	close(ended)
	helpers.Wait()
}

func (c *multiplexedConn) ping() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case len(c.calls) == 0:
	case c.numPings == maxPings:
		c.failLocked(errSilent)
	default:
		c.numPings++
		c.out.tryAdd(frame{kind: framePing})
	}
}

// failLocked ends all calls and the connection.
func (c *multiplexedConn) failLocked(err error) {
	c.isRetired = true
	for id := range c.calls {
		c.endLocked(id, err)
	}
	c.maybeCloseLocked()
}

// read handles frames, and returns the error for the requests that remain unanswered.
func (c *multiplexedConn) read() error {
	for {
		f, err := readFrame(c.in)
		switch {
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case f.kind == frameClosed:
			return whyDeclined(f)
		case !c.receive(f):
			return errBadFrame
		}
	}
}

func whyDeclined(f frame) error {
	if string(f.payload) == payloadClosing {
		return errClosing
	}
	return errNotStarted
}

func (c *multiplexedConn) receive(f frame) (isValid bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silentSince, c.numPings = time.Time{}, 0
	switch f.kind {
	case framePing:
	case frameResponse:
		if one := c.calls[f.id]; one != nil {
			one.message = append(one.message, f.payload...)
		}
	case frameEnd:
		c.endLocked(f.id, nil)
	case frameDeclined:
		c.isRetired = true // the server would probably decline the next requests too
		c.endLocked(f.id, whyDeclined(f))
	case frameRequest, frameCancel, frameClosed:
		return false
	default:
		return false
	}
	return true
}

// isUsable reports whether the connection takes a request that is made now.
func (c *multiplexedConn) isUsable(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.silentSince.IsZero() {
		c.silentSince = now
	} else if now.Sub(c.silentSince) > silenceTimeout {
		c.isRetired = true
		c.maybeCloseLocked()
	}
	return !c.isRetired
}

// start queues the request in one.message, which then receives the response. It returns false if
// nothing was queued.
func (c *multiplexedConn) start(one *call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	if c.isRetired || len(c.calls) == maxCalls || !c.out.tryAdd(frame{kind: frameRequest, id: c.lastID, payload: one.message}) {
		return false
	}
	one.conn, one.id, one.message = c, c.lastID, one.message[:0]
	c.calls[one.id] = one
	return true
}

// cancel ends a call with an error, unless it has ended already.
func (c *multiplexedConn) cancel(id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[id] != nil {
		c.out.tryAdd(frame{kind: frameCancel, id: id})
		c.endLocked(id, err)
	}
}

func (c *multiplexedConn) endLocked(id uint64, err error) {
	if one := c.calls[id]; one != nil {
		delete(c.calls, id)
		one.done <- err
	}
	c.maybeCloseLocked()
}

func (c *multiplexedConn) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isRetired = true
	c.maybeCloseLocked()
}

func (c *multiplexedConn) maybeCloseLocked() {
	if c.isRetired && len(c.calls) == 0 {
		c.out.close()
		interrupt(c.conn.SetDeadline) // run closes it, which with TLS may block
	}
}

// call is a request on a multiplexed connection. It is reused.
type call struct {
	conn *multiplexedConn
	id   uint64
	// message is the request, and then the response. It belongs to the connection from start until done
	// receives the outcome, which happens exactly once.
	message []byte
	done    chan error
	monitor monitor
	headers headerCache
}

func newCall(client *Client) *call {
	c := &call{done: make(chan error, 1)}
	c.monitor = monitor{client: client, abort: func() { c.conn.cancel(c.id, context.Canceled) }}
	return c
}

func (c *call) do(ctx context.Context, conn *multiplexedConn, r Request) (*http.Response, error) {
	c.message = append(r.appendHead(c.message[:0], c.monitor.client.Host), r.Body...)
	if len(c.message) > MaxBytes || !conn.start(c) {
		return nil, errNotStarted
	}
	c.monitor.start(r.Patience)
	var err error
	select {
	case err = <-c.done:
	case <-ctx.Done():
		conn.cancel(c.id, ctx.Err())
		err = <-c.done
	}
	c.monitor.stop()
	if err != nil {
		return nil, c.monitor.explain(err)
	}
	if resp, size := c.headers.parsePlain(c.message); size > 0 {
		return resp, nil
	}
	return http.ReadResponse(bufio.NewReader(bytes.NewReader(bytes.Clone(c.message))), nil)
}
