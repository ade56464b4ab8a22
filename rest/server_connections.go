package rest

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/rest/internal/plain"
)

const (
	// maxExcess connections beyond the limit get one answer each; more are closed unheard.
	maxExcess = 128
	// reservedFiles are kept from clients, for the stores, the other nodes and the log: so many file
	// descriptors, or half of all if that is less.
	reservedFiles = 4096
)

// connections are those that a server has accepted. It is safe for concurrent use.
type connections struct {
	limit, excess int64
	count         atomic.Int64
	open          sync.Map // net.Conn to *connection
}

type connectionKey struct{}

// setLimit allows as many of the wanted connections as a process with so many file descriptors can afford.
func (all *connections) setLimit(wanted, files int) {
	room := files - min(reservedFiles, files/2)
	all.excess = int64(min(maxExcess, room/8))
	all.limit = min(int64(wanted), int64(room)-all.excess)
}

// accept is the server's ConnContext.
func (all *connections) accept(ctx context.Context, conn net.Conn) context.Context {
	if c, isReturned := all.find(conn); isReturned {
		c.isHijacked = false
		return context.WithValue(ctx, connectionKey{}, c)
	}
	n := all.count.Add(1)
	c := &connection{accepted: conn, socket: conn, isExcess: n > all.limit, release: func() {}}
	if secured, ok := conn.(*tls.Conn); ok {
		c.socket = secured.NetConn() // to close TLS is to write, which may wait
	}
	all.open.Store(conn, c)
	if n-all.excess > all.limit {
		_ = c.socket.Close()
	}
	return context.WithValue(ctx, connectionKey{}, c)
}

// change is the server's ConnState.
func (all *connections) change(conn net.Conn, state http.ConnState) {
	c, ok := all.find(conn)
	if !ok {
		return
	}
	c.setIdle(state == http.StateIdle)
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
	all.open.Delete(c.accepted)
	all.count.Add(-1)
}

// connection is one of a client. It is nil for requests that somebody else's server has accepted.
type connection struct {
	accepted, socket net.Conn
	isExcess         bool
	isIdle, isEnded  atomic.Bool

	// user has sent the latest request. It and what follows belong to the goroutine that serves the connection.
	user       access.Session
	release    func()
	numPlain   int // requests in a row that could have done without net/http
	isHijacked bool
}

func connectionOf(r *http.Request) *connection {
	c, _ := r.Context().Value(connectionKey{}).(*connection)
	return c
}

func (c *connection) isOverLimit() bool { return c != nil && c.isExcess }

// bindToUser lets the connection end when the user's credentials do.
func (c *connection) bindToUser(user access.Session) {
	if c == nil || c.user == user {
		return
	}
	c.release()
	c.user, c.release = user, user.OnLoss(access.AnyUser(), func(error) { c.end() })
}

// end closes the connection as soon as no answer is under way.
func (c *connection) end() {
	if c != nil {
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
