package plain

// Most of the cost of a small write is in the system calls and wake-ups for its own connection. But
// writes cannot be pipelined: one may wait long for other nodes, and none may be repeated. So a
// client with many concurrent writes upgrades one connection (RFC 9110, section 7.8) to a protocol
// that multiplexes them.
//
// After the response 101, both sides send frames: a kind (one byte), the ID that the client has
// given to a request (eight bytes), the length of the payload (two bytes), and the payload. Numbers
// are big-endian. The payloads are ordinary HTTP/1.1 messages. The server runs each request in a
// goroutine of its own and responds as soon as that ends. Frames that are ready at the same moment
// share one write.
//
// Invariants:
//
//   - The server answers each request with frameEnd or frameDeclined, unless the connection breaks
//     or frameClosed comes first.
//   - The server never starts a request that it has declined, or that is unanswered at frameClosed.
//     The client sends only those again, on a connection of their own. If the connection breaks, the
//     outcome of every unanswered request is unknown.
//   - A server that is closing says so in the payload of these two frames.
//     The client then does not send the request to it again: the server is closing the
//     idle connections too, and the outcome of a write that crosses such a close is unknown.
//
// The upgrade lasts as long as the connection, so the client needs no knowledge of the server's
// release. It must not pass through a proxy, whose rules would no longer apply to each write. Many proxies
// relay upgrades and all headers, but each sends its own HTTP version (RFC 9112, section 2.3). So the
// server accepts only an offer with offerVersion, which others treat as HTTP/1.1 (RFC 9110, section 2.5).

import (
	"bufio"
	"encoding/binary"
	"errors"
	"net"
	"runtime"
	"sync"
)

// multiplexProtocol is the value of the headers Upgrade and headerPipeline.
const multiplexProtocol = "kvnode-multiplex/1"

const offerVersion = "HTTP/1.2"

// maxCalls is how many requests a client has in progress on the connection. The server allows twice as
// many, because it also counts those that are about to end.
const maxCalls = 256

const upgradeFields = "Connection: Upgrade\r\nUpgrade: " + multiplexProtocol + lineEnd

type frameKind byte

const (
	// frameRequest carries a whole plain request.
	frameRequest frameKind = 1 + iota
	// frameCancel cancels the context of a request, as closing its own connection would.
	frameCancel
	// frameResponse carries the next part of a response.
	frameResponse
	// frameEnd follows the last part. If the handler has aborted, the response is incomplete.
	frameEnd
	// frameDeclined says that the server will not start a request.
	frameDeclined
	// frameClosed is the server's last frame, and declines all unanswered requests. Its ID is 0.
	frameClosed
	// framePing is sent back by the server. Its ID is 0.
	framePing
)

const (
	frameHeaderBytes = 11
	maxFrameBytes    = frameHeaderBytes + MaxBytes
)

var errBadFrame = errors.New("malformed frame on a multiplexed connection")

type frame struct {
	kind    frameKind
	id      uint64
	payload []byte
}

// readFrame reads a frame, whose payload is valid until the next read. in must have room for
// maxFrameBytes. After a timeout it may be called again.
func readFrame(in *bufio.Reader) (frame, error) {
	header, err := in.Peek(frameHeaderBytes)
	if err != nil {
		return frame{}, err
	}
	size := frameHeaderBytes + int(binary.BigEndian.Uint16(header[9:]))
	if size > maxFrameBytes {
		return frame{}, errBadFrame
	}
	whole, err := in.Peek(size)
	if err != nil {
		return frame{}, err
	}
	_, _ = in.Discard(size)
	return frame{kind: frameKind(whole[0]), id: binary.BigEndian.Uint64(whole[1:]), payload: whole[frameHeaderBytes:]}, nil
}

func (f frame) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, byte(f.kind)), f.id)
	b = binary.BigEndian.AppendUint16(b, uint16(len(f.payload))) //nolint:gosec // at most MaxBytes
	return append(b, f.payload...)
}

// frameQueue collects frames for the one goroutine that writes to a connection. It is safe for
// concurrent use.
type frameQueue struct {
	fullBytes int

	mu        sync.Mutex // guards the fields below
	hasFrames sync.Cond
	hasRoom   sync.Cond
	frames    []byte
	isClosed  bool
}

func newFrameQueue(fullBytes int) *frameQueue {
	q := &frameQueue{fullBytes: fullBytes}
	q.hasFrames.L, q.hasRoom.L = &q.mu, &q.mu
	return q
}

// add copies a frame to the queue, once that has room. It returns false if the queue is closed.
func (q *frameQueue) add(f frame) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.awaitRoomLocked()
	return q.addLocked(f)
}

func (q *frameQueue) awaitRoom() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.awaitRoomLocked()
}

func (q *frameQueue) awaitRoomLocked() {
	for len(q.frames) >= q.fullBytes && !q.isClosed {
		q.hasRoom.Wait()
	}
}

// tryAdd is add, but returns false instead of waiting. It always has room for a frame without a payload.
func (q *frameQueue) tryAdd(f frame) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return (len(q.frames) < q.fullBytes || len(f.payload) == 0) && q.addLocked(f)
}

func (q *frameQueue) addLocked(f frame) bool {
	if !q.isClosed {
		q.frames = f.appendTo(q.frames)
		q.hasFrames.Signal()
	}
	return !q.isClosed
}

// close refuses further frames. Those in the queue are still written.
func (q *frameQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isClosed = true
	q.hasFrames.Signal()
	q.hasRoom.Broadcast()
}

// writeTo writes frames until the queue is closed and empty, or a write fails. It calls prepare before
// each write.
func (q *frameQueue) writeTo(conn net.Conn, prepare func()) error {
	defer q.close()
	var frames []byte
	for q.await() {
		runtime.Gosched() // lets the goroutines that are ready to run add their frames
		frames = q.swap(frames[:0])
		prepare()
		if _, err := conn.Write(frames); err != nil {
			return err
		}
	}
	return nil
}

func (q *frameQueue) await() (hasFrames bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.frames) == 0 && !q.isClosed {
		q.hasFrames.Wait()
	}
	return len(q.frames) > 0
}

func (q *frameQueue) swap(empty []byte) (frames []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	frames, q.frames = q.frames, empty
	q.hasRoom.Broadcast()
	return frames
}

// payloadClosing is the payload of frameDeclined and frameClosed from a server that is closing.
const payloadClosing = "closing"
