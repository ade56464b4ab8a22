package follower

import "context"

type noForwardingKey struct{}

// WithoutForwarding marks a client's call that the replica has decided to serve itself. If its table
// is replaced just then, the call fails instead of reaching the core with the replica's login.
//
// The flag is in the context because it also applies to reads, which take no options.
func WithoutForwarding(ctx context.Context) context.Context {
	return context.WithValue(ctx, noForwardingKey{}, true)
}

// WithForwarding undoes WithoutForwarding, for the rows that a replica writes at the core as their owner.
func WithForwarding(ctx context.Context) context.Context {
	return context.WithValue(ctx, noForwardingKey{}, nil)
}

// MayForward is false for a context from WithoutForwarding.
func MayForward(ctx context.Context) bool { return ctx.Value(noForwardingKey{}) == nil }
