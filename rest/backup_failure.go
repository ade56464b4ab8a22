package rest

// A backup can fail after its status has been sent, for example at a lost chunk. The server must
// then abort the connection, or a client such as curl would report success. That rules out an HTTP
// trailer, so the reason is sent as the last bytes of the body: failurePrefix and an ErrorJSON.

import (
	"bytes"
	"encoding/json"
	"io"
)

const (
	failurePrefix = "\nkvnode backup failed: "
	// maxFailureBytes is how far from the end of the body a client looks for the prefix.
	maxFailureBytes = 4 << 10
)

// writeFailure ignores errors, since the connection is about to be aborted.
func writeFailure(w *responseWriter, cause error) {
	body, _ := encodeJSON(newErrorJSON(cause))
	_, _ = w.Write(append([]byte(failurePrefix), body...))
	_ = w.controller.Flush()
}

// tailHolder passes on all but the last maxFailureBytes, so that a reader of the backup does not
// take the reason of a failure for a damaged record.
type tailHolder struct {
	to   io.Writer
	tail []byte
}

func (h *tailHolder) Write(p []byte) (int, error) {
	h.tail = append(h.tail, p...)
	if n := len(h.tail) - maxFailureBytes; n > 0 {
		if _, err := h.to.Write(h.tail[:n]); err != nil {
			return 0, err
		}
		h.tail = append(h.tail[:0], h.tail[n:]...)
	}
	return len(p), nil
}

// failure returns the reason at the end of an aborted body, or nil if there is none.
func (h *tailHolder) failure() error {
	var j ErrorJSON
	if i := bytes.LastIndex(h.tail, []byte(failurePrefix)); i >= 0 && json.Unmarshal(h.tail[i+len(failurePrefix):], &j) == nil {
		return j.err()
	}
	return nil
}
