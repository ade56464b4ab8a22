package member

import "github.com/kvnode/kvnode/kv"

// Explained is an error of package kv whose usual words would mislead.
type Explained struct {
	Text string
	As   []error
}

// Error implements error.
func (e *Explained) Error() string { return e.Text }

// Unwrap returns what it counts as.
func (e *Explained) Unwrap() []error { return e.As }

func errNoCopies(cause error) error {
	return &Explained{
		Text: "no node that answers has a copy of the consistent tables: start those that have; if all copies are gone, 'kvnode cluster forget' the members that are away",
		As:   []error{kv.ErrNotReady, cause},
	}
}
