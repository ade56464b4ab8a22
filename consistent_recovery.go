package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

var _ kv.Rescuer = (*Node)(nil)

// Recover lets the consistent tables go on without a majority that is gone for good; see [kv.Rescuer]. Unfinished.
func (n *Node) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	if n.consistent == nil {
		return kv.Recovery{}, errConsistentOff
	}
	return n.consistent.Recover(ctx, lost)
}

// Adopt brings this node's consistent tables to another group of voters; see [kv.Rescuer]. Unfinished.
func (n *Node) Adopt(ctx context.Context) ([]RestoredTable, error) {
	if n.consistent == nil {
		return nil, errConsistentOff
	}
	return n.consistent.Adopt(ctx)
}
