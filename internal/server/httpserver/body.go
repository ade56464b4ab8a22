package httpserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var errTakesNoBody = fmt.Errorf("%w: this takes no body: see /v1/openapi.yaml for its query parameters", rest.ErrBadRequest)

// readBody reads a body of at most limit bytes. If the body is larger, it returns an error that
// wraps tooLarge.
func readBody(w *responseWriter, r *http.Request, limit int, tooLarge error) ([]byte, error) {
	if r.ContentLength > int64(limit) {
		return nil, fmt.Errorf("%w: got %d bytes", tooLarge, r.ContentLength)
	}
	if body, ok := plain.TakeBody(r.Body); ok {
		return body, w.reserve(len(body) + 1) // as much as readAll would
	}
	body, err := w.readAll(http.MaxBytesReader(w, r.Body, int64(limit)), r.ContentLength)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fmt.Errorf("%w: got more than %d bytes", tooLarge, limit)
	}
	if errors.Is(err, kv.ErrOverloaded) || errors.Is(err, rest.ErrRequestTooLarge) || isOverUserLimit(err) || errors.Is(err, errWrongMD5) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: read body: %w", rest.ErrBadRequest, err)
	}
	return body, nil
}

// withoutBody wraps a handler so that it refuses a body, except the blank ones that some clients
// send with every request. If takesBase is set, it leaves a body with a base to the handler.
func withoutBody(handle handler, refusal error, takesBase bool) handler {
	const maxBlankBytes = 1 << 10
	return func(w *responseWriter, r *http.Request) error {
		if r.ContentLength == 0 || takesBase && r.Header[httpwire.HeaderBaseLength] != nil {
			return handle(w, r)
		}
		body, err := readBody(w, r, maxBlankBytes, refusal)
		if err != nil {
			return err
		}
		if !slices.Contains([]string{"", "{}", "null"}, strings.Join(strings.Fields(string(body)), "")) {
			return refusal
		}
		return handle(w, r)
	}
}

// isJSON reports whether a body of this Content-Type may be JSON. A form type or none is accepted
// too, because 'curl -d' and similar tools send those by default.
func isJSON(contentType string) bool {
	mediaType, _, err := mime.ParseMediaType(contentType)
	return contentType == "" || err == nil && (mediaType == "application/json" || mediaType == "application/x-www-form-urlencoded")
}

// What an element of a list takes beyond its text, while it is decoded and while the store works on it.
const (
	outerElementBytes = 2 << 10 // an entry, key, condition or step
	innerElementBytes = 512     // a sibling, or a value of a bag
)

// readJSON decodes the body with package strictjson. If optional is set, an empty body leaves v
// unchanged.
func readJSON(w *responseWriter, r *http.Request, limit int, optional bool, v any) error {
	text, err := readJSONText(w, r, limit)
	if err != nil || optional && text == nil {
		return err
	}
	return decodeBody(w, text, nil, v)
}

// readBatch is readJSON for a body with lists of at most kv.MaxBatch elements. It fails with tooMany
// as soon as it has read more.
func readBatch(w *responseWriter, r *http.Request, limit int, tooMany error, v any) error {
	const countsFirstBytes = 1 << 20 // a smaller body is counted once it has arrived
	var counted *countedBody
	if r.ContentLength < 0 || r.ContentLength > countsFirstBytes {
		counted = &countedBody{ReadCloser: r.Body}
		r = r.WithContext(r.Context())
		r.Body = counted
	}
	text, err := readJSONText(w, r, limit)
	switch {
	case counted != nil && counted.hasTooMany():
		return tooMany
	case err != nil:
		return err
	}
	return decodeBody(w, text, tooMany, v)
}

// readJSONText reads a body as UTF-8, and reserves memory for the values in it. An empty body is nil.
func readJSONText(w *responseWriter, r *http.Request, limit int) ([]byte, error) {
	if r.ContentLength <= int64(limit) {
		if err := w.checkFits(2 * r.ContentLength); err != nil {
			return nil, err
		}
	}
	body, err := readBody(w, r, limit, rest.ErrRequestTooLarge)
	if err != nil || len(body) == 0 {
		return nil, err
	}
	if contentType := r.Header.Get("Content-Type"); !isJSON(contentType) {
		return nil, fmt.Errorf("%w, not %q", rest.ErrBadMediaType, contentType)
	}
	if err := w.reserve(len(body)); err != nil {
		return nil, err
	}
	text, err := input.Text(body)
	if err != nil {
		return nil, asBadRequest(err)
	}
	return text, w.reserve(2 * max(len(text)-len(body), 0)) // UTF-16 may grow
}

// decodeBody counts the elements of a body, reserves memory for them and decodes it. If tooMany is nil,
// only memory limits their number.
func decodeBody(w *responseWriter, text []byte, tooMany error, v any) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%w: the body is empty", rest.ErrBadRequest)
	}
	var counter strictjson.Counter
	if counter.Count(text); tooMany != nil && counter.Longest > kv.MaxBatch {
		return tooMany
	}
	if err := w.charge(int64(counter.Outer)*outerElementBytes + int64(counter.Inner)*innerElementBytes); err != nil {
		return err
	}
	if puts, isPuts := v.(*putsBody); isPuts {
		var isPlain bool
		if puts.plain, isPlain = httpwire.ParsePlainBatch(text, counter.Longest); isPlain {
			return nil
		}
		v = &puts.general
	}
	if err := strictjson.Decode(text, v); err != nil {
		return asBadRequest(err)
	}
	return nil
}

