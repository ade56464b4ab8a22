package access

import "errors"

// Errors with which a client is refused. None of them repeats a password or a token.
var (
	// ErrUnauthenticated means that credentials are missing, wrong, or not valid any more.
	ErrUnauthenticated = errors.New("not logged in")
	// ErrForbidden means that the user is known, and lacks the right.
	ErrForbidden = errors.New("not allowed")
	// ErrTooManyRequests means that the client asks too often. Nothing was done.
	ErrTooManyRequests = errors.New("too many requests")
)
