package readreplica

import (
	"context"

	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// Blocks gives the replica's own server the end users whom the cluster has blocked. Programs do not need it. It does not
// wait for a node, which would make an offline device keep dialling.
func (r *Replica) Blocks(ctx context.Context, issuer, knownVersion string) (spaces.Blocks, error) {
	addr := r.follower.Snapshot().Core.Addr
	if addr == "" {
		return spaces.Blocks{}, kv.ErrNotReady
	}
	client, err := r.cores.client(addr)
	if err != nil {
		return spaces.Blocks{}, err
	}
	return client.Blocks(ctx, issuer, knownVersion)
}
