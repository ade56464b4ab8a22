package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// VersionQuery selects a version for [Node.Version] and [Node.GoBack].
type VersionQuery = kv.VersionQuery

// Version returns what a key was with an edit and all older ones; see [kv.VersionStore].
func (n *Node) Version(ctx context.Context, table, key string, q VersionQuery) ([]byte, error) {
	return partsOf(n).Version(ctx, table, key, q)
}

// GoBack saves that value as a new edit.
func (n *Node) GoBack(ctx context.Context, table, key string, q VersionQuery) (changed bool, _ error) {
	return partsOf(n).GoBack(ctx, table, key, q)
}

// RestoreEdit brings back an edit that has lost, with what was removed; see [kv.EditRestorer].
func (n *Node) RestoreEdit(ctx context.Context, report OverlapReport) (changed bool, _ error) {
	return partsOf(n).RestoreEdit(ctx, report)
}
