// Package reword gives an error a text of its own. Use it where callers must be able to match a
// well-known error, but that error's text would mislead the reader.
package reword

// Error has its own text, and matches the errors in its field As.
type Error struct {
	Text string
	As   []error
}

// As returns an error with the given text that errors.Is matches with each of errs.
func As(text string, errs ...error) error { return &Error{Text: text, As: errs} }

// Error implements error.
func (e *Error) Error() string { return e.Text }

// Unwrap returns As.
func (e *Error) Unwrap() []error { return e.As }
