package router

import (
	"context"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// CallCommand checks a call and runs it on the kind of table that owns the name; see
// [kv.FunctionCaller].
func (r *Router) CallCommand(ctx context.Context, source functions.Source, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	if err := functions.CheckCommand(c, o); err != nil {
		return kv.FunctionResult{}, err
	}
	b, err := BackendFor[ValueBackend](ctx, r, table, kinds.Functions)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	return b.CallCommand(ctx, source, table, c, o)
}

// CallQuery is CallCommand for a query.
func (r *Router) CallQuery(ctx context.Context, source functions.Source, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	if err := functions.CheckQuery(c); err != nil {
		return kv.FunctionResult{}, err
	}
	b, err := BackendFor[ValueBackend](ctx, r, table, kinds.Functions)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	return b.CallQuery(ctx, source, table, c)
}

// Transform checks a transform and starts it; see [kv.Transformer].
func (r *Router) Transform(ctx context.Context, source functions.Source, table string, t kv.Transform) (kv.Job, error) {
	if err := functions.CheckTransform(t); err != nil {
		return kv.Job{}, err
	}
	b, err := BackendFor[StrongBackend](ctx, r, table, kinds.Transform)
	if err != nil {
		return kv.Job{}, err
	}
	return b.Transform(ctx, source, table, t)
}