// countedBody is a body that fails once one of its lists has more than kv.MaxBatch elements.
type countedBody struct {
	io.ReadCloser

	counter strictjson.Counter
	isUTF16 bool // such a body can be counted only after its conversion
}

// Read implements io.Reader.
func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.isUTF16 = b.isUTF16 || bytes.IndexByte(p[:n], 0) >= 0; !b.isUTF16 {
		b.counter.Count(p[:n])
	}
	if b.hasTooMany() {
		return n, rest.ErrRequestTooLarge
	}
	return n, err
}

func (b *countedBody) hasTooMany() bool { return b.counter.Longest > kv.MaxBatch }

func asBadRequest(err error) error {
	const what = "the body is not the JSON that is wanted here"
	return fmt.Errorf("%w: %s: %s", rest.ErrBadRequest, what, strings.Replace(err.Error(), rest.ErrBadRequest.Error()+": ", "", 1))
}

// reserve is charge for a body or a copy of it, which also count towards Config.MaxBodyBytes.
func (rw *responseWriter) reserve(size int) error {
	s := rw.server
	if rw.reserved+int64(size) > s.config.MaxBodyBytes {
		return fmt.Errorf("%w: this one alone needs more than the %d bytes that are kept for request bodies", rest.ErrRequestTooLarge, s.config.MaxBodyBytes)
	}
	if err := s.admission.ReserveBody(int64(size)); err != nil {
		return err
	}
	rw.reserved += int64(size)
	return rw.charge(int64(size))
}

// releaseReserved returns all memory charged to the request.
func (rw *responseWriter) releaseReserved() {
	rw.server.admission.ReleaseBody(rw.reserved)
	rw.reserved = 0
	rw.memory.Release()
	rw.unpin()
	rw.conn.releaseAccount()
	rw.guard.stop()
}

// initialBufferBytes is the largest initial size of the buffer for a body. It doubles as data
// arrives, so a client cannot reserve much more than twice what it has sent.
const initialBufferBytes = 4 << 10

// readAll reads a body, reserving memory as it grows. announced is the Content-Length, or -1.
func (rw *responseWriter) readAll(r io.Reader, announced int64) ([]byte, error) {
	var body []byte
	for {
		if len(body) == cap(body) {
			size := nextBufferSize(cap(body), announced)
			if err := rw.reserve(size - cap(body)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		guard := rw.guardTransfer(false)
		n, err := r.Read(body[len(body):cap(body)])
		if guard.end(n) {
			return nil, rw.server.admission.Refuse("the body arrives too slowly, and other requests need its memory")
		}
		body = body[:len(body)+n]
		switch {
		case err == io.EOF:
			return body, nil
		case err != nil:
			return nil, err
		}
	}
}

// nextBufferSize at most doubles the size of a full buffer. It chooses sizes that lead exactly to the
// announced one, so that all earlier buffers together are no larger than the last.
func nextBufferSize(full int, announced int64) int {
	limit := max(initialBufferBytes, 2*full)
	if announced < int64(full) {
		return limit
	}
	size := int(announced) + 1 // one extra byte for the read that returns EOF
	for size > limit {
		size = (size + 1) / 2
	}
	return size
}

// An error response may be ready while the client is still sending its body. If the connection were
// closed then, the client would see a broken pipe instead of the response (RFC 9112, section 9.6).
// So the response is sent at once, and the rest of the body is read and discarded.
const (
	// maxDrainBytes and drainTimeout limit that draining.
	maxDrainBytes = 128 << 20
	drainTimeout  = 10 * time.Second
)

// requestBody wraps a request's body to track whether the handler has read all of it.
type requestBody struct {
	body   io.ReadCloser
	ended  atomic.Bool
	closed atomic.Bool
	// extend, if set, is called after each read to extend the read deadline, or to lift it at the
	// end of the body.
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

// Close makes further reads by the handler fail. The server closes the underlying body when the
// request ends.
func (b *requestBody) Close() error {
	b.closed.Store(true)
	return nil
}

// isUnread reports whether the client may still be sending.
func (b *requestBody) isUnread() bool { return b != nil && !b.ended.Load() }

// drainBody discards what the handler has left of the body. If it does not reach the end, it aborts
// the connection, because the remainder would be parsed as the next request.
func (s *Server) drainBody(ctx context.Context, w *responseWriter) {
	if !w.isFullDuplex || w.controller.Flush() != nil {
		return
	}
	_ = w.controller.SetReadDeadline(time.Now().Add(drainTimeout))
	ctx, cancel := s.untilClosing(ctx, func() {})
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = w.controller.SetReadDeadline(time.Now()) })()
	_, err := io.CopyN(io.Discard, w.body.body, maxDrainBytes)
	if errors.Is(err, http.ErrBodyReadAfterClose) && w.conn != nil {
		// net/http has closed the body of a client that expected "100 Continue". That may be sending anyway, as curl does
		// after a second, and a reset would discard the response before it is read.
		_, _ = io.CopyN(io.Discard, w.conn.accepted, maxDrainBytes)
	}
	if !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler)
	}
}
