package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"time"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/redis"
	"github.com/kvnode/kvnode/internal/resp"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A connection's buffers start at minBufferBytes. Those that have grown beyond keptBufferBytes are
	// freed once they are empty. That is also the most that is read at once, and so must be answered
	// within one timeout.
	minBufferBytes, keptBufferBytes = 2 << 10, 64 << 10

	// loginTimeout keeps clients that never log in from using up the connections.
	loginTimeout = time.Minute
	// lingerTimeout is how long a client may keep sending after its last reply.
	lingerTimeout = 200 * time.Millisecond
)

// conn is one client's connection. Other goroutines use only its socket and outbox.
type conn struct {
	server *Server
	id     int64
	// stream is the socket, or TLS over it.
	socket, stream net.Conn
	outbox         outbox

	input  []byte
	parser resp.Parser
	args   [][]byte
	out    resp.Writer
	// ctx limits the commands that were read at readAt.
	ctx    context.Context //nolint:containedctx // it changes with each read
	readAt time.Time
	// hasFailedSlowly and wasReadFull help to choose the next deadline.
	hasFailedSlowly, wasReadFull bool
	// mayReplyLarge says that the connection holds Server.largeReplies.
	mayReplyLarge bool
	isDone        bool

	user      access.Session
	stopWatch func() // of the user's login, or of loginTimeout
	name      string
	// table is empty after a SELECT has failed.
	table string

	pending       pendingBatch
	transaction   transaction
	subscriptions subscriptions
}

func newConn(s *Server, socket net.Conn) *conn {
	c := &conn{server: s, id: s.lastID.Add(1), socket: socket, stream: socket, table: "0", stopWatch: func() {}}
	if s.cfg.TLS != nil {
		c.stream = tls.Server(socket, s.cfg.TLS)
	}
	c.outbox.init(c.socket, c.stream, &s.bufferedBytes)
	return c
}

func (c *conn) serve() {
	defer func() {
		if cause := recover(); cause != nil {
			c.server.cfg.Logger.Error("panic while serving a Redis client", "panic", cause, "stack", string(debug.Stack()))
			c.outbox.close()
		}
	}()
	if !c.handshake() {
		return
	}
	for c.loginWithoutSecret(); !c.isDone && c.read(); c.releaseBuffers() {
		c.runInput()
		c.sendReplies()
	}
}

// refuse answers a connection over the limit, with the text that clients know from Redis.
func (c *conn) refuse() {
	c.server.dropped.Add(1)
	c.server.warn("a Redis client was refused: raise --max-connections, or use smaller pools")
	_ = c.socket.SetDeadline(time.Now().Add(time.Second))
	c.out.Error("ERR max number of clients reached")
}

// drop closes the connection because of a limit. Any goroutine may call it.
func (c *conn) drop(reason string) {
	if c.outbox.close() {
		c.server.dropped.Add(1)
		c.server.warn("a Redis client was disconnected", "from", c.socket.RemoteAddr().String(), "reason", reason)
	}
}

// close delivers the remaining replies. Closing a socket with unread input would discard them.
func (c *conn) close() {
	c.endLargeReply()
	c.unsubscribeAll()
	c.stopWatch()
	c.queueReplies()
	c.outbox.drain()
	if half, ok := c.stream.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.socket.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, c.socket)
	}
	c.outbox.close()
}

// read waits for more input, and reports whether there is any.
func (c *conn) read() bool {
	if len(c.input) == cap(c.input) {
		c.resizeInput(min(max(2*len(c.input), minBufferBytes), resp.MaxRequestBytes+2*keptBufferBytes))
	}
	c.countMemory()
	if c.server.isClosing.Load() {
		return false
	}
	room := c.input[len(c.input):min(cap(c.input), len(c.input)+keptBufferBytes)]
	n, _ := c.stream.Read(room)
	c.noteRead(c.wasReadFull || len(c.input) > 0)
	c.input, c.wasReadFull = c.input[:len(c.input)+n], n == len(room)
	if len(c.input) == cap(c.input) && cap(c.input) < keptBufferBytes {
		c.resizeInput(2 * cap(c.input)) // the client's pipelines are longer
	}
	return n > 0
}

func (c *conn) resizeInput(size int) { c.input = append(make([]byte, 0, size), c.input...) }

func (c *conn) runInput() {
	consumed, commands := 0, uint64(0)
	for !c.isDone {
		args, size, err := c.parser.Next(c.input[consumed:], c.args[:0])
		if err != nil {
			c.failAndClose(err)
		}
		if size == 0 {
			break
		}
		if consumed, c.args = consumed+size, args; len(args) > 0 {
			commands++
			c.dispatch(args)
		}
	}
	c.runPending()
	if consumed > 0 {
		c.server.commands.Add(commands)
		c.input = c.input[:copy(c.input, c.input[consumed:])]
	}
}

func (c *conn) failAndClose(err error) {
	c.fail(redis.Error("ERR " + err.Error()))
	c.isDone = true
}

// sendReplies sends the replies so far. It waits only while very many are unsent.
func (c *conn) sendReplies() {
	isQueued := c.outbox.send(c.out.Bytes, c.readAt)
	c.out.Bytes = emptied(c.out.Bytes)
	c.server.limitMemory()
	c.endLargeReply()
	if isQueued && c.outbox.awaitRoom() {
		c.restartTimeout() // the client was not waiting for the commands that follow
	}
	c.isDone = c.isDone || c.outbox.hasClosed()
}

// beginLargeReply waits until the connection may build a large reply. That ends at sendReplies.
func (c *conn) beginLargeReply() error {
	if c.mayReplyLarge {
		return nil
	}
	select {
	case c.server.largeReplies <- struct{}{}:
		c.mayReplyLarge = true
		return nil
	case <-c.ctx.Done():
		return fmt.Errorf("%w: too many clients ask for large replies; nothing was written", kv.ErrOverloaded)
	}
}

func (c *conn) endLargeReply() {
	if c.mayReplyLarge {
		c.mayReplyLarge = false
		<-c.server.largeReplies
	}
}

// queueReplies is sendReplies without any waiting, for use under a lock.
func (c *conn) queueReplies() {
	c.outbox.push(c.out.Bytes)
	c.out.Bytes = c.out.Bytes[:0]
}

func (c *conn) releaseBuffers() {
	const keptArguments = 256
	if cap(c.input) > keptBufferBytes && len(c.input) < keptBufferBytes {
		c.resizeInput(keptBufferBytes)
		c.args = nil
	}
	if cap(c.args) > keptArguments {
		c.args = nil
	}
	c.pending.Commands = emptied(c.pending.Commands)
}

// emptied returns a buffer for reuse, or nil if it has grown large.
func emptied(buffer []byte) []byte {
	if cap(buffer) > keptBufferBytes {
		return nil
	}
	return buffer[:0]
}

func (c *conn) countMemory() {
	buffers := cap(c.input) + cap(c.out.Bytes) + cap(c.pending.Commands) + cap(c.pending.result.Replies)
	c.outbox.setOtherBytes(buffers + c.transaction.size() + c.subscriptions.bytes)
	c.server.limitMemory()
}
