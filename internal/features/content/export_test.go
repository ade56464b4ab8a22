package content

import "github.com/kvnode/kvnode/internal/model/ref"

// ExhaustMemory leaves room for one upload and one download, and none to spare.
func (n *Node) ExhaustMemory() bool {
	const all = budgetBytes - ref.ChunkBytes
	return n.uploads.tryReserve(all) && n.downloads.tryReserve(all) && n.spare.tryReserve(spareBytes)
}
