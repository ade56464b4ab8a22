package plain

import (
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
	// MaxIdle connections are kept for further requests.
	MaxIdle = 256
	// sweepEvery is how often those among them are dropped that the server has closed.
	sweepEvery = 10 * time.Second
)

// Request is what a Client sends.
type Request struct {
	// Target is path and query, escaped.
	Method, Target string
	// Header leaves host, agent and framing to the client.
	Header http.Header
	Body   []byte
}

func (r Request) appendTo(b []byte, host string) []byte {
	b = appendAll(b, r.Method, " ", r.Target, " HTTP/1.1\r\nHost: ", host, "\r\nUser-Agent: Go-http-client/1.1\r\n")
	if len(r.Body) > 0 || r.Method != http.MethodGet && r.Method != http.MethodDelete {
		b = strconv.AppendInt(append(b, "Content-Length: "...), int64(len(r.Body)), 10)
		b = append(b, lineEnd...)
	}
	b = make(fields, 0, 4).withAll(r.Header).appendTo(b)
	return append(append(b, lineEnd...), r.Body...)
}

// Client asks one server, in the goroutine of its caller. It is safe for concurrent use.
type Client struct {
	// Host is sent as the header of that name.
	Host string
	// Dial connects. What it returns is a syscall.Conn, or has one as its NetConn.
	Dial func(context.Context) (net.Conn, error)

	// generation counts the calls of CloseIdle. It changes under mu.
	generation atomic.Uint64

	mu      sync.Mutex // guards what follows
	idle    []*clientConn
	orphans []*pendingDial // that no request waits for
	sweeper *time.Timer    // nil unless it runs
}

// Takes reports whether a request needs no encoding, and is so small that it can be written whole
// before the answer is read.
func (c *Client) Takes(r Request) bool {
	for _, values := range r.Header {
		if slices.ContainsFunc(values, func(value string) bool { return !isPrintable(value) }) {
			return false
		}
	}
	return canProbe && len(r.Target)+len(r.Body) < MaxBytes && r.Method != http.MethodHead && isHost(c.Host) && isTarget(r.Target)
}

// Do sends a request that the client takes, and reports whether it may have arrived. The caller closes
// the body. The Header of an answer is not to be changed, and with status 200 may have only Content-Type.
//
// Only a GET is ever sent twice: when a connection that was kept ends before the answer begins.
func (c *Client) Do(ctx context.Context, r Request) (_ *http.Response, wasSent bool, _ error) {
	generation := c.generation.Load()
	for ctx.Err() == nil {
		l, err := c.take(ctx, generation, wasSent)
		if err != nil {
			return nil, wasSent, err
		}
		err = l.send(ctx, r)
		if err == nil {
			resp, err := l.readResponse()
			return resp, true, err
		}
		l.release(false)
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

// CloseIdle closes the connections that are not in use, and the others when their requests end.
func (c *Client) CloseIdle() {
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

// take dials for a request that is repeated: what broke one kept connection may have broken them all.
func (c *Client) take(ctx context.Context, generation uint64, isRepeated bool) (*clientConn, error) {
	if !isRepeated {
		for l := c.takeIdle(); l != nil; l = c.takeIdle() {
			if !l.mayGetTickets() || !l.closeIfStale() {
				return l, nil
			}
		}
	}
	return c.dial(ctx, generation)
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

// putIdle reports whether the connection is still wanted.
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

// orphanDialTimeout is how long a dial goes on after its request has ended.
const orphanDialTimeout = 30 * time.Second

// pendingDial is a connection that is being made.
type pendingDial struct {
	generation uint64
	cancel     context.CancelFunc
	done       chan struct{} // closed when what follows is set
	conn       *clientConn
	err        error
}

// dial connects. If ctx ends first, the connection is made for a later request: otherwise a caller
// whose deadlines are shorter than a handshake would never get one.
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

// adopt waits for a dial in the place of its request.
func (c *Client) adopt(d *pendingDial) {
	defer time.AfterFunc(orphanDialTimeout, d.cancel).Stop()
	c.addOrphan(d)
	defer c.removeOrphan(d)
	<-d.done
	if d.err == nil && !c.putIdle(d.conn) {
		d.conn.close()
	}
}

// addOrphan cancels a dial whose connection would not be kept.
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
