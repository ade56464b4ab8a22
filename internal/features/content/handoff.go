package content

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// handOff stores chunks at their holders. It returns those that this node must keep: because it is
// a holder itself, because there is none, or because one did not confirm.
//
// A holder confirms only once it has all versions that this node has. It could otherwise take the
// chunk for garbage after it has forgotten this node.
func (n *Node) handOff(ctx context.Context, chunks map[ref.Hash]destination) (kept []ref.Hash) {
	confirm := Request{Op: OpConfirm, Position: n.cluster.Position("", nil), IsHandoff: true}
	failed := map[*member]error{}
	for batch := range slices.Chunk(sortedHashes(chunks), maxHashes) {
		stored := map[string][]ref.Hash{}
		for _, h := range batch {
			for _, name := range n.offer(ctx, chunks[h], failed) {
				stored[name] = append(stored[name], h)
			}
		}
		counts, _ := n.count(ctx, confirm, stored) // a failure shows in the counts
		for _, h := range batch {
			if counts[h].copies < max(len(chunks[h].holders), 1) {
				kept = append(kept, h)
			}
		}
	}
	return kept
}

// offer stores a chunk at its holders unless this node is one, and names those that now have it. The
// next member in the chunk's order replaces a holder that is full, unless that member is this node.
func (n *Node) offer(ctx context.Context, d destination, failed map[*member]error) (names []string) {
	if includesSelf(d.holders) || ctx.Err() != nil {
		return nil
	}
	read := sync.OnceValues(func() ([]byte, error) { return n.store.Read(d.chunk.Hash) })
	for i, targets := 0, slices.Clip(d.holders); i < len(targets) && !targets[i].isSelf; i++ {
		switch m := targets[i]; {
		case n.offerTo(ctx, m, d.chunk, read, failed):
			names = append(names, m.Name)
		case errors.Is(failed[m], chunkstore.ErrFull):
			targets = append(targets, d.substitute(targets, failed)...)
		}
	}
	return names
}

// substitute returns the member, if any, that takes the place of one of the targets that is full.
func (d destination) substitute(targets []*member, failed map[*member]error) []*member {
	others := slices.DeleteFunc(d.layout.ranking(nil, d.chunk), func(m *member) bool { return m.isReplaced || slices.Contains(targets, m) })
	withRoom := slices.DeleteFunc(slices.Clone(targets), func(m *member) bool { return failed[m] != nil })
	return spread(others, withRoom)[:min(len(others), 1)]
}

// offerTo reports whether a member has or has accepted a chunk. A member that has failed to store one
// chunk, usually because it is full, is sent no more data.
func (n *Node) offerTo(ctx context.Context, m *member, c ref.Chunk, read func() ([]byte, error), failed map[*member]error) bool {
	wasSent := false
	err := n.storeAt(ctx, m.Member, Request{Op: OpStore, Hashes: []ref.Hash{c.Hash}, Size: c.Size, IsHandoff: true}, func() ([]byte, error) {
		if failed[m] != nil {
			return nil, nil //nolint:nilerr // without data, the request only asks whether it has the chunk
		}
		data, err := read()
		wasSent = err == nil
		if wasSent && !n.isLeaving.Load() {
			err = n.throttle(ctx, len(data))
		}
		return data, err
	})
	if err != nil && wasSent {
		failed[m] = err
	}
	return err == nil
}

// Leave hands all referenced chunks to the members that hold them once this node is gone, without
// a limit on the rate. From then on the node accepts no chunks. It deletes nothing.
func (n *Node) Leave(ctx context.Context) error {
	n.isLeaving.Store(true)
	if err := n.store.Check(); err != nil {
		return err
	}
	if err := n.catchUpWithConnected(ctx); err != nil {
		return err
	}
	chunks, err := n.destinations(ctx, n.store.MayHave)
	if err != nil {
		return err
	}
	isDestroyed := func(h ref.Hash) bool { return n.store.IsDestroyed(h, chunks[h].chunk.Size) }
	if kept := slices.DeleteFunc(n.handOff(ctx, chunks), isDestroyed); len(kept) > 0 {
		return fmt.Errorf("%d chunks are unreadable, or have no other holder that is up and has room", len(kept))
	}
	return nil
}
