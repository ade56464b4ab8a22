package plain

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Writer is the http.ResponseWriter of a plain request, whose body has arrived whole. It guesses no
// Content-Type, and sends neither interim answers nor trailers.
type Writer struct {
	conn   net.Conn
	out    *bufio.Writer
	host   Host
	header http.Header
	date   date

	hasBegun bool
	isLast   bool           // the connection ends after this answer
	owed     int            // bytes of a body whose length was announced
	chunks   io.WriteCloser // takes any other body
}

var _ http.ResponseWriter = (*Writer)(nil)

// Header implements http.ResponseWriter.
func (w *Writer) Header() http.Header { return w.header }

// SetWriteDeadline is for http.ResponseController. It is safe for concurrent use.
func (w *Writer) SetWriteDeadline(t time.Time) error { return w.conn.SetWriteDeadline(t) }

// WriteHeader implements http.ResponseWriter.
func (w *Writer) WriteHeader(status int) {
	if w.hasBegun || status < http.StatusOK {
		return
	}
	w.hasBegun = true
	w.frame(status)
	b := strconv.AppendInt(append(w.out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	b = appendHeader(appendAll(b, " ", http.StatusText(status), lineEnd), w.header)
	if w.header["Date"] == nil {
		b = appendField(b, "Date", w.date.of(time.Now()))
	}
	_, _ = w.out.Write(append(b, lineEnd...)) // the error stays, for Write and finish
}

// frame decides how the client finds the end of the answer, and whether it may ask again.
func (w *Writer) frame(status int) {
	if w.isLast = w.host.IsEnded(); w.isLast {
		w.header.Set("Connection", "close")
	}
	if status == http.StatusNoContent || status == http.StatusNotModified {
		return
	}
	if n, err := strconv.Atoi(strings.Join(w.header["Content-Length"], ",")); err == nil && n >= 0 {
		w.owed = n
		return
	}
	w.header.Del("Content-Length")
	w.header.Set("Transfer-Encoding", "chunked")
	w.chunks = httputil.NewChunkedWriter(w.out)
}

// Write implements http.ResponseWriter.
func (w *Writer) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	switch {
	case w.chunks != nil:
		return w.chunks.Write(p)
	case len(p) > w.owed:
		return 0, http.ErrContentLength
	}
	w.owed -= len(p)
	return w.out.Write(p)
}

// finish sends what is left of the answer, and reports whether another may follow.
func (w *Writer) finish() bool {
	w.WriteHeader(http.StatusOK)
	if w.chunks != nil {
		_ = w.chunks.Close() // Flush has the error
		_, _ = w.out.WriteString(lineEnd)
	}
	clear(w.header)
	w.hasBegun, w.chunks = false, nil
	return w.out.Flush() == nil && w.owed == 0 && !w.isLast
}

// appendHeader writes in the order of the names, and lets no value begin a line.
func appendHeader(b []byte, h http.Header) []byte {
	names := make([]string, 0, 16)
	for name := range h {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		for _, value := range h[name] {
			if strings.IndexByte(value, '\r') >= 0 || strings.IndexByte(value, '\n') >= 0 {
				value = strings.NewReplacer("\r", " ", "\n", " ").Replace(value)
			}
			b = appendField(b, name, value)
		}
	}
	return b
}

// date formats each second once.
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
