package ownrules

import "context"

type tracerKey struct{}

// Trace returns a context whose merges tell tracer of each rule's answer.
func Trace(ctx context.Context, tracer func(Place, Result)) context.Context {
	return context.WithValue(ctx, tracerKey{}, tracer)
}

// Record passes an answer to the tracer of a context from Trace, and otherwise does nothing.
func Record(ctx context.Context, p Place, answer Result) {
	if tracer, ok := ctx.Value(tracerKey{}).(func(Place, Result)); ok {
		tracer(p, answer)
	}
}
