package kv

import (
	"context"
	"time"
)

// Consistency is the kind of a table.
type Consistency string

// The kinds of table.
const (
	// Eventual tables are always writable. TableInfo leaves it out.
	Eventual Consistency = "eventual"
	// Strong tables are consistent: a majority agrees on each write, and they have transactions.
	Strong Consistency = "strong"
)

// CallOptions say how a consistent table is asked.
type CallOptions struct {
	// Local lets a read take the asked node's copy as it is, also without a majority.
	Local bool
	// AtLeast lets a read wait until the copy has this version.
	AtLeast uint64
	// IdempotencyKey names one write. For an hour the same write with the same key is not applied
	// again, at any node, and gets the first answer. Tables that are always writable ignore it.
	IdempotencyKey string
	// OmitPrevious says that nobody looks at Written.Previous, so that a put need not read its key, nor an idempotency key keep that value.
	OmitPrevious bool
	// Report, unless it is nil, is told what an answer rests on, in the caller's goroutine.
	Report func(VersionInfo)
}

// VersionInfo is the state of all consistent tables that was read, or that a write has made.
type VersionInfo struct {
	Version uint64
	// Staleness is how long ago the copy of a local read was last known to be up to date. It is
	// Forever if it has reached no leader since its node started.
	Staleness time.Duration
}

type callOptionsKey struct{}

// WithCallOptions returns a context whose calls have these terms.
func WithCallOptions(ctx context.Context, t CallOptions) context.Context {
	return context.WithValue(ctx, callOptionsKey{}, t)
}

// CallOptionsOf returns what WithCallOptions has put into a context, or the zero Terms.
func CallOptionsOf(ctx context.Context) CallOptions {
	t, _ := ctx.Value(callOptionsKey{}).(CallOptions)
	return t
}

// StrongTableReporter is a Store that heeds Terms.
type StrongTableReporter interface {
	// HasConsistentTables is false while no answer would be reported, so that callers can save the effort. It never waits.
	HasConsistentTables() bool
}
