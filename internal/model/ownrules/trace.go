package ownrules

import (
	"context"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// The bounds of Decisions.
const (
	maxDecisions    = 64
	maxExcerptBytes = 4 << 10
)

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

// IsTraced reports whether a context is from Trace. Its merges must not come from a cache.
func IsTraced(ctx context.Context) bool { return ctx.Value(tracerKey{}) != nil }

// Decisions describes the rules' answers for people.
type Decisions struct{ List []kv.Decision }

// IsFull reports whether further answers would be left out.
func (d *Decisions) IsFull() bool { return len(d.List) == maxDecisions }

// Of returns the context for the call of a handler that has this number.
func (d *Decisions) Of(ctx context.Context, call int) context.Context {
	return Trace(ctx, func(p Place, answer Result) {
		if answer.Value == nil || d.IsFull() {
			return
		}
		d.List = append(d.List, kv.Decision{
			Call: call, Rule: excerpt(p.Rule), Place: excerpt(p.Pointer),
			Base: excerpt(p.Base), Older: excerpt(p.Older), Newer: excerpt(p.Newer), Merged: excerpt(p.Merged), Result: excerpt(answer.Value),
		})
	})
}

func excerpt(text []byte) string {
	if len(text) > maxExcerptBytes {
		return strings.ToValidUTF8(string(text[:maxExcerptBytes]), "") + "…"
	}
	return strings.ToValidUTF8(string(text), "?")
}
