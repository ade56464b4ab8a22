package rest

import (
	"context"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.ScanCaller = (*Client)(nil)

// CallCommand runs a plugin's command; see [kv.FunctionCaller]. Unlike the client's other writes it
// takes the options of package kv, so that the same code works with an embedded node.
//
// A command that may have arrived is never sent again. After kv.ErrNotAcknowledged,
// kv.ErrOutcomeUnknown, ErrPeerFailed, ErrUnreachable or the end of ctx it may have been applied.
// On a strong table, repeat it with the same idempotency key: a result or a *kv.FunctionError is
// then the outcome of all attempts.
func (c *Client) CallCommand(ctx context.Context, table string, call kv.FunctionCall, opts ...kv.WriteOption) (kv.FunctionResult, error) {
	o := kv.GatherOptions(opts...)
	if err := functions.CheckCommand(call, o); err != nil {
		return kv.FunctionResult{}, err
	}
	r := request{method: http.MethodPost, path: tablePath(table, httpwire.CommandPath)}
	if o.Ack != "" {
		r.query = url.Values{"ack": {string(o.Ack)}}
	}
	return c.callFunction(ctx, r, call)
}

// CallQuery runs a plugin's query; see [kv.FunctionCaller].
func (c *Client) CallQuery(ctx context.Context, table string, call kv.FunctionCall) (kv.FunctionResult, error) {
	if err := functions.CheckQuery(call); err != nil {
		return kv.FunctionResult{}, err
	}
	return c.callFunction(ctx, request{method: http.MethodPost, path: tablePath(table, httpwire.QueryPath), isRead: true}, call)
}

func (c *Client) callFunction(ctx context.Context, r request, call kv.FunctionCall) (kv.FunctionResult, error) {
	r, err := r.withJSON(httpwire.NewFunctionCallJSON(call))
	if err != nil {
		return kv.FunctionResult{}, err
	}
	var body httpwire.FunctionResultJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.FunctionResult{}, err
	}
	return body.Result()
}
