package rest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// A refusal may come while the client is still sending its body. Were the connection closed then, the client would find a broken pipe and not the answer
// (RFC 9112, section 9.6). So the answer goes out at once, and then what still comes is read, and thrown away.
const (
	// maxDrainBytes and drainTimeout bound that; the greatest body that is taken has as many bytes.
	maxDrainBytes = 128 << 20
	drainTimeout  = 10 * time.Second
)

// requestBody is a request's body of which the handler may leave something.
type requestBody struct {
	body   io.ReadCloser
	ended  atomic.Bool
	closed atomic.Bool
	// extend, if it is set, gives the client more time for the next piece, or all the time once everything has come.
	extend func(hasEnded bool)
}

var _ io.ReadCloser = (*requestBody)(nil)

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	if err == io.EOF {
		b.ended.Store(true)
	}
	if b.extend != nil && (err == nil || err == io.EOF) {
		b.extend(err == io.EOF)
	}
	return n, err
}

// Close implements io.Closer, for the handler: the server closes the body when it is done with the request.
func (b *requestBody) Close() error {
	b.closed.Store(true)
	return nil
}

// isUnread reports whether the client may still be sending.
func (b *requestBody) isUnread() bool { return b != nil && !b.ended.Load() }

// drainBody reads what the handler has left of the body. A connection on which something remains is cut: it would be taken for the next request.
func (s *Server) drainBody(ctx context.Context, t *responseWriter) {
	if !t.isFullDuplex || t.controller.Flush() != nil {
		return
	}
	_ = t.controller.SetReadDeadline(time.Now().Add(drainTimeout))
	ctx, cancel := s.untilClosing(ctx, func() {})
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = t.controller.SetReadDeadline(time.Now()) })()
	if _, err := io.CopyN(io.Discard, t.body.body, maxDrainBytes); !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler)
	}
}
