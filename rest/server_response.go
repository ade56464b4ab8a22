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
	// streamWriteTimeout is how long the client of a watch or a match may take nothing.
	streamWriteTimeout = 15 * time.Second
	// finalWriteTimeout is how long it may take nothing once the server closes: as what is cut then need not hold up the node, this is less than a node waits for requests.
	finalWriteTimeout = 500 * time.Millisecond
	// writeChunkBytes is how much of an answer has a deadline of its own.
	writeChunkBytes = 64 << 10
)

// responseWriter knows whether the answer has begun, gives every write its own deadline, and counts the bytes that the request holds.
type responseWriter struct {
	http.ResponseWriter

	server       *Server
	conn         *connection
	user         access.Session // may do nothing before the login
	controller   http.ResponseController
	timeout      time.Duration
	body         *requestBody // nil for a request without a body
	wrote        bool
	isBodiless   bool // the answer has no body
	isFullDuplex bool // the answer is whole before the request is
	reserved     int64
	isEnding     atomic.Bool // the server closes, or the user has lost the right
}

// begin sets the deadlines of a new request, and returns it with a body that knows what is left of it. Writers without deadlines, as in tests, go on
// without. Without a body the server reads on from the beginning, to notice that the client went away, and a deadline would end the request.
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
		return r // a stream of its own can be ended without harm
	}
	t.body = &requestBody{body: r.Body}
	r = r.WithContext(r.Context())
	r.Body = t.body
	return r
}

// store returns the store as the authenticated user sees it. Before the login it refuses everything.
func (t *responseWriter) store() gateway.View { return t.server.gateway.As(t.user) }

// beginStream lifts the deadline of reading: the server reads on to notice that the client went away. A client that takes nothing is cut soon.
func (t *responseWriter) beginStream() {
	t.timeout = min(t.timeout, streamWriteTimeout)
	_ = t.controller.SetReadDeadline(time.Time{})
}

// extendDeadline gives the next write its time.
func (t *responseWriter) extendDeadline() {
	_ = t.controller.SetWriteDeadline(time.Now().Add(t.timeout))
	if t.isEnding.Load() { // looked at last: hurry may come in between
		_ = t.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
	}
}

// shortenDeadline lets the client take what is under way, if it does so at once.
func (t *responseWriter) shortenDeadline() {
	t.isEnding.Store(true)
	_ = t.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
}

// allowLongBody gives each piece of the body its time, and the work on it as much as it needs: with a deadline the server would take the client for gone.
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

// setHeader is Header().Set for a name in canonical form.
func (t *responseWriter) setHeader(name, value string) {
	if w, ok := t.ResponseWriter.(*plain.Writer); ok {
		w.Set(name, value)
		return
	}
	t.Header()[name] = []string{value}
}

// isComplete reports whether net/http has nothing more to read of the request, or to add to the answer.
func (t *responseWriter) isComplete() bool { return t.wrote && !t.body.isUnread() && t.hasLength() }

func (t *responseWriter) hasLength() bool {
	return t.isBodiless || t.Header().Get("Content-Length") != ""
}

func (t *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		t.isBodiless = t.isBodiless || status == http.StatusNoContent || status == http.StatusNotModified
		t.beginResponse()
	}
	t.extendDeadline() // however long the work has taken
	t.ResponseWriter.WriteHeader(status)
}

// beginResponse lets the answer go out before the whole body has come.
func (t *responseWriter) beginResponse() {
	if t.wrote {
		return
	}
	t.wrote = true
	if t.body.isUnread() && t.hasLength() {
		t.isFullDuplex = t.controller.EnableFullDuplex() == nil
	}
}

// Write gives the client its time for each piece.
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

// Unwrap gives http.ResponseController the writer below.
func (t *responseWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// fail answers with the error. An answer that has begun already is cut, so that the client does not take it for a whole one.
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
