package rest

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

	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/internal/strictjson"
	"github.com/kvnode/kvnode/kv"
)

var errTakesNoBody = fmt.Errorf("%w: this takes no body: see /v1/openapi.yaml for its query parameters", ErrBadRequest)

// readBody reads at most limit bytes and returns tooLarge when there are more.
func readBody(w *responseWriter, r *http.Request, limit int, tooLarge error) ([]byte, error) {
	if r.ContentLength > int64(limit) {
		return nil, fmt.Errorf("%w: got %d bytes", tooLarge, r.ContentLength)
	}
	body, err := w.readAll(http.MaxBytesReader(w, r.Body, int64(limit)), r.ContentLength)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fmt.Errorf("%w: got more than %d bytes", tooLarge, limit)
	}
	if errors.Is(err, kv.ErrOverloaded) || errors.Is(err, ErrRequestTooLarge) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: read body: %w", ErrBadRequest, err)
	}
	return body, nil
}

// withoutBody makes a handler refuse a body, except for the blank ones that some clients send with every request.
func withoutBody(handle handler, refusal error) handler {
	const maxBlankBytes = 1 << 10
	return func(w *responseWriter, r *http.Request) error {
		if r.ContentLength == 0 {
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

// isJSON reports whether a body may be JSON. So may one that says it is a form, or nothing: that is what 'curl -d' and others say of all they send.
func isJSON(contentType string) bool {
	mediaType, _, err := mime.ParseMediaType(contentType)
	return contentType == "" || err == nil && (mediaType == "application/json" || mediaType == "application/x-www-form-urlencoded")
}

// readJSON decodes the body, strictly: see package strictjson. An empty body leaves v as it is where that is optional.
func readJSON(w *responseWriter, r *http.Request, limit int, optional bool, v any) error {
	body, err := readBody(w, r, limit, ErrRequestTooLarge)
	if err != nil {
		return err
	}
	if optional && len(body) == 0 {
		return nil
	}
	if contentType := r.Header.Get("Content-Type"); !isJSON(contentType) {
		return fmt.Errorf("%w, not %q", ErrBadMediaType, contentType)
	}
	text, err := input.Text(body)
	if err != nil {
		return asBadRequest(err)
	}
	if err := w.reserve(max(len(body), len(text))); err != nil { // what is decoded from it
		return err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%w: the body is empty", ErrBadRequest)
	}
	if err := strictjson.Decode(text, v); err != nil {
		return asBadRequest(err)
	}
	return nil
}

func asBadRequest(err error) error {
	const what = "the body is not the JSON that is wanted here"
	return fmt.Errorf("%w: %s: %s", ErrBadRequest, what, strings.Replace(err.Error(), ErrBadRequest.Error()+": ", "", 1))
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
