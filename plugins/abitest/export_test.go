package abitest

import (
	"context"

	"github.com/kvnode/kvnode/plugins"
)

type (
	// Resolver exposes resolver.
	Resolver = resolver
	// Caller exposes caller.
	Caller = caller
)

// RunThrough makes the checks of the handler through a wrapper around the probe, with which tests
// corrupt its input or output.
func RunThrough(ctx context.Context, module []byte, between func(Resolver) Resolver) (Report, error) {
	return run(ctx, module, func(probe, seeds *plugins.Module, log *logLines) ([]Check, error) {
		return (&suite{probe: between(probe), seeds: seeds, log: log}).run(ctx, cases())
	})
}

// RunFunctionsThrough does the same for the checks of the functions.
func RunFunctionsThrough(ctx context.Context, module []byte, between func(Caller) Caller) (Report, error) {
	return run(ctx, module, func(probe, _ *plugins.Module, log *logLines) ([]Check, error) {
		return checkFunctions(ctx, between(probe), log)
	})
}
