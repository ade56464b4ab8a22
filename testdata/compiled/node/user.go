// Package node uses a node as a small program does. It calls the shortest methods, which the compiler may inline.
package node

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode"
)

// Run writes a key and reads it.
func Run(ctx context.Context) error {
	n, err := kvnode.Open(ctx, kvnode.DefaultConfig())
	if err != nil {
		return err
	}
	_, putErr := n.Put(ctx, "nodes", []kvnode.KV{{Key: n.HTTPAddr() + n.RESPAddr() + n.RouteAddr() + n.ListenAddr()}})
	_, getErr := n.Get(ctx, "nodes", "a")
	if n.Ready() {
		n.Drain()
	}
	return errors.Join(putErr, getErr, n.AwaitReady(ctx), n.Close(ctx), n.Wait())
}
