package rest

import (
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/kv"
)

// Load is what a server is doing.
type Load struct {
	// Requests are under way, watches and matches included.
	Requests int
	// BodyBytes is how much of request bodies is held in memory, StreamBytes how much of what watches and matches answer.
	BodyBytes, StreamBytes int64
	// Refused counts the requests that were answered with kv.ErrOverloaded since the server was made.
	Refused uint64
	// Connections are open; only those count that Serve has accepted.
	Connections int
	// Unauthenticated, Forbidden and Throttled count the requests that were refused with the errors of package access.
	Unauthenticated, Forbidden, Throttled uint64
}

// Load returns what the server is doing now. It is safe for concurrent use.
func (s *Server) Load() Load {
	stats := s.admission.Stats()
	return Load{
		Requests:    stats.Requests,
		BodyBytes:   stats.BodyBytes,
		StreamBytes: stats.StreamBytes,
		Refused:     stats.Overloaded,
		Connections: int(s.connections.count.Load()),

		Unauthenticated: stats.Unauthenticated,
		Forbidden:       stats.Forbidden,
		Throttled:       stats.Throttled,
	}
}

// admit takes a slot for the request. Requests about the node itself need none, unless they stream,
// so that an overloaded node can still be inspected.
func (s *Server) admit(conn *connection, rt route) (gateway.Slot, error) {
	switch {
	case rt.local && !rt.stream:
		return gateway.Slot{}, nil
	case conn.isOverLimit():
		return gateway.Slot{}, s.admission.Refuse(fmt.Sprintf("%d connections are open", s.connections.limit))
	case rt.stream:
		return s.admission.AdmitStream()
	}
	return s.admission.AdmitRequest()
}

// lineBytes estimates what an entry takes while it is written as JSON: its values, encoded, and in the writer's buffer.
func lineBytes(e kv.Entry) int64 {
	n := len(e.Key) + len(e.Value)
	for _, v := range e.Siblings {
		n += len(v.Value)
	}
	if e.Base != nil {
		n += len(e.Base.Value)
	}
	return 2 * int64(n)
}

// reserve counts bytes that the request holds until it is over, if there is room for them.
func (t *responseWriter) reserve(size int) error {
	s := t.server
	if t.reserved+int64(size) > s.config.MaxBodyBytes {
		return fmt.Errorf("%w: this one alone needs more than the %d bytes that are kept for request bodies", ErrRequestTooLarge, s.config.MaxBodyBytes)
	}
	if err := s.admission.ReserveBody(int64(size)); err != nil {
		return err
	}
	t.reserved += int64(size)
	return nil
}

// releaseReserved gives back what the request holds.
func (t *responseWriter) releaseReserved() {
	t.server.admission.ReleaseBody(t.reserved)
	t.reserved = 0
}

// initialBufferBytes is the size of the buffer that a body is read into at first; it doubles as the body arrives, so that a client holds no more room than
// twice what it has sent.
const initialBufferBytes = 4 << 10

// readAll reads a body of which the client says how many bytes it has; -1 when it does not say.
func (t *responseWriter) readAll(r io.Reader, announced int64) ([]byte, error) {
	var body []byte
	for {
		if len(body) == cap(body) {
			size := max(initialBufferBytes, 2*cap(body))
			if announced >= 0 {
				size = min(size, max(int(announced), len(body))+1) // with room for the read that finds the end
			}
			if err := t.reserve(size - cap(body)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		n, err := r.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		switch {
		case err == io.EOF:
			return body, nil
		case err != nil:
			return nil, err
		}
	}
}
