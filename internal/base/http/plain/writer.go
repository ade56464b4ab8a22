package plain

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/readshare"
)

// Writer is the http.ResponseWriter of a plain request. It does not sniff Content-Type, and sends
// neither 1xx responses nor trailers.
type Writer struct {
	out  *bufio.Writer
	date date
	// These are nil on a multiplexed connection, which has its own deadlines and way of closing.
	conn    net.Conn
	handler Handler
	batch   *readshare.Batch

	offered   time.Time // when the request began, if it offers pipelining
	numViews  uint64    // of the batch, at that time
	fields    fields
	header    http.Header // nil until Header is called; it then replaces fields
	hasBegun  bool
	isLast    bool           // the connection closes after this response
	remaining int            // bytes still to write, if there is a Content-Length
	chunks    io.WriteCloser // encodes the body if there is no Content-Length
}

var _ http.ResponseWriter = (*Writer)(nil)

// Header implements http.ResponseWriter.
func (w *Writer) Header() http.Header {
	if w.header == nil {
		w.header = http.Header{}
		for _, one := range w.fields {
			w.header.Add(one.name, one.value)
		}
		w.fields = w.fields[:0]
	}
	return w.header
}

// Set is Header().Set for a name in canonical form, without allocating a map.
func (w *Writer) Set(name, value string) {
	if w.header != nil {
		w.header.Set(name, value)
		return
	}
	w.fields = w.fields.set(name, value)
}

// SetWriteDeadline is for http.ResponseController. It is safe for concurrent use.
func (w *Writer) SetWriteDeadline(t time.Time) error {
	if w.conn == nil {
		return nil
	}
	return w.conn.SetWriteDeadline(t)
}

// WriteHeader implements http.ResponseWriter.
func (w *Writer) WriteHeader(status int) {
	if w.hasBegun || status < http.StatusOK {
		return
	}
	w.hasBegun = true
	w.fields = w.fields.withAll(w.header)
	now := time.Now()
	if w.fields.get("Date") == "" {
		w.fields = append(w.fields, field{"Date", w.date.of(now)})
	}
	w.frame(status)
	if !w.offered.IsZero() {
		micros := strconv.FormatInt(w.cost(now).Microseconds(), 10)
		w.fields = append(w.fields, field{headerPipeline, pipelineReport + micros})
	}
	b := strconv.AppendInt(append(w.out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	b = w.fields.appendTo(appendAll(b, " ", http.StatusText(status), lineEnd))
	_, _ = w.out.Write(append(b, lineEnd...)) // the error is sticky, so Write and finish report it
}

// cost returns how long the request would hold up the rest of a batch. A read that has obtained the
// batch's view counts as free, because the others would have to wait for one too. They report what
// it costs to read from it.
func (w *Writer) cost(now time.Time) time.Duration {
	if w.batch.NumViews() > w.numViews {
		return 0
	}
	return now.Sub(w.offered)
}

// frame chooses between Content-Length and chunking, and decides whether the connection stays open.
func (w *Writer) frame(status int) {
	if w.isLast = w.handler != nil && w.handler.IsEnded(); w.isLast {
		w.fields = append(w.fields, field{"Connection", "close"})
	}
	if status == http.StatusNoContent || status == http.StatusNotModified {
		return
	}
	if n, err := strconv.Atoi(w.fields.get("Content-Length")); err == nil && n >= 0 {
		w.remaining = n
		return
	}
	w.fields = append(w.fields.without("Content-Length"), field{"Transfer-Encoding", "chunked"})
	w.chunks = httputil.NewChunkedWriter(w.out)
}

// Write implements http.ResponseWriter.
func (w *Writer) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	switch {
	case w.chunks != nil:
		return w.chunks.Write(p)
	case len(p) > w.remaining:
		return 0, http.ErrContentLength
	}
	w.remaining -= len(p)
	return w.out.Write(p)
}

// finish ends the response, and reports whether the connection can serve another request. It flushes
// the response, unless the next request of a batch has arrived.
func (w *Writer) finish(hasNext bool) bool {
	w.WriteHeader(http.StatusOK)
	if w.chunks != nil {
		_ = w.chunks.Close() // Flush reports the error
		_, _ = w.out.WriteString(lineEnd)
	}
	isUsable, isInBatch := w.remaining == 0 && !w.isLast, hasNext && !w.offered.IsZero()
	w.reset()
	if isUsable && isInBatch {
		return true
	}
	return w.flush() && isUsable
}

// reset prepares for the next response.
func (w *Writer) reset() {
	w.fields, w.header, w.offered = w.fields[:0], nil, time.Time{}
	w.hasBegun, w.chunks, w.remaining = false, nil, 0
}

func (w *Writer) flush() (ok bool) { return w.out.Flush() == nil }

// date caches the Date header for one second.
type date struct {
	second int64
	text   string
}

func (d *date) of(now time.Time) string {
	if now.Unix() != d.second {
		d.second, d.text = now.Unix(), now.UTC().Format(http.TimeFormat)
	}
	return d.text
}
