package rest

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Errors for requests that are refused before they reach the store.
var (
	ErrBadRequest      = httpwire.ErrBadRequest
	ErrBadPatch        = errors.New("bad patch: this node does not have the value that it changes, and nothing was written: send the whole value")
	ErrBadMediaType    = errors.New("bad media type: send JSON with 'Content-Type: application/json'")
	ErrBadMethod       = errors.New("method not allowed here: see /v1/openapi.yaml")
	ErrNoResource      = errors.New("no such resource: see /v1/openapi.yaml")
	ErrRequestTooLarge = errors.New("request too large: send the entries in several batches")
	ErrCrossOrigin     = errors.New("refused: the request comes from a web page of another origin")
)

// Errors for requests that are refused because of who sends them.
var (
	// ErrUnauthenticated means that the credentials are missing, wrong or revoked.
	ErrUnauthenticated = access.ErrUnauthenticated
	// ErrForbidden means that the user is logged in, but lacks the right.
	ErrForbidden = access.ErrForbidden
	// ErrTooManyRequests means that the client has exceeded a rate limit. The request was not carried out.
	ErrTooManyRequests = access.ErrTooManyRequests
	// ErrQuotaExceeded means that an end user's write would store more than the node allows.
	ErrQuotaExceeded = access.ErrQuotaExceeded
)

// Errors on the path between a client and the node that serves it.
var (
	// ErrPeerFailed means that the node is not ready, and the ready peer to which it forwarded the
	// request did not respond. If the request was a write, it may have been applied.
	ErrPeerFailed = httpwire.NewLostAnswerError("this node is not ready, and the node to which it forwarded the request did not answer")
	// ErrUnreachable is returned by the client when no node responds. A write whose response was
	// lost may have been applied.
	ErrUnreachable = httpwire.NewLostAnswerError("no node answers")
	// ErrBadAnswer is returned by the client when the response does not come from a node, or from
	// an incompatible one.
	ErrBadAnswer = httpwire.ErrBadAnswer
	// ErrOlderNode is returned by the client when the node's release does not support the request.
	ErrOlderNode = errors.New("the node runs an older version: upgrade it, or ask another one")
	// ErrInternal indicates a bug in the node. Its log has the details.
	ErrInternal = httpwire.NewLostAnswerError("internal error: the node's log says more")
)

// Exit codes of the command line.
const (
	// ExitDone means success.
	ExitDone = 0
	// ExitError means that the command ran and failed: a file is unreadable or invalid, a test
	// failed, a guarantee was violated, or a node has a bug.
	ExitError = 1
	// ExitUsage means that the command line is wrong, or a name, key, pattern or number on it.
	ExitUsage = 2
	// ExitNotFound means that a table, key, plugin, handler, conflict or member does not exist.
	ExitNotFound = 3
	// ExitConflict means that the request conflicts with the current state.
	ExitConflict = 4
	// ExitUnavailable means that no node responds or can serve the request now. A retry may
	// succeed.
	ExitUnavailable = 5
	// ExitDenied means that the credentials are missing or wrong, or that the user lacks the right.
	ExitDenied = 6
)

// Problem is one row of the error table; see [Problems].
type Problem struct {
	Err error
	// Code is the name of the error in snake case, without "Err".
	Code string
	// Status is the HTTP status.
	Status int
	// Exit is the exit code of the command line.
	Exit int
}

// Problems returns the error table. If an error matches several rows, the first applies. The rows
// are ordered so that the fact that a write was applied takes precedence over the reason why it was
// not acknowledged.
func Problems() []Problem {
	return slices.Concat(strongProblems(), indexProblems(), contentProblems(), functionProblems(), storeProblems(), spaceProblems(), httpProblems())
}

// spaceProblems returns the rows for the errors of spaces.
func spaceProblems() []Problem {
	return []Problem{
		{ErrNoSpace, "no_space", http.StatusNotFound, ExitNotFound},
		{ErrNoSpaceMember, "no_space_member", http.StatusNotFound, ExitNotFound},
		{ErrNoInvitation, "no_invitation", http.StatusNotFound, ExitNotFound},
		{ErrLastOwner, "last_owner", http.StatusConflict, ExitConflict},
		{ErrSpaceLimit, "space_limit", http.StatusConflict, ExitConflict},
	}
}

// strongProblems returns the rows for the errors of strong tables.
func strongProblems() []Problem {
	return []Problem{
		{kv.ErrOutcomeUnknown, "outcome_unknown", http.StatusGatewayTimeout, ExitUnavailable},
		{kv.ErrLocked, "locked", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrTwoGroups, "two_groups", http.StatusConflict, ExitUnavailable},
		{kv.ErrTxnTooLarge, "txn_too_large", http.StatusRequestEntityTooLarge, ExitUsage},
		{kv.ErrBadTxn, "bad_txn", http.StatusBadRequest, ExitUsage},
		{kv.ErrCompacted, "compacted", http.StatusGone, ExitConflict},
		{kv.ErrUnsupported, "unsupported", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadLock, "bad_lock", http.StatusBadRequest, ExitUsage},
		{kv.ErrLockHeld, "lock_held", http.StatusConflict, ExitConflict},
		{kv.ErrLockLost, "lock_lost", http.StatusConflict, ExitConflict},
	}
}

