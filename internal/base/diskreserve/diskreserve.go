// Package diskreserve lets a transaction on strong tables use the disk space that is reserved for deletes, although it
// stores values. Removing a member of a space, for example, also updates two counters. Clients cannot ask for this.
package diskreserve

import (
	"context"
	"sync/atomic"
)

type contextKey struct{}

// With returns a context whose transaction may use the reserve if isAllowed is set when it commits.
func With(ctx context.Context, isAllowed *atomic.Bool) context.Context {
	return context.WithValue(ctx, contextKey{}, isAllowed)
}

// IsAllowed reports whether the context's transaction may use the reserve.
func IsAllowed(ctx context.Context) bool {
	isAllowed, ok := ctx.Value(contextKey{}).(*atomic.Bool)
	return ok && isAllowed.Load()
}
