package abitest

import "context"

// Resolver exposes resolver.
type Resolver = resolver

// RunThrough is Run with a wrapper around the probe, with which tests corrupt its input or output.
func RunThrough(ctx context.Context, module []byte, between func(Resolver) Resolver) (Report, error) {
	return run(ctx, module, between)
}
