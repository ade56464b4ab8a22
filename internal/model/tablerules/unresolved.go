package tablerules

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// JSONMergeHandler names the built-in handler for JSON documents. Its tables refuse to update an
// unresolved key, in either merge mode.
const JSONMergeHandler = "json-merge"

// IsUnresolved reports whether the entry's value is only the newest of several siblings, so that a
// write computed from it would discard the others.
func IsUnresolved(e kv.Entry) bool {
	return len(e.Siblings) > 1 && e.State != kv.Single && e.State != kv.Resolved
}

// RefuseUnresolved returns the kv.ErrConflict with which a read-modify-write refuses an unresolved
// key.
func RefuseUnresolved(e kv.Entry) error {
	cause := string(e.State)
	if e.Reason != "" {
		cause += fmt.Sprintf(": %.200q", e.Reason)
	}
	return reword.As(fmt.Sprintf("conflict: key %.64q has %d versions that its handler has not resolved (%s), so nothing was written: %s",
		e.Key, len(e.Siblings), cause, reword.AdviceForUnresolved(string(e.State), e.Conflict)), kv.ErrConflict)
}
