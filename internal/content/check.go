package content

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/content/ref"
	"github.com/kvnode/kvnode/internal/content/source"
	"github.com/kvnode/kvnode/kv"
)

// maxListedKeys bounds the keys that a check lists, to about 10 MiB.
const maxListedKeys = 10_000

// Check asks all members which chunks of a table they have, and lists the keys that lack copies. It
// does not read the chunks.
func (n *Node) Check(ctx context.Context, table string) (kv.ContentCheck, error) {
	k := checker{node: n, layout: n.layout()}
	var order []*member
	err := n.eachChunk(ctx, table, func(t source.Table, key string, c ref.Chunk) {
		if len(k.keys) == 0 || k.keys[len(k.keys)-1].Key != key {
			k.out.Keys++
			if len(k.hashes) >= maxHashes {
				k.flush(ctx)
			}
		}
		order = k.layout.order(order, c)
		k.hashes = append(k.hashes, c.Hash)
		k.keys = append(k.keys, kv.KeyCopies{Key: key, Wanted: max(numHolders(order, t.Copies), 1)})
	})
	if err != nil && !errors.Is(err, source.ErrMoving) {
		return kv.ContentCheck{}, err
	}
	k.flush(ctx)
	slices.SortFunc(k.out.Lacking, func(a, b kv.KeyCopies) int { return strings.Compare(a.Key, b.Key) })
	return k.out, ctx.Err()
}

// checker checks chunks in batches. All chunks of a key are adjacent, and in one batch.
type checker struct {
	node   *Node
	layout layout
	hashes []ref.Hash
	keys   []kv.KeyCopies // one for each of hashes
	out    kv.ContentCheck
}

func (k *checker) flush(ctx context.Context) {
	asked := map[string][]ref.Hash{}
	for _, m := range k.layout {
		asked[m.Name] = k.hashes
	}
	counts, _ := k.node.count(ctx, Request{Op: OpHas}, asked) // a member that fails has no usable copy
	var lacking []kv.KeyCopies
	for i, key := range k.keys {
		key.Copies = counts[k.hashes[i]]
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
	k.hashes, k.keys = k.hashes[:0], k.keys[:0]
}
