package content

import "github.com/kvnode/kvnode/internal/content/ref"

// ExhaustMemory leaves room for one upload and one download, and none to spare.
func (n *Node) ExhaustMemory() bool {
	return n.uploads.TryAcquire(budgetBytes-ref.ChunkBytes) && n.downloads.TryAcquire(budgetBytes-ref.ChunkBytes) && n.spare.TryAcquire(spareBytes)
}
