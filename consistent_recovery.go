package kvnode

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

var _ kv.Recoverer = (*Node)(nil)

// Recover lets the consistent tables go on without a majority that is gone for good; see [kv.Rescuer].
func (n *Node) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	if m, err := n.member(ctx); m == nil {
		return kv.Recovery{}, cmp.Or(err, member.ErrNoVoters)
	}
	return n.consistent.Recover(ctx, lost)
}

// Adopt brings this node's consistent tables to another group of voters; see [kv.Rescuer].
func (n *Node) Adopt(ctx context.Context) ([]RestoredTable, error) {
	if m, err := n.member(ctx); m == nil {
		return nil, cmp.Or(err, member.ErrNoVoters)
	}
	return n.consistent.Adopt(ctx)
}
