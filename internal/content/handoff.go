package content

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/content/ref"
)

// handOff stores chunks at their holders. It returns those that this node must keep: because it is
// a holder itself, because there is none, or because one did not confirm.
//
// A holder confirms only once it has all versions that this node has. It could otherwise take the
// chunk for garbage after it has forgotten this node.
func (n *Node) handOff(ctx context.Context, chunks map[ref.Hash]destination) (kept []ref.Hash) {
	confirm := Request{Op: OpConfirm, Position: n.cluster.Position("", nil), IsHandoff: true}
	failed := map[*member]bool{}
	for batch := range slices.Chunk(sortedHashes(chunks), maxHashes) {
		stored := map[string][]ref.Hash{}
		for _, h := range batch {
			for _, name := range n.offer(ctx, h, chunks[h], failed) {
				stored[name] = append(stored[name], h)
			}
		}
		counts, _ := n.count(ctx, confirm, stored) // a failure shows in the counts
		for _, h := range batch {
			if counts[h] < max(len(chunks[h].holders), 1) {
				kept = append(kept, h)
			}
		}
	}
	return kept
}

// offer stores a chunk at its holders unless this node is one, and names those that now have it. A
// member that has failed to store one chunk, usually because it is full, is sent no more data.
func (n *Node) offer(ctx context.Context, h ref.Hash, d destination, failed map[*member]bool) (names []string) {
	if includesSelf(d.holders) || ctx.Err() != nil {
		return nil
	}
	read := sync.OnceValues(func() ([]byte, error) { return n.store.Read(h) })
	for _, m := range d.holders {
		wasSent := false
		err := n.storeAt(ctx, m.Member, Request{Op: OpStore, Hashes: []ref.Hash{h}, Size: d.size, IsHandoff: true}, func() ([]byte, error) {
			if failed[m] {
				return nil, nil
			}
			data, err := read()
			wasSent = err == nil
			if wasSent && !n.isLeaving.Load() {
				err = n.throttle(ctx, len(data))
			}
			return data, err
		})
		if err == nil {
			names = append(names, m.Name)
		} else if wasSent {
			failed[m] = true
		}
	}
	return names
}

// Leave hands all referenced chunks to the members that hold them once this node is gone, without
// a limit on the rate. From then on the node accepts no chunks. It deletes nothing.
func (n *Node) Leave(ctx context.Context) error {
	n.isLeaving.Store(true)
	if err := n.catchUpWithConnected(ctx); err != nil {
		return err
	}
	chunks, err := n.destinations(ctx, n.store.IsIndexed)
	if err != nil {
		return err
	}
	if kept := n.handOff(ctx, chunks); len(kept) > 0 {
		return fmt.Errorf("%d chunks have no other holder, or one that is down or full", len(kept))
	}
	return nil
}
