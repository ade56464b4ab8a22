package httpserver

// net/http reads and parses up to maxHeaderBytes before a handler can refuse anything, and does so
// for all connections at once. So the server counts what arrives before each handler starts, reserves
// memory for headers that are unusually large, and closes the connection if there is none.

import (
	"bytes"
	"net"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

const (
	// The memory that parsing takes for each byte of the headers, and for each line.
	headerByteCost = 4
	headerLineCost = 128
	// freeHeaderCost is not reserved. With TLS the count includes the handshake, and whatever part of
	// the body is in the same record.
	freeHeaderCost    = 48 << 10
	freeTLSHeaderCost = 96 << 10
	// headerShare is the divisor of the memory limit that gives the budget of all large headers.
	headerShare = 32
)

// meteredListener accepts connections whose memory is bounded.
type meteredListener struct {
	net.Listener

	memory   *memlimit.Limit
	freeCost int64
	reserved atomic.Int64 // by the headers of all its connections
}

func newMeteredListener(listener net.Listener, config Config) *meteredListener {
	l := &meteredListener{Listener: listener, memory: config.Memory, freeCost: freeHeaderCost}
	if config.TLS != nil {
		l.freeCost = freeTLSHeaderCost
	}
	return l
}

// Accept implements net.Listener.
func (l *meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP || l.memory.Bytes() == 0 {
		return conn, err
	}
	gateway.LimitSendBuffer(socket)
	return &meteredConn{TCPConn: socket, listener: l}, nil
}

func (l *meteredListener) reserve(size int64) bool {
	total, limit := l.reserved.Add(size), l.memory.Bytes()
	if limit > 0 && total > limit/headerShare || l.memory.TryReserve(size) != nil {
		l.reserved.Add(-size)
		return false
	}
	return true
}

func (l *meteredListener) release(size int64) {
	l.reserved.Add(-size)
	l.memory.Release(size)
}

// meteredConn is a connection that reserves memory for the headers that are read from it. reserveParsed,
// endHeader and reset accept nil.
type meteredConn struct {
	*net.TCPConn

	listener       *meteredListener
	isInHeader     atomic.Bool
	cost, reserved atomic.Int64 // of the current request
}

// Read implements io.Reader. It closes the connection if there is no memory for its headers.
func (c *meteredConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	if !c.isInHeader.Load() || c.charge(p[:n]) {
		return n, err
	}
	_ = c.Close() // net/http might otherwise call the truncated header a bad request
	return 0, kv.ErrOverloaded
}

func (c *meteredConn) charge(read []byte) bool {
	cost := int64(headerByteCost*len(read) + headerLineCost*bytes.Count(read, []byte("\n")))
	size := min(cost, c.cost.Add(cost)-c.listener.freeCost)
	if size <= 0 {
		return true
	}
	if !c.listener.reserve(size) {
		return false
	}
	c.reserved.Add(size)
	return true
}

// reserveParsed reserves memory for the headers of a stream of HTTP/2, which Read cannot tell from bodies. The caller
// must call release in any case.
func (c *meteredConn) reserveParsed(cost int64) (release func(), ok bool) {
	size := cost - freeHeaderCost
	if c == nil || size <= 0 {
		return func() {}, true
	}
	if !c.listener.reserve(size) {
		return func() {}, false
	}
	return func() { c.listener.release(size) }, true
}

// endHeader stops counting. The memory stays reserved until reset.
func (c *meteredConn) endHeader() {
	if c != nil {
		c.isInHeader.Store(false)
	}
}

// reset releases the memory of a request that has ended.
func (c *meteredConn) reset(awaitsHeader bool) {
	if c == nil {
		return
	}
	if size := c.reserved.Swap(0); size > 0 {
		c.listener.release(size)
	}
	c.cost.Store(0)
	c.isInHeader.Store(awaitsHeader)
}
