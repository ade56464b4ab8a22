package kv

import (
	"context"
	"fmt"
)

// The limits of a function call.
const (
	// MaxCallKeys is the most keys that one call may name.
	MaxCallKeys = 64
	// MaxCallBytes is the largest argument, and the largest reply.
	MaxCallBytes = 1 << 20
)

// FunctionCaller is a Store that runs the functions of plugins next to the data.
//
// A strong table accepts up to [MaxCallKeys] keys in a call, and honors [CallOptions]. An eventual
// table accepts one key, and a command on it has the guarantees of [Updater].
//
// If the function refuses or traps, the error is a [*FunctionError] and nothing is written. Other
// errors: ErrBadCall, ErrNoPlugin, ErrUnsupported if the plugin lacks the function, ErrConflict if
// the key has unresolved siblings, ErrOverloaded, and those of Get and Put.
type FunctionCaller interface {
	// CallCommand runs a plugin's function "command", which may change the keys atomically. The
	// function may run more than once, but only the run whose reply is returned has any effect. Of
	// the write options, only WithAck applies.
	CallCommand(ctx context.Context, table string, c FunctionCall, opts ...WriteOption) (FunctionResult, error)
	// CallQuery runs a plugin's function "query", which only reads. It returns ErrNotFound if all
	// keys are absent.
	CallQuery(ctx context.Context, table string, c FunctionCall) (FunctionResult, error)
}

// FunctionCall describes one call of a function.
type FunctionCall struct {
	// Plugin is a name, which means the newest module of that name at the receiving node, or
	// NAME@NUMBER or a SHA-256, which pin one module.
	Plugin string
	// Keys are the only keys that the function sees, in this order. They must be distinct.
	Keys []string
	// Arg is passed to the function unchanged.
	Arg []byte
	// IfExists makes a command fail with ErrNotFound, without running, if any key is absent.
	IfExists bool
}

// FunctionResult is the answer to a call.
type FunctionResult struct {
	Reply []byte
	// SHA256 identifies the module that ran, in hex.
	SHA256 string
}

// FunctionError reports that a function refused a call or trapped. It wraps ErrRefused or
// ErrTrapped. Either way this call has written nothing. On a strong table, neither has any earlier
// attempt with the same idempotency key.
type FunctionError struct {
	// Trapped is false for a refusal.
	Trapped bool
	// Reason is the function's own text for a refusal, cut to 4 KiB, or the cause of a trap.
	Reason string
	// SHA256 identifies the module that ran, in hex.
	SHA256 string
}

// Error implements error.
func (e *FunctionError) Error() string {
	if e.Reason == "" {
		return e.Unwrap().Error()
	}
	return fmt.Sprintf("%v: %s", e.Unwrap(), e.Reason)
}

// Unwrap returns ErrRefused or ErrTrapped.
func (e *FunctionError) Unwrap() error {
	if e.Trapped {
		return ErrTrapped
	}
	return ErrRefused
}
