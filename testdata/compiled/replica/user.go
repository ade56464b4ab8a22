// Package replica uses a read replica as a small program does.
package replica

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode"
)

// Run reads a key.
func Run(ctx context.Context) error {
	r, err := kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{})
	if err != nil {
		return err
	}
	_, err = r.Get(ctx, "replicas", r.HTTPAddr())
	r.Drain()
	return errors.Join(err, r.Close(ctx), r.Wait())
}
