package httpserver

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/rest"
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
	stats        requeststats.Request
	body         *requestBody // nil for a request without a body
	wrote        bool
	isBodiless   bool  // the response has no body
	isPlainAPI   bool  // errors have no body
	hasLoginForm bool  // omits the Basic challenge, for which a browser would open its own login dialog
	isUpgrade    bool  // the connection is to be multiplexed, and the response is left to that
	isFullDuplex bool  // the response is sent before the body is fully read
	mayRefuse    bool  // the request changes nothing, so it may fail for lack of memory for its response
	readsCopies  bool  // the table is strong, so its values are copies
	reserved     int64 // of Config.MaxBodyBytes
	memory       gateway.Reservation
	ticket       *userlimit.Ticket // nil unless the user is an end user
	pin          gateway.Pin       // of the entry that is being written
	guard        *slowClientGuard  // nil until the request holds much memory
	isEnding     atomic.Bool       // the server is closing, or the user has lost the right
}

// begin sets the deadlines of a new request, and returns it with its body wrapped. Errors are
// ignored, because some writers, as in tests, have no deadlines.
//
// A request without a body gets no read deadline. net/http keeps a read pending to detect a
// disconnect, and its timeout would cancel the request.
func (rw *responseWriter) begin(r *http.Request) *http.Request {
	if _, hasArrived := rw.ResponseWriter.(*plain.Writer); hasArrived {
		return r
	}
	deadline := time.Now().Add(rw.timeout)
	_ = rw.controller.SetWriteDeadline(deadline)
	rw.isBodiless = r.Method == http.MethodHead
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	_ = rw.controller.SetReadDeadline(deadline)
	if r.ProtoMajor > 1 && rw.conn == nil {
		return r // another server's stream
	}
	rw.body = &requestBody{body: r.Body}
	r = r.WithContext(r.Context())
	r.Body = rw.body
	return r
}

// store returns the store as the authenticated user sees it. Before the login it refuses everything.
func (rw *responseWriter) store() gateway.View { return rw.server.gateway.As(rw.user) }

// beginStream prepares a long response. It lifts the read deadline once any body has arrived, for
// the reason given at begin, and shortens the write timeout so that a stalled client is
// disconnected soon.
func (rw *responseWriter) beginStream() {
	rw.timeout = min(rw.timeout, streamWriteTimeout)
	if !rw.body.isUnread() {
		_ = rw.controller.SetReadDeadline(time.Time{})
		return
	}
	rw.body.extend = func(hasEnded bool) {
		if hasEnded {
			_ = rw.controller.SetReadDeadline(time.Time{})
		}
	}
}

// extendDeadline sets the deadline for the next write.
func (rw *responseWriter) extendDeadline() {
	_ = rw.controller.SetWriteDeadline(time.Now().Add(rw.timeout))
	if rw.isEnding.Load() { // checked last, since shortenDeadline may run concurrently
		_ = rw.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
	}
}

// shortenDeadline leaves the client only finalWriteTimeout for each remaining write. It may be
// called from another goroutine.
func (rw *responseWriter) shortenDeadline() {
	rw.isEnding.Store(true)
	_ = rw.controller.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
}

// allowLongBody applies the timeout to each read instead of the whole body, and lifts it at the end
// of the body so that the handler may take as long as it needs.
func (rw *responseWriter) allowLongBody() {
	if rw.body == nil {
		_ = rw.controller.SetReadDeadline(time.Time{})
		return
	}
	rw.body.extend = func(hasEnded bool) {
		var deadline time.Time
		if !hasEnded {
			deadline = time.Now().Add(rw.timeout)
		}
		_ = rw.controller.SetReadDeadline(deadline)
	}
}

// setHeader is Header().Set for a name in canonical form. On the fast path it avoids allocating a
// map.
func (rw *responseWriter) setHeader(name, value string) {
	if w, ok := rw.ResponseWriter.(*plain.Writer); ok {
		w.Set(name, value)
		return
	}
	rw.Header()[name] = []string{value}
}

// isComplete reports whether net/http has nothing left to read of the request or to add to the
// response.
func (rw *responseWriter) isComplete() bool { return rw.wrote && !rw.body.isUnread() && rw.hasLength() }

func (rw *responseWriter) hasLength() bool {
	return rw.isBodiless || rw.Header().Get("Content-Length") != ""
}

func (rw *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		rw.isBodiless = rw.isBodiless || status == http.StatusNoContent || status == http.StatusNotModified
		rw.beginResponse(status)
	}
	rw.extendDeadline() // the handler may have outlasted the initial deadline
	rw.ResponseWriter.WriteHeader(status)
}

