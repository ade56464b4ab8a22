package redisserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime/debug"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/users/access"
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
	isDone                       bool
	held                         holdings
	// counts covers the commands of the current read.
	counts commandCounts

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
	c.outbox.init(c.socket, c.stream, &s.usage, s.watchForStalls)
	c.parser.Admit = c.admitArguments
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
	for c.loginWithoutSecret(); !c.isDone && c.read(); {
		hasConsumed := c.runInput()
		if c.sendReplies(); hasConsumed {
			c.releaseBuffers()
		}
	}
}

// refuse answers a connection over the limit, with the text that clients know from Redis.
func (c *conn) refuse() {
	c.server.dropped.Add(1)
	c.server.warn("a Redis client was refused: raise --max-connections or --max-memory, or use smaller pools")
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
	c.unsubscribeAll()
	c.stopWatch()
	c.queueReplies()
	c.input, c.args, c.pending, c.transaction = nil, nil, pendingBatch{}, transaction{}
	c.releaseAll()
	c.outbox.drain()
	if half, ok := c.stream.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.socket.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, c.socket)
	}
	c.outbox.close()
}

// read waits for more input, and reports whether there is any to parse.
func (c *conn) read() bool {
	if len(c.input) == cap(c.input) {
		if err := c.growInput(); err != nil {
			c.restartTimeout()
			c.refuseCommand(c.input, err)
			c.isDone = !c.parser.Skip()
			return true
		}
	}
	c.countMemory()
	if c.server.isClosing.Load() {
		return false
	}
	room := c.input[len(c.input):min(cap(c.input), len(c.input)+keptBufferBytes)]
	n := c.receive(room)
	c.noteRead(c.wasReadFull || len(c.input) > 0)
	c.input, c.wasReadFull = c.input[:len(c.input)+n], n == len(room)
	if len(c.input) == cap(c.input) && cap(c.input) < keptBufferBytes && !c.server.usage.isAt(reservesAll) {
		c.resizeInput(min(2*cap(c.input), keptBufferBytes)) // the client's pipelines are longer
	}
	return n > 0
}

func (c *conn) receive(room []byte) (n int) {
	if c.held.input+c.held.transaction >= keptBufferBytes {
		c.outbox.noteInput(true, 0)
		c.server.watchForStalls()
		defer func() { c.outbox.noteInput(false, n) }()
	}
	n, _ = c.stream.Read(room)
	return n
}

func (c *conn) resizeInput(size int) {
	spares, old := &c.server.usage.spares, c.input
	c.input, c.args = append(spares.get(size), old...), nil
	spares.put(old)
}

// runInput answers the complete commands, and reports whether it has consumed anything.
func (c *conn) runInput() bool {
	consumed, began := 0, c.readAt
	for !c.isDone {
		args, size, err := c.parser.Next(c.input[consumed:], c.args[:0])
		if err != nil {
			c.failToParse(c.input[consumed:], err)
		}
		if size == 0 {
			break
		}
		if consumed, c.args = consumed+size, args; len(args) > 0 {
			c.counts.commands++
			c.dispatch(args)
		}
	}
	c.runPending()
	c.recordCommands(began)
	if consumed > 0 {
		c.input = c.input[:copy(c.input, c.input[consumed:])]
	}
	return consumed > 0
}

func (c *conn) failToParse(command []byte, err error) {
	if malformed, ok := errors.AsType[resp.ProtocolError](err); ok {
		c.failAndClose(malformed)
	} else {
		c.refuseCommand(command, err)
	}
}

// refuseCommand answers a command that has not been decoded, and may be incomplete.
func (c *conn) refuseCommand(command []byte, err error) {
	c.counts.commands++
	c.fail(c.noteRefusal(redis.Lookup(resp.Name(command)), replyTo(err)))
}

func (c *conn) failAndClose(err error) {
	c.fail(redis.Error("ERR " + err.Error()))
	c.isDone = true
}

// sendReplies sends the replies so far. It waits only while very many are unsent.
func (c *conn) sendReplies() {
	replies := c.takeReplies()
	c.endLargeReply()
	if c.held.input == 0 {
		c.countMemory() // the write may block
	}
	isQueued := c.outbox.send(replies, c.readAt)
	if replies.payload.release(); isQueued {
		c.server.limitMemory()
		if c.outbox.awaitRoom(c.wasReadFull) {
			c.restartTimeout() // the client was not waiting for the commands that follow
		}
	}
	c.isDone = c.isDone || c.outbox.hasClosed()
}

// queueReplies is sendReplies without any waiting, for use under a lock.
func (c *conn) queueReplies() {
	replies := c.takeReplies()
	c.outbox.push(replies)
	replies.payload.release()
}

// takeReplies empties c.out. The result is valid until the next reply, and the caller must release its
// payload.
func (c *conn) takeReplies() chunk {
	b := c.out.Bytes
	if cap(b) <= keptBufferBytes {
		c.out.Bytes = b[:0]
		return chunk{bytes: b}
	}
	c.out.Bytes = nil
	// A large reply without a reservation of its own is in proportion to a request that has one.
	isReserved := c.held.reply > 0 || cap(b) > 2*redis.SmallReplyBytes
	if isReserved {
		c.server.cfg.Memory.Force(int64(cap(b)))
	}
	return chunk{b, c.server.usage.newPayload(b, isReserved)}
}
