package readreplica

import (
	"context"

	"github.com/kvnode/kvnode/internal/base/private"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// privateReplica has the methods that only this module calls; see package private.
type (
	privateReplica struct{ Owner *Replica }
	replicaMethods = private.Methods[privateReplica]
)

// Only other packages use this field, through private.Of, which the linter cannot see.
var _ = Replica{}.replicaMethods

// Blocks implements spaces.BlockSource. It does not wait for a node, which would make an offline device keep dialling.
func (p privateReplica) Blocks(ctx context.Context, issuer, knownVersion string) (spaces.Blocks, error) {
	addr := p.Owner.follower.Snapshot().Core.Addr
	if addr == "" {
		return spaces.Blocks{}, kv.ErrNotReady
	}
	client, err := p.Owner.cores.client(addr)
	if err != nil {
		return spaces.Blocks{}, err
	}
	return private.Of(client).Blocks(ctx, issuer, knownVersion)
}