// beginResponse marks the response as started, and lets it be sent before the whole body has
// arrived.
func (rw *responseWriter) beginResponse(status int) {
	if rw.wrote {
		return
	}
	rw.wrote = true
	rw.stats.End(status)
	if rw.body.isUnread() && rw.hasLength() { // a streamWriter refuses this, since a stream can be reset without draining it
		rw.isFullDuplex = rw.controller.EnableFullDuplex() == nil
	}
}

// Write writes p in chunks, each with a deadline of its own.
func (rw *responseWriter) Write(p []byte) (int, error) {
	rw.beginResponse(http.StatusOK)
	written := 0
	for {
		rw.extendDeadline()
		guard := rw.guardTransfer(true)
		n, err := rw.ResponseWriter.Write(p[written:min(len(p), written+writeChunkBytes)])
		if guard.end(n) {
			err = os.ErrDeadlineExceeded
		}
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// Unwrap returns the underlying writer for http.ResponseController.
func (rw *responseWriter) Unwrap() http.ResponseWriter { return rw.ResponseWriter }

// fail sends an error response. If the response has already started it aborts the connection, so
// that the client does not mistake the output for a complete one. ctx is that of the request.
func (s *Server) fail(ctx context.Context, w *responseWriter, err error) {
	if w.wrote {
		panic(http.ErrAbortHandler)
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil && !w.isEnding.Load() {
		w.stats.End(http.StatusRequestTimeout) // the client has hung up, which is not a failure of the node
	}
	p := rest.ProblemOf(err)
	if _, ok := errors.AsType[unmatchedTagError](err); ok {
		p.Status = http.StatusPreconditionFailed
	}
	if p.Status == http.StatusInternalServerError {
		s.log.Error("request failed", "error", err)
	}
	if p.Status == http.StatusServiceUnavailable {
		w.setHeader("Retry-After", "1")
	}
	s.noteDenial(w, err)
	if w.isPlainAPI {
		_ = w.writeStatus(p.Status) // it cannot fail
		return
	}
	body, encodeErr := httpwire.EncodeJSON(w.errorJSON(err))
	if encodeErr != nil {
		panic(http.ErrAbortHandler)
	}
	w.setBodyHeaders("application/json", body)
	w.WriteHeader(p.Status)
	if _, writeErr := w.Write(body); writeErr != nil {
		s.log.Debug("error not delivered", "error", writeErr)
	}
}

// writeJSON responds with v. It streams a large body, and reserves the memory that v refers to.
func writeJSON(w *responseWriter, v any) error {
	small := max(smallJSONBytes, w.memory.Bytes()/8) // what was reserved for a batch covers its response
	if memoryOf(reflect.ValueOf(v), small) <= small {
		return writeSmallJSON(w, v)
	}
	if err := w.chargeResponse(reflect.ValueOf(v)); err != nil {
		return err
	}
	size, err := streamJSON(nil, v)
	if err != nil {
		return err
	}
	w.setBodyHeaders("application/json", nil)
	w.setHeader("Content-Length", strconv.FormatInt(size+1, 10))
	return streamLine(w, v)
}

// streamLine writes what httpwire.EncodeJSON would return.
func streamLine(w *responseWriter, v any) error {
	out := bufio.NewWriterSize(w, bufferBytes)
	_, err := streamJSON(out, v)
	if err == nil {
		_ = out.WriteByte('\n') // Flush reports the error
		err = out.Flush()
	}
	if err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// writeSmallJSON is writeJSON for a v that is known to be small.
func writeSmallJSON(w *responseWriter, v any) error {
	body, err := httpwire.EncodeJSON(v)
	if err != nil {
		return err
	}
	return writeBytes(w, "application/json", body)
}

// writeJSONStatus is writeSmallJSON with another status than 200.
func writeJSONStatus(w *responseWriter, status int, v any) error {
	body, err := httpwire.EncodeJSON(v)
	if err != nil {
		return err
	}
	w.setBodyHeaders("application/json", body)
	w.WriteHeader(status)
	return writeBody(w, body)
}

func writeBytes(w *responseWriter, contentType string, body []byte) error {
	w.setBodyHeaders(contentType, body)
	return writeBody(w, body)
}

func (rw *responseWriter) setBodyHeaders(contentType string, body []byte) {
	rw.setHeader("Content-Type", contentType)
	rw.setHeader("X-Content-Type-Options", "nosniff")
	rw.setHeader("Content-Length", strconv.Itoa(len(body)))
}

func writeBody(w *responseWriter, body []byte) error {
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
