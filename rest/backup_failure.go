package rest

import (
	"bytes"
	"encoding/json"
	"io"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// maxFailureBytes is how far from the end of the body a client looks for the reason of a failure.
const maxFailureBytes = 4 << 10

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
	var j httpwire.ErrorJSON
	if i := bytes.LastIndex(h.tail, []byte(httpwire.FailurePrefix)); i >= 0 && json.Unmarshal(h.tail[i+len(httpwire.FailurePrefix):], &j) == nil {
		return decodeError(j)
	}
	return nil
}
