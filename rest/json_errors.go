package rest

import (
	"errors"

	"github.com/kvnode/kvnode/kv"
)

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
	causeDiskFull      = "disk_full"
	causeMemoryFull    = "memory_full"
	causeIndexBuilding = "index_building"
	causeKeyChanged    = "key_changed"
)

// isChangedAtDevice reports whether a device has refused a write because it shows another value by now.
// That is both a stale context and a conflict.
func isChangedAtDevice(err error) bool {
	return errors.Is(err, kv.ErrStaleContext) && errors.Is(err, kv.ErrConflict)
}

func newErrorJSON(err error) *ErrorJSON {
	j := &ErrorJSON{Code: ProblemOf(err).Code, Message: err.Error(), Refused: NewRefusedJSON(err)}
	if j.Refused == nil && errors.Is(err, kv.ErrDiskFull) {
		j.Cause = causeDiskFull
	}
	if j.Refused == nil && errors.Is(err, kv.ErrMemoryFull) {
		j.Cause = causeMemoryFull
	}
	if errors.Is(err, kv.ErrIndexBuilding) {
		j.Cause = causeIndexBuilding
	}
	if isChangedAtDevice(err) {
		j.Cause = causeKeyChanged
	}
	if failure, ok := errors.AsType[*kv.FunctionError](err); ok {
		j.Reason, j.SHA256 = failure.Reason, failure.SHA256
	}
	return j
}

// RefusedJSON is a kv.RefusedKeysError in JSON: the keys of a batch that were not written, and why.
type RefusedJSON struct {
	Keys    []KeyJSON `json:"keys"`
	Code    string    `json:"code"`
	Message string    `json:"message"`
}

// NewRefusedJSON encodes the kv.RefusedKeysError that err wraps, or returns nil if there is none.
func NewRefusedJSON(err error) *RefusedJSON {
	refused, ok := errors.AsType[*kv.RefusedKeysError](err)
	if !ok {
		return nil
	}
	return &RefusedJSON{Keys: newKeysJSON(refused.Keys), Code: ProblemOf(refused.Err).Code, Message: refused.Err.Error()}
}

// err converts an error response back to an error.
func (j ErrorJSON) err() error {
	out := &remoteError{message: j.Message, err: problemByCode(j.Code).Err}
	switch j.Cause {
	case causeDiskFull:
		out.err = kv.ErrDiskFull
	case causeMemoryFull:
		out.err = kv.ErrMemoryFull
	case causeIndexBuilding:
		out.err = kv.ErrIndexBuilding
	case causeKeyChanged:
		out.err = errors.Join(kv.ErrStaleContext, kv.ErrConflict)
	}
	if trapped := errors.Is(out.err, kv.ErrTrapped); trapped || errors.Is(out.err, kv.ErrRefused) {
		out.err = &kv.FunctionError{Trapped: trapped, Reason: j.Reason, SHA256: j.SHA256}
	}
	if j.Refused == nil {
		return out
	}
	if keys, err := keysOf(j.Refused.Keys); err == nil {
		out.err = &kv.RefusedKeysError{Keys: keys, Err: ErrorJSON{Code: j.Refused.Code, Message: j.Refused.Message}.err()}
	}
	return out
}
