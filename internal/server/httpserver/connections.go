package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
)

// connections tracks and limits the connections that the server has accepted. It is safe for
// concurrent use.
type connections struct {
	limit *gateway.Connections
	count atomic.Int64 // of this server alone
	users *access.Guard
	began time.Time
	open  sync.Map // net.Conn to *connection

	evictor evictor
}

type connectionKey struct{}

// accept is the server's ConnContext.
func (all *connections) accept(ctx context.Context, conn net.Conn) context.Context {
	if c, isReturned := all.find(conn); isReturned {
		c.isHijacked = false
		return c.within(ctx)
	}
	all.count.Add(1)
	isWithinLimit, mayAnswer := all.add()
	c := &connection{accepted: conn, socket: conn, isExcess: !isWithinLimit, release: func() {}, use: new(use)}
	c.use.last.Store(all.sinceStart())
	if secured, ok := conn.(*tls.Conn); ok {
		c.socket = secured.NetConn() // closing the TLS layer writes an alert, which may block
	}
	c.meter, _ = c.socket.(*meteredConn)
	all.open.Store(conn, c)
	if !mayAnswer {
		_ = c.socket.Close()
	}
	return c.within(ctx)
}

// change is the server's ConnState.
func (all *connections) change(conn net.Conn, state http.ConnState) {
	c, ok := all.find(conn)
	if !ok {
		return
	}
	c.setIdle(state == http.StateIdle)
	if state != http.StateActive {
		c.meter.reset(state == http.StateNew || state == http.StateIdle)
	}
	if state == http.StateClosed || state == http.StateHijacked && !c.isHijacked {
		all.remove(c)
	}
}

func (all *connections) find(conn net.Conn) (*connection, bool) {
	found, _ := all.open.Load(plain.Original(conn))
	c, ok := found.(*connection)
	return c, ok
}

func (all *connections) remove(c *connection) {
	c.release()
	c.releaseAccount()
	c.use.isGone.Store(true)
	all.open.Delete(c.accepted)
	all.limit.Remove()
	all.count.Add(-1)
}

// connection is the state of one client connection. It is nil for a request that reaches ServeHTTP
// through another http.Server, so the methods that handlers call accept nil.
type connection struct {
	accepted, socket net.Conn
	isExcess         bool
	isIdle, isEnded  atomic.Bool
	meter            *meteredConn // nil without a memory limit
	// use is shared with the connection's streams of HTTP/2. It is nil for a stream of a multiplexed connection.
	use *use
	// isStream is set for a stream of HTTP/2. It has one request and no socket, so it ends with that request.
	isStream bool
	// drain is nil unless the connection is multiplexed or a stream of one. It ends the multiplexed
	// connection gracefully.
	drain func()
	// account has the memory that the store has reserved for the result of the current request.
	account memlimit.Account

	// user sent the latest request. This and the following fields belong to the goroutine that
	// serves the connection.
	user       access.Session
	release    func()
	numPlain   int // consecutive requests that were eligible for the fast path, less any backoff
	isHijacked bool
}

// within returns the context of the connection's requests.
func (c *connection) within(ctx context.Context) context.Context {
	return context.WithValue(memlimit.WithAccount(ctx, &c.account), connectionKey{}, c)
}

// withoutAccount is for requests that may call the store any number of times, and keep no result.
func withoutAccount(ctx context.Context) context.Context {
	return context.WithValue(ctx, memlimit.AccountKey{}, nil)
}

func (c *connection) accountBytes() int64 {
	if c == nil {
		return 0
	}
	return c.account.Bytes()
}

func (c *connection) releaseAccount() {
	if c != nil {
		c.account.Release()
	}
}

func connectionOf(r *http.Request) *connection {
	c, _ := r.Context().Value(connectionKey{}).(*connection)
	return c
}

func (c *connection) isOverLimit() bool { return c != nil && c.isExcess }

// bindToUser arranges for the connection to close when the user's credentials are revoked.
func (c *connection) bindToUser(user access.Session) {
	if c == nil || c.isStream || c.user == user {
		return
	}
	c.release()
	c.user, c.release = user, user.OnLoss(anyLogin(), func(error) { c.end() })
}

// end closes the connection as soon as no response is in progress.
func (c *connection) end() {
	switch {
	case c == nil, c.isStream:
	case c.drain != nil:
		c.drain()
	default:
		c.isEnded.Store(true)
		c.maybeClose()
	}
}

func (c *connection) setIdle(isIdle bool) {
	c.isIdle.Store(isIdle)
	c.maybeClose()
}

func (c *connection) maybeClose() {
	if c.isEnded.Load() && c.isIdle.Load() {
		_ = c.socket.Close()
	}
}
