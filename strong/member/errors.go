package member

import "github.com/kvnode/kvnode/kv"

// ExplainedError is an error of package kv whose usual words would mislead.
type ExplainedError struct {
	Text string
	As   []error
}

// Error implements error.
func (e *ExplainedError) Error() string { return e.Text }

// Unwrap returns what it counts as.
func (e *ExplainedError) Unwrap() []error { return e.As }

func errNoCopies(cause error) error {
	return &ExplainedError{
		Text: "no node that answers has a copy of the consistent tables: start those that have; if all copies are gone, 'kvnode cluster forget' the members that are away",
		As:   []error{kv.ErrNotReady, cause},
	}
}
