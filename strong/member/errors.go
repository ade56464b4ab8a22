package member

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// ErrNoVoters is returned by operations that need a group, before one has been bootstrapped.
var ErrNoVoters = fmt.Errorf("%w: nobody votes before the first 'kvnode table create --consistency strong'", kv.ErrUnsupported)

// ExplainedError matches the errors in As, but replaces their text, which would be misleading.
type ExplainedError struct {
	Text string
	As   []error
}

// Error implements error.
func (e *ExplainedError) Error() string { return e.Text }

// Unwrap returns As.
func (e *ExplainedError) Unwrap() []error { return e.As }

func errNoCopies(cause error) error {
	return &ExplainedError{
		Text: "no node that answers has a copy of the consistent tables: start those that have; if all copies are gone, 'kvnode cluster forget' the members that are away",
		As:   []error{kv.ErrNotReady, cause},
	}
}
