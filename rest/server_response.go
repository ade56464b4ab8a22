package rest

import (
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/rest/internal/plain"
)

const (
	// streamWriteTimeout is how long the client of a watch or scan may stop reading.
	streamWriteTimeout = 15 * time.Second
	// finalWriteTimeout replaces the write timeout once the server is closing. It is shorter than
	// the time a node waits for requests, so that a stalled stream does not delay the shutdown.
	finalWriteTimeout = 500 * time.Millisecond
	// writeChunkBytes is how much of a response is written under one deadline.
	writeChunkBytes = 64 << 10
)

// responseWriter is the http.ResponseWriter given to handlers, and holds the state of one request:
// its user, its deadlines, the memory it has reserved, and whether the response has started.
type responseWriter struct {
	http.ResponseWriter

	server       *Server
	conn         *connection
	user         access.Session // has no rights before the login
	controller   http.ResponseController
	timeout      time.Duration
	body         *requestBody // nil for a request without a body
	wrote        bool
	isBodiless   bool // the response has no body
	isFullDuplex bool // the response is sent before the body is fully read
	reserved     int64
	isEnding     atomic.Bool // the server is closing, or the user has lost the right
}

// begin sets the deadlines of a new request, and returns it with its body wrapped. Errors are
// ignored, because some writers, as in tests, have no deadlines.
//
// A request without a body gets no read deadline. net/http keeps a read pending to detect a
// disconnect, and its timeout would cancel the request.
func (t *responseWriter) begin(r *http.Request) *http.Request {
	if _, hasArrived := t.ResponseWriter.(*plain.Writer); hasArrived {
		return r
	}
	deadline := time.Now().Add(t.timeout)
	_ = t.controller.SetWriteDeadline(deadline)
	t.isBodiless = r.Method == http.MethodHead
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	_ = t.controller.SetReadDeadline(deadline)
	if r.ProtoMajor > 1 {
		return r // an HTTP/2 stream can be reset without draining it
	}
	t.body = &requestBody{body: r.Body}
	r = r.WithContext(r.Context())
	r.Body = t.body
	return r
}

// store returns the store as the authenticated user sees it. Before the login it refuses everything.
func (t *responseWriter) store() gateway.View { return t.server.gateway.As(t.user) }

// beginStream prepares a long response. It lifts the read deadline, for the reason given at begin,
// and shortens the write timeout so that a stalled client is disconnected soon.
func (t *responseWriter) beginStream() {
	t.timeout = min(t.timeout, streamWriteTimeout)
	_ = t.controller.SetReadDeadline(time.Time{})
}

// extendDeadline sets the deadline for the next write.
func (t *responseWriter) extendDeadline() {
	_ = t.controller.SetWriteDeadline(time.Now().Add(t.timeout))
	if t.isEnding.Load() { // checked last, since shortenDeadline may run concurrently
		_ = t.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
	}
}

// shortenDeadline leaves the client only finalWriteTimeout for each remaining write. It may be
// called from another goroutine.
func (t *responseWriter) shortenDeadline() {
	t.isEnding.Store(true)
	_ = t.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
}

// allowLongBody applies the timeout to each read instead of the whole body, and lifts it at the end
// of the body so that the handler may take as long as it needs.
func (t *responseWriter) allowLongBody() {
	if t.body == nil {
		_ = t.controller.SetReadDeadline(time.Time{})
		return
	}
	t.body.extend = func(hasEnded bool) {
		var deadline time.Time
		if !hasEnded {
			deadline = time.Now().Add(t.timeout)
		}
		_ = t.controller.SetReadDeadline(deadline)
	}
}

// setHeader is Header().Set for a name in canonical form. On the fast path it avoids allocating a
// map.
func (t *responseWriter) setHeader(name, value string) {
	if w, ok := t.ResponseWriter.(*plain.Writer); ok {
		w.Set(name, value)
		return
	}
	t.Header()[name] = []string{value}
}

// isComplete reports whether net/http has nothing left to read of the request or to add to the
// response.
func (t *responseWriter) isComplete() bool { return t.wrote && !t.body.isUnread() && t.hasLength() }

func (t *responseWriter) hasLength() bool {
	return t.isBodiless || t.Header().Get("Content-Length") != ""
}

func (t *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		t.isBodiless = t.isBodiless || status == http.StatusNoContent || status == http.StatusNotModified
		t.beginResponse()
	}
	t.extendDeadline() // the handler may have outlasted the initial deadline
	t.ResponseWriter.WriteHeader(status)
}

// beginResponse marks the response as started, and lets it be sent before the whole body has
// arrived.
func (t *responseWriter) beginResponse() {
	if t.wrote {
		return
	}
	t.wrote = true
	if t.body.isUnread() && t.hasLength() {
		t.isFullDuplex = t.controller.EnableFullDuplex() == nil
	}
}

// Write writes p in chunks, each with a deadline of its own.
func (t *responseWriter) Write(p []byte) (int, error) {
	t.beginResponse()
	written := 0
	for {
		t.extendDeadline()
		n, err := t.ResponseWriter.Write(p[written:min(len(p), written+writeChunkBytes)])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// Unwrap returns the underlying writer for http.ResponseController.
func (t *responseWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// fail sends an error response. If the response has already started it aborts the connection, so
// that the client does not mistake the output for a complete one.
func (s *Server) fail(t *responseWriter, err error) {
	if t.wrote {
		panic(http.ErrAbortHandler)
	}
	p := ProblemOf(err)
	if p.Status == http.StatusInternalServerError {
		s.log.Error("request failed", "error", err)
	}
	if p.Status == http.StatusServiceUnavailable {
		t.setHeader("Retry-After", "1")
	}
	s.noteDenial(t.Header(), err)
	body, encodeErr := encodeJSON(newErrorJSON(err))
	if encodeErr != nil {
		panic(http.ErrAbortHandler)
	}
	t.setHeader("Content-Type", "application/json")
	t.setHeader("X-Content-Type-Options", "nosniff")
	t.setHeader("Content-Length", strconv.Itoa(len(body)))
	t.WriteHeader(p.Status)
	if _, writeErr := t.Write(body); writeErr != nil {
		s.log.Debug("error not delivered", "error", writeErr)
	}
}

func writeJSON(w *responseWriter, v any) error {
	body, err := encodeJSON(v)
	if err != nil {
		return err
	}
	return writeBytes(w, "application/json", body)
}

func writeBytes(w *responseWriter, contentType string, body []byte) error {
	w.setHeader("Content-Type", contentType)
	w.setHeader("X-Content-Type-Options", "nosniff")
	w.setHeader("Content-Length", strconv.Itoa(len(body)))
	if _, err := w.Write(body); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

func noContent(w *responseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
