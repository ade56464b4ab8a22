package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

var _ kv.ScanCaller = (*Node)(nil)

// CallCommand runs the function "command" of an installed plugin, which may change the call's keys
// atomically. If it refuses or traps, the error is a [*FunctionError] and nothing is written; see
// [kv.FunctionCaller]. [kv.CallAll] calls a command on every key of a table.
func (n *Node) CallCommand(ctx context.Context, table string, c FunctionCall, opts ...WriteOption) (FunctionResult, error) {
	return routerOf(n).CallCommand(ctx, partsOf(n).Functions, table, c, kv.GatherOptions(opts...))
}

// CallQuery runs the function "query" of an installed plugin, which only reads the call's keys. It
// returns ErrNotFound if all of them are absent.
func (n *Node) CallQuery(ctx context.Context, table string, c FunctionCall) (FunctionResult, error) {
	return routerOf(n).CallQuery(ctx, partsOf(n).Functions, table, c)
}
