package httpserver

import (
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

// resetTimeout is how long the reset of a stream may wait for the client to read.
const resetTimeout = 5 * time.Second

// streamWriter gives the deadlines of an HTTP/2 stream the meaning that they have on a connection, on which
// responseWriter relies. Those of net/http differ in three ways:
//
//   - A write deadline resets the stream even if nothing is being written. That would end an idle watch, and any
//     request that outlasts the timeout before it responds.
//   - A write stays blocked until the reset has been sent, which is never if the client has stopped reading.
//   - Setting one after the handler has returned panics. The loss of a right may do that.
type streamWriter struct {
	http.ResponseWriter

	controller *http.ResponseController
	socket     net.Conn // nil if the connection is another server's

	mu       sync.Mutex // guards the fields below
	deadline time.Time
	// timer runs while a write with a deadline is in progress.
	timer                       *time.Timer
	isWriting, isReset, isEnded bool
	hasReadDeadline             bool
}

func newStreamWriter(w http.ResponseWriter, socket net.Conn) *streamWriter {
	return &streamWriter{ResponseWriter: w, controller: http.NewResponseController(w), socket: socket}
}

// Write implements io.Writer.
func (w *streamWriter) Write(p []byte) (int, error) {
	w.setWriting(true)
	defer w.setWriting(false)
	return w.ResponseWriter.Write(p)
}

// WriteHeader implements http.ResponseWriter. It writes at once only for an informational status.
func (w *streamWriter) WriteHeader(status int) {
	if status < http.StatusOK {
		w.setWriting(true)
		defer w.setWriting(false)
	}
	w.ResponseWriter.WriteHeader(status)
}

// FlushError serves http.ResponseController.
func (w *streamWriter) FlushError() error {
	w.setWriting(true)
	defer w.setWriting(false)
	return w.controller.Flush()
}

// SetReadDeadline serves http.ResponseController. It is safe for concurrent use.
func (w *streamWriter) SetReadDeadline(deadline time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isEnded {
		return os.ErrClosed
	}
	w.hasReadDeadline = !deadline.IsZero()
	return w.controller.SetReadDeadline(deadline)
}

// SetWriteDeadline serves http.ResponseController. It is safe for concurrent use.
func (w *streamWriter) SetWriteDeadline(deadline time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = deadline
	w.scheduleLocked()
	return nil
}

// end must be called before the handler returns.
func (w *streamWriter) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isEnded = true
	if w.hasReadDeadline {
		// If the client had reset the stream before the deadline was set, its timer would keep the unread body.
		_ = w.controller.SetReadDeadline(time.Time{})
	}
}

func (w *streamWriter) setWriting(isWriting bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isWriting = isWriting
	w.scheduleLocked()
}

func (w *streamWriter) scheduleLocked() {
	isLimited := w.isWriting && !w.deadline.IsZero()
	switch {
	case w.isReset: // the timer is that of the reset
	case isLimited && w.timer == nil:
		w.timer = time.AfterFunc(time.Until(w.deadline), w.interrupt)
	case isLimited:
		w.timer.Reset(time.Until(w.deadline))
	case w.timer != nil:
		w.timer.Stop()
	}
}

// interrupt resets the stream if a write is overdue, and closes the connection if that has not ended the write.
func (w *streamWriter) interrupt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.isWriting:
	case w.isReset && w.socket != nil:
		_ = w.socket.Close()
	case !w.isReset && !time.Now().Before(w.deadline):
		w.isReset = true
		_ = w.controller.SetWriteDeadline(time.Now().Add(-time.Second))
		w.timer.Reset(resetTimeout)
	}
}
