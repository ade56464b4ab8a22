package node

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// CallCommand implements the method of kvnode.Node.
func (n *Node) CallCommand(ctx context.Context, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	return n.Router.CallCommand(ctx, n.Functions, table, c, o)
}

// CallQuery implements the method of kvnode.Node.
func (n *Node) CallQuery(ctx context.Context, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	return n.Router.CallQuery(ctx, n.Functions, table, c)
}
