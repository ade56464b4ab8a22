package httpwire

import (
	"errors"

	"github.com/kvnode/kvnode/kv"
)

// The errors of decoding. Package rest has them under the same names, with the protocol's other errors.
var (
	ErrBadRequest = errors.New("bad request")
	ErrBadAnswer  = NewLostAnswerError("the answer does not come from a node")
)

// NewLostAnswerError returns an error after which a write may have been applied.
func NewLostAnswerError(text string) error { return &lostAnswerError{text} }

// lostAnswerError is recognized by its method in kv.Modify, which cannot name the errors of the protocol.
type lostAnswerError struct{ text string }

func (e *lostAnswerError) Error() string { return e.text }

// LostAnswer marks the error.
func (*lostAnswerError) LostAnswer() {}

// ErrorJSON is the body of every error response.
type ErrorJSON struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Cause is "disk_full" or "memory_full" for a no_quorum that is a kv.ErrDiskFull or a
	// kv.ErrMemoryFull, and "index_building" for a not_ready that concerns an index and not the node.
	// It is "key_changed" for the stale_context of a device. Otherwise it is empty.
	Cause string `json:"cause,omitempty"`
	// Refused is present if only part of a batch was written.
	Refused *RefusedJSON `json:"refused,omitempty"`
	// Reason and SHA256 are the fields of a kv.FunctionError. Reason is text: bytes that are not
	// valid UTF-8 are replaced.
	Reason string `json:"reason,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// The values of ErrorJSON.Cause.
const (
	CauseDiskFull      = "disk_full"
	CauseMemoryFull    = "memory_full"
	CauseIndexBuilding = "index_building"
	CauseKeyChanged    = "key_changed"
)

// IsChangedAtDevice reports whether a device has refused a write because it shows another value by now.
// That is both a stale context and a conflict.
func IsChangedAtDevice(err error) bool {
	return errors.Is(err, kv.ErrStaleContext) && errors.Is(err, kv.ErrConflict)
}

// RefusedJSON is a kv.RefusedKeysError in JSON: the keys of a batch that were not written, and why.
type RefusedJSON struct {
	Keys    []KeyJSON `json:"keys"`
	Code    string    `json:"code"`
	Message string    `json:"message"`
}

// NewRefusedJSON encodes the kv.RefusedKeysError that err wraps, or returns nil if there is none.
func NewRefusedJSON(err error, codeOf func(error) string) *RefusedJSON {
	refused, ok := errors.AsType[*kv.RefusedKeysError](err)
	if !ok {
		return nil
	}
	return &RefusedJSON{Keys: NewKeysJSON(refused.Keys), Code: codeOf(refused.Err), Message: refused.Err.Error()}
}

// LacksChunk reports whether a value of a content table could not be read for want of a chunk.
func LacksChunk(err error) bool {
	return errors.Is(err, kv.ErrContentLost) || errors.Is(err, kv.ErrContentUnavailable)
}
