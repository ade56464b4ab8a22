package access

import (
	"errors"

	"github.com/kvnode/kvnode/internal/base/caller"
)

// Errors that refuse a client. None of them includes a password or a token.
var (
	// ErrUnauthenticated means that credentials are missing, wrong or revoked.
	ErrUnauthenticated = errors.New("not logged in")
	// ErrForbidden means that the user is authenticated but lacks the right.
	ErrForbidden = caller.ErrForbidden
	// ErrTooManyRequests means that the client exceeded a rate limit. The request was not carried
	// out.
	ErrTooManyRequests = errors.New("too many requests")
	// ErrQuotaExceeded means that an end user's write would take a key prefix beyond Limits.StoredBytes, or
	// beyond what a node that is short of space allows.
	ErrQuotaExceeded = caller.ErrQuotaExceeded
)
