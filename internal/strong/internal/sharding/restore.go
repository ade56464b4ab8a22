package sharding

import "github.com/kvnode/kvnode/internal/strong/shard"

// IsStaged reports whether this is the definition under which a restore fills a table. Its shards split
// and move like any others, but no name leads to them. They retire if the restore is given up, and
// otherwise get the definition of the published table, with the same ID.
func (d *Definition) IsStaged() bool { return d.Number >= shard.FirstHidden }

// NodeShare estimates how many of a table's bytes one node stores.
func (c *Cluster) NodeShare(bytes int64) int64 {
	return bytes * numCopies / int64(max(len(c.shards.Load().nodes), numCopies))
}