// indexProblems returns the rows for the errors of indexes and transforms.
func indexProblems() []Problem {
	return []Problem{
		{kv.ErrBadIndex, "bad_index", http.StatusBadRequest, ExitUsage},
		{kv.ErrNoIndex, "no_index", http.StatusNotFound, ExitNotFound},
		{kv.ErrIndexExists, "index_exists", http.StatusConflict, ExitConflict},
		{kv.ErrDuplicate, "duplicate", http.StatusConflict, ExitConflict},
		{kv.ErrNoTransform, "no_transform", http.StatusNotFound, ExitNotFound},
		{kv.ErrCancelled, "cancelled", http.StatusConflict, ExitConflict},
	}
}

// contentProblems returns the rows for the errors of content tables.
func contentProblems() []Problem {
	return []Problem{
		{kv.ErrContentUnavailable, "content_unavailable", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrContentLost, "content_lost", http.StatusInternalServerError, ExitError},
	}
}

// functionProblems returns the rows for the errors of function calls.
func functionProblems() []Problem {
	return []Problem{
		{kv.ErrBadCall, "bad_call", http.StatusBadRequest, ExitUsage},
		{kv.ErrRefused, "refused", http.StatusUnprocessableEntity, ExitConflict},
		{kv.ErrTrapped, "trapped", http.StatusUnprocessableEntity, ExitError},
	}
}

// storeProblems returns the rows for the other errors of a store.
func storeProblems() []Problem {
	return []Problem{
		{kv.ErrBadTableName, "bad_table_name", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadOption, "bad_option", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadKey, "bad_key", http.StatusBadRequest, ExitUsage},
		{kv.ErrValueTooLarge, "value_too_large", http.StatusRequestEntityTooLarge, ExitUsage},
		{kv.ErrInvalidValue, "invalid_value", http.StatusUnprocessableEntity, ExitUsage},
		{kv.ErrBadPattern, "bad_pattern", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadContext, "bad_context", http.StatusBadRequest, ExitUsage},
		{kv.ErrModuleTooLarge, "module_too_large", http.StatusRequestEntityTooLarge, ExitError},
		{kv.ErrBadModule, "bad_module", http.StatusUnprocessableEntity, ExitError},
		{kv.ErrBadLimits, "bad_limits", http.StatusBadRequest, ExitUsage},
		{kv.ErrBuiltinName, "builtin_name", http.StatusConflict, ExitUsage},
		{kv.ErrBadPluginName, "bad_plugin_name", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadResolution, "bad_resolution", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadSiblings, "bad_siblings", http.StatusBadRequest, ExitError},
		{kv.ErrBadCheck, "bad_check", http.StatusUnprocessableEntity, ExitError},
		{kv.ErrBadTTL, "bad_ttl", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadToken, "bad_token", http.StatusBadRequest, ExitUsage},
		{kv.ErrBadBackup, "bad_backup", http.StatusUnprocessableEntity, ExitError},

		{kv.ErrNotFound, "not_found", http.StatusNotFound, ExitNotFound},
		{kv.ErrNoTable, "no_table", http.StatusNotFound, ExitNotFound},
		{kv.ErrTableExists, "table_exists", http.StatusConflict, ExitConflict},
		{kv.ErrNoPlugin, "no_plugin", http.StatusNotFound, ExitNotFound},
		{kv.ErrAmbiguous, "ambiguous", http.StatusConflict, ExitUsage},
		{kv.ErrNoHandler, "no_handler", http.StatusConflict, ExitNotFound},
		{kv.ErrPluginInUse, "plugin_in_use", http.StatusConflict, ExitConflict},
		{kv.ErrNoShadow, "no_shadow", http.StatusNotFound, ExitNotFound},
		{kv.ErrNoEarlier, "no_earlier", http.StatusConflict, ExitNotFound},
		{kv.ErrNoConflict, "no_conflict", http.StatusNotFound, ExitNotFound},
		{kv.ErrNoMember, "no_member", http.StatusNotFound, ExitNotFound},
		{kv.ErrMemberConnected, "member_connected", http.StatusConflict, ExitConflict},
		{kv.ErrNotEmpty, "not_empty", http.StatusConflict, ExitConflict},
		{kv.ErrNotNumber, "not_number", http.StatusConflict, ExitConflict},
		{kv.ErrNotOwner, "not_owner", http.StatusConflict, ExitConflict},
		{kv.ErrOldMembers, "old_members", http.StatusConflict, ExitConflict},

		{kv.ErrConflict, "conflict", http.StatusPreconditionFailed, ExitConflict},
		{kv.ErrStaleContext, "stale_context", http.StatusConflict, ExitConflict},
		{kv.ErrErased, "erased", http.StatusConflict, ExitConflict},
		{kv.ErrNotOpen, "not_open", http.StatusConflict, ExitConflict},
		{kv.ErrTooManySiblings, "too_many_siblings", http.StatusConflict, ExitConflict},

		{kv.ErrNotAcknowledged, "not_acknowledged", http.StatusGatewayTimeout, ExitUnavailable},
		{kv.ErrStale, "stale", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrNotReady, "not_ready", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrClosed, "closed", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrNoQuorum, "no_quorum", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrOverloaded, "overloaded", http.StatusServiceUnavailable, ExitUnavailable},
		{kv.ErrNameTaken, "name_taken", http.StatusConflict, ExitConflict},
		{kv.ErrOldRelease, "old_release", http.StatusConflict, ExitConflict},
	}
}

