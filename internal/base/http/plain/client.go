package plain

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxIdle is the maximum number of idle connections that a Client keeps.
	MaxIdle = 256
	// maxBodyBytes limits the body of a request, which is written before any response is read. A
	// server that refuses it early discards this much or closes the connection, so the write ends.
	maxBodyBytes = 128 << 10
	// sweepEvery is how often idle connections are checked, to drop those that the server has
	// closed.
	sweepEvery = 10 * time.Second
)

// Request is what a Client sends.
type Request struct {
	// Target is the escaped path and query.
	Method, Target string
	// Header must not have Host, User-Agent or framing headers; the client adds them.
	Header http.Header
	// ContentType, if set, is sent as a header. It saves most writes the map.
	ContentType string
	Body        []byte
	// Patience is how long the request may last before Client.AwaitFailure is called. Zero means
	// forever.
	Patience time.Duration
	// Group, if set, lets a GET be pipelined with others of the group, which should cost the server
	// about the same.
	Group string
	// MayMultiplex lets a write with a small response share a connection with others.
	MayMultiplex bool

	offersPipeline bool
	version        string // empty means HTTP/1.1
}

func (r Request) appendHead(b []byte, host string) []byte {
	b = appendAll(b, r.Method, " ", r.Target, " ", cmp.Or(r.version, "HTTP/1.1"), "\r\nHost: ", host, "\r\nUser-Agent: "+UserAgent+"\r\n")
	if len(r.Body) > 0 || r.Method != http.MethodGet && r.Method != http.MethodDelete {
		b = strconv.AppendInt(append(b, "Content-Length: "...), int64(len(r.Body)), 10)
		b = append(b, lineEnd...)
	}
	if r.offersPipeline {
		b = append(b, headerPipeline+": "+pipelineOffer+lineEnd...)
	}
	if r.ContentType != "" {
		b = appendAll(b, "Content-Type: ", r.ContentType, lineEnd)
	}
	if len(r.Header) > 0 {
		b = make(fields, 0, 4).withAll(r.Header).appendTo(b)
	}
	return append(b, lineEnd...)
}

// Client sends requests to one server, in the caller's goroutine. It is safe for concurrent use.
type Client struct {
	// Host is sent as the Host header.
	Host string
	// Dial opens a connection. The result must be a syscall.Conn, or return one from a NetConn
	// method.
	Dial func(context.Context) (net.Conn, error)
	// AwaitFailure runs in its own goroutine while a request is slow. It returns the error that the
	// request is to fail with, or nil once the context is done.
	AwaitFailure func(context.Context) error
	// MultiplexTarget is where the server upgrades a connection for multiplexing.
	MultiplexTarget string

	// generation counts the calls of CloseIdle. Connections of an earlier generation are not
	// reused. It is written under mu.
	generation atomic.Uint64
	// numReads counts the requests in progress that have a group.
	numReads atomic.Int64
	// numWrites counts those that may be multiplexed.
	numWrites   atomic.Int64
	multiplexer multiplexer

	mu        sync.Mutex // guards the fields below
	idle      []*clientConn
	orphans   []*pendingDial       // dials whose requests have given up
	sweeper   *time.Timer          // nil unless scheduled
	pipelines map[string]*pipeline // by group
}

// Takes reports whether Do can send the request: it needs no encoding, and is small enough to be
// written completely before the response is read.
func (c *Client) Takes(r Request) bool {
	for _, values := range r.Header {
		if slices.ContainsFunc(values, func(value string) bool { return !isPrintable(value) }) {
			return false
		}
	}
	isSmall := len(r.Target) < MaxBytes && len(r.Body) <= maxBodyBytes
	return canProbe && isSmall && r.Method != http.MethodHead &&
		isHost(c.Host) && isTarget(r.Target) && isPrintable(r.ContentType)
}

// Do sends a request that Takes has accepted, and reports whether it may have reached the server.
// The caller must close the response's body and must not modify its Header. With status 200, the
// Header may hold only Content-Type.
//
// Only a GET is ever sent again, and only if a reused connection closes before the response starts,
// or it was pipelined and got no response. A write that the server has declined counts as unsent.
func (c *Client) Do(ctx context.Context, r Request) (_ *http.Response, wasSent bool, _ error) {
	if r.Group != "" && len(r.Group) <= maxGroupBytes && r.Method == http.MethodGet && len(r.Body) == 0 {
		defer c.numReads.Add(-1)
		if c.numReads.Add(1) >= minConcurrentReads && canOutlastBatch(ctx) {
			return c.pipelineOf(r.Group).do(ctx, r)
		}
	}
	generation := c.generation.Load()
	if r.MayMultiplex && len(r.Body) < MaxBytes {
		defer c.numWrites.Add(-1)
		if c.numWrites.Add(1) >= minConcurrentWrites && ctx.Err() == nil {
			switch resp, err := c.doMultiplexed(ctx, r); {
			case errors.Is(err, errClosing):
				c.CloseIdle() // the server is closing them, which other writes must not cross
				return nil, false, err
			case !errors.Is(err, errNotStarted):
				return resp, true, err
			}
		}
	}
	return c.doAlone(ctx, r, generation)
}

