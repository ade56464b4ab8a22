package content

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// maxListedKeys bounds the keys that a check lists, to about 10 MiB.
const maxListedKeys = 10_000

// Check asks all members which chunks of a table they have in the right size, and lists the keys that
// lack copies. It does not read the chunks.
func (n *Node) Check(ctx context.Context, table string) (kv.ContentCheck, error) {
	k := checker{node: n, copiesAt: n.copiesAt}
	err := k.run(ctx, table)
	return k.out, err
}

// Verify is Check, but has the members read their copies.
func (n *Node) Verify(ctx context.Context, table string) (kv.ContentCheck, error) {
	k := checker{node: n, copiesAt: n.verifiedCopiesAt}
	err := k.run(ctx, table)
	return k.out, err
}

// verifiedCopiesAt is copiesAt for the copies that have the right bytes. A store request without data
// makes a member of any release verify its copy. One at a time leaves its disk to the clients.
func (n *Node) verifiedCopiesAt(ctx context.Context, m source.Member, chunks []ref.Chunk) (map[ref.Hash]bool, error) {
	has, err := n.copiesAt(ctx, m, chunks)
	for _, h := range sortedHashes(has) {
		switch _, err := n.call(ctx, m, Request{Op: OpStore, Hashes: []ref.Hash{h}}); {
		case errors.Is(err, chunkstore.ErrMissing):
			delete(has, h)
		case err != nil:
			return nil, err
		}
	}
	return has, err
}

// checker checks chunks in batches. All chunks of a key are adjacent, and in one batch.
type checker struct {
	node     *Node
	copiesAt func(context.Context, source.Member, []ref.Chunk) (map[ref.Hash]bool, error)
	layout   layout
	chunks   []ref.Chunk
	keys     []kv.KeyCopies // one for each of chunks
	out      kv.ContentCheck
}

func (k *checker) run(ctx context.Context, table string) error {
	k.layout = k.node.layout()
	var order []*member
	err := k.node.eachChunk(ctx, table, func(t source.Table, key string, c ref.Chunk) {
		if len(k.keys) == 0 || k.keys[len(k.keys)-1].Key != key {
			k.out.Keys++
			if len(k.chunks) >= maxHashes {
				k.flush(ctx)
			}
		}
		order = k.layout.order(order, c)
		k.chunks = append(k.chunks, c)
		k.keys = append(k.keys, kv.KeyCopies{Key: key, Wanted: max(numHolders(order, t.Copies), 1)})
	})
	if err != nil && !errors.Is(err, source.ErrMoving) {
		return err
	}
	k.flush(ctx)
	slices.SortFunc(k.out.Lacking, func(a, b kv.KeyCopies) int { return strings.Compare(a.Key, b.Key) })
	return ctx.Err()
}

func (k *checker) flush(ctx context.Context) {
	has := make([]map[ref.Hash]bool, len(k.layout))
	k.node.cfg.Scheduler.Each(len(has), func(i int) {
		has[i], _ = k.copiesAt(ctx, k.layout[i].Member, k.chunks) // a member that fails has no usable copy
	})
	counts := map[ref.Hash]int{}
	for _, hashes := range has {
		for h := range hashes {
			counts[h]++
		}
	}
	var lacking []kv.KeyCopies
	for i, key := range k.keys {
		key.Copies = counts[k.chunks[i].Hash]
		switch last := len(lacking) - 1; {
		case key.Copies >= key.Wanted:
		case last < 0 || lacking[last].Key != key.Key:
			lacking = append(lacking, key)
		case key.Copies < lacking[last].Copies:
			lacking[last] = key
		}
	}
	k.out.NumLacking += len(lacking)
	k.out.Lacking = append(k.out.Lacking, lacking[:min(len(lacking), maxListedKeys-len(k.out.Lacking))]...)
	k.chunks, k.keys = k.chunks[:0], k.keys[:0]
}