// httpProblems returns the rows for the errors of this package and of contexts.
func httpProblems() []Problem {
	return []Problem{
		{ErrBadRequest, "bad_request", http.StatusBadRequest, ExitUsage},
		{ErrBadPatch, "bad_patch", http.StatusConflict, ExitConflict},
		{ErrBadMediaType, "bad_media_type", http.StatusUnsupportedMediaType, ExitUsage},
		{ErrBadMethod, "bad_method", http.StatusMethodNotAllowed, ExitError},
		{ErrNoResource, "no_resource", http.StatusNotFound, ExitError},
		{ErrRequestTooLarge, "request_too_large", http.StatusRequestEntityTooLarge, ExitUsage},
		{ErrCrossOrigin, "cross_origin", http.StatusForbidden, ExitError},
		{ErrUnauthenticated, "unauthenticated", http.StatusUnauthorized, ExitDenied},
		{ErrForbidden, "forbidden", http.StatusForbidden, ExitDenied},
		{ErrTooManyRequests, "too_many_requests", http.StatusTooManyRequests, ExitUnavailable},
		{ErrQuotaExceeded, "quota_exceeded", http.StatusRequestEntityTooLarge, ExitConflict},

		{ErrPeerFailed, "peer_failed", http.StatusBadGateway, ExitUnavailable},
		{ErrUnreachable, "unreachable", http.StatusBadGateway, ExitUnavailable},
		{ErrBadAnswer, "bad_answer", http.StatusBadGateway, ExitError},
		{ErrOlderNode, "older_node", http.StatusBadGateway, ExitError},
		{context.DeadlineExceeded, "deadline_exceeded", http.StatusGatewayTimeout, ExitUnavailable},
		{context.Canceled, "canceled", http.StatusServiceUnavailable, ExitError},
		{ErrInternal, "internal", http.StatusInternalServerError, ExitError},
	}
}

// ProblemOf returns the row for an error, or that of ErrInternal if none matches.
func ProblemOf(err error) Problem {
	if _, ok := errors.AsType[*kv.RefusedKeysError](err); ok {
		err = kv.ErrNotAcknowledged // the row of its cause would claim that nothing was written
	}
	if _, ok := errors.AsType[*backend.BatchTooLargeError](err); ok {
		err = ErrRequestTooLarge // the row of kv.ErrOverloaded would invite a retry
	}
	if httpwire.IsChangedAtDevice(err) {
		err = kv.ErrStaleContext // its other row is for conditions
	}
	problems := Problems()
	for _, p := range problems {
		if errors.Is(err, p.Err) {
			return p
		}
	}
	return problems[len(problems)-1]
}

// problemByCode returns the row for a code that a node has sent, or that of ErrInternal if this
// release does not know it.
func problemByCode(code string) Problem {
	problems := Problems()
	for _, p := range problems {
		if p.Code == code {
			return p
		}
	}
	return problems[len(problems)-1]
}

// decodeError converts an error response back to an error.
func decodeError(j httpwire.ErrorJSON) error {
	out := &remoteError{message: j.Message, err: problemByCode(j.Code).Err}
	switch j.Cause {
	case httpwire.CauseDiskFull:
		out.err = kv.ErrDiskFull
	case httpwire.CauseMemoryFull:
		out.err = kv.ErrMemoryFull
	case httpwire.CauseIndexBuilding:
		out.err = kv.ErrIndexBuilding
	case httpwire.CauseKeyChanged:
		out.err = errors.Join(kv.ErrStaleContext, kv.ErrConflict)
	}
	if trapped := errors.Is(out.err, kv.ErrTrapped); trapped || errors.Is(out.err, kv.ErrRefused) {
		out.err = &kv.FunctionError{Trapped: trapped, Reason: j.Reason, SHA256: j.SHA256}
	}
	if j.Refused == nil {
		return out
	}
	if keys, err := httpwire.KeysOf(j.Refused.Keys); err == nil {
		out.err = &kv.RefusedKeysError{Keys: keys, Err: decodeError(httpwire.ErrorJSON{Code: j.Refused.Code, Message: j.Refused.Message})}
	}
	return out
}