// doAlone sends a request on a connection that it does not share.
func (c *Client) doAlone(ctx context.Context, r Request, generation uint64) (_ *http.Response, wasSent bool, _ error) {
	for ctx.Err() == nil {
		l, err := c.take(ctx, r.Patience, generation, wasSent)
		if err != nil {
			return nil, wasSent, err
		}
		l.out = r.appendHead(l.out[:0], c.Host)
		err = l.send(ctx, r.Patience, r.Body)
		if err == nil {
			resp, err := l.readResponse()
			return resp, true, err
		}
		l.release(false)
		if l.monitor.hasAborted() {
			return nil, wasSent || !errors.Is(err, errStale), l.monitor.explain(err)
		}
		if errors.Is(err, errStale) {
			continue
		}
		if !l.isReused || r.Method != http.MethodGet {
			return nil, true, err
		}
		wasSent = true
	}
	return nil, wasSent, ctx.Err()
}

// CloseIdle closes the idle connections now, and the others when their requests end.
func (c *Client) CloseIdle() {
	c.multiplexer.closeIdle()
	c.mu.Lock()
	c.generation.Add(1)
	idle := c.idle
	c.idle = nil
	for _, d := range c.orphans {
		d.cancel()
	}
	c.mu.Unlock()
	for _, l := range idle {
		l.close()
	}
}

// take returns an idle connection or dials one. A retry always dials, because whatever broke one
// idle connection may have broken them all.
func (c *Client) take(ctx context.Context, timeout time.Duration, generation uint64, isRepeated bool) (*clientConn, error) {
	if !isRepeated {
		for l := c.takeIdle(); l != nil; l = c.takeIdle() {
			if !l.mayGetTickets() || !l.closeIfStale() {
				return l, nil
			}
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dialing := monitor{client: c, abort: cancel}
	dialing.start(timeout)
	defer dialing.stop()
	l, err := c.dial(ctx, generation)
	return l, dialing.explain(err)
}

func (c *Client) takeIdle() *clientConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.idle) - 1
	if last < 0 {
		return nil
	}
	l := c.idle[last]
	c.idle = slices.Delete(c.idle, last, last+1)
	return l
}

// putIdle adds a connection to the pool. It returns false if the caller should close it instead.
func (c *Client) putIdle(l *clientConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle) == MaxIdle || l.generation != c.generation.Load() {
		return false
	}
	l.isReused = true
	c.idle = append(c.idle, l)
	if c.sweeper == nil {
		c.sweeper = time.AfterFunc(sweepEvery, c.sweep)
	}
	return true
}

func (c *Client) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle, c.sweeper = slices.DeleteFunc(c.idle, (*clientConn).closeIfStale), nil
	if len(c.idle) > 0 {
		c.sweeper = time.AfterFunc(sweepEvery, c.sweep)
	}
}

// orphanDialTimeout is how long a dial continues after its request has given up.
const orphanDialTimeout = 30 * time.Second

// pendingDial is a dial in progress.
type pendingDial struct {
	generation uint64
	cancel     context.CancelFunc
	done       chan struct{} // closed once the fields below are set
	conn       *clientConn
	err        error
}

// dial opens a connection. If ctx is done first, the dial continues for the benefit of a later
// request. Without that, a caller whose deadlines are shorter than a handshake would never get a
// connection.
func (c *Client) dial(ctx context.Context, generation uint64) (*clientConn, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &pendingDial{generation: generation, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		defer cancel()
		conn, err := c.Dial(lasting)
		if err == nil {
			d.conn, err = newClientConn(c, conn, generation)
		}
		d.err = err
	}()
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		go c.adopt(d)
		return nil, ctx.Err()
	}
}

// adopt waits for a dial whose request has given up, and adds the connection to the pool.
func (c *Client) adopt(d *pendingDial) {
	defer time.AfterFunc(orphanDialTimeout, d.cancel).Stop()
	c.addOrphan(d)
	defer c.removeOrphan(d)
	<-d.done
	if d.err == nil && !c.putIdle(d.conn) {
		d.conn.close()
	}
}

// addOrphan registers a dial whose request has given up, or cancels it if its connection would not
// be kept.
func (c *Client) addOrphan(d *pendingDial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.orphans) == MaxIdle || d.generation != c.generation.Load() {
		d.cancel()
		return
	}
	c.orphans = append(c.orphans, d)
}

func (c *Client) removeOrphan(d *pendingDial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orphans = slices.DeleteFunc(c.orphans, func(other *pendingDial) bool { return other == d })
}
