package content

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// maxMissing bounds the missing chunks that one scan lists, to about 20 MiB. It is scaled to the node's limit.
const maxMissing = 1 << 18

type chunkVisitor func(t source.Table, key string, c ref.Chunk)

// eachChunk visits every chunk of every reference in a table, or in all if table is empty. It skips
// references with unknown markers, which a client may have forged.
func (n *Node) eachChunk(ctx context.Context, table string, visit chunkVisitor) error {
	return n.eachChunkWith(ctx, table, n.cfg.HasMarker, visit)
}

func (n *Node) eachChunkWith(ctx context.Context, table string, accepts func(ref.Marker) bool, visit chunkVisitor) error {
	return n.cluster.Scan(ctx, table, func(t source.Table, key string, stored []byte) {
		if r, ok := ref.Parse(stored); ok && accepts(r.Marker) {
			for i := range r.NumChunks() {
				visit(t, key, r.Chunk(i))
			}
		}
	})
}

func anyMarker(ref.Marker) bool { return true }

// inventory compares the local chunks with all references. Its memory grows with the chunks of this
// node, not with those of the cluster.
type inventory struct {
	local map[shortHash]use
	// missing has the chunks that this node should hold and lacks, up to maxMissing.
	missing    map[ref.Hash]heldChunk
	maxMissing int
	// numUnplaced counts the uses of chunks that have no holder.
	numUnplaced int
	// isSoleHolder is set if this node is the only holder according to some reference.
	isSoleHolder bool
	// tableBytes and totalBytes hold the two parts of each TableSize.
	tableBytes, totalBytes map[string]int64
}

// heldChunk is a chunk with the highest number of copies that one of its tables asks for.
type heldChunk struct {
	ref.Chunk

	copies int
}

// shortHash is the first half of a hash, which saves a third of an inventory's memory. A collision
// could not delete a chunk, because a collection looks for the full hashes before it deletes.
type shortHash [16]byte

// use says what a local chunk is needed for.
type use struct {
	size int32
	// lastTable numbers the last table that refers to the chunk, from 1. It is 0 for garbage.
	lastTable int32
	// isHeld is set if this node is a holder according to any of the references.
	isHeld bool
}

// takeInventory scans all references. Of the chunks that this node should hold, it lists those as
// missing for which isMissing is true.
func (n *Node) takeInventory(ctx context.Context, l layout, isMissing func(ref.Chunk) bool) (*inventory, error) {
	v := &inventory{local: make(map[shortHash]use, n.store.Usage().Chunks), missing: map[ref.Hash]heldChunk{}, tableBytes: map[string]int64{}}
	v.maxMissing, v.totalBytes = int(n.cfg.Memory.Scale(maxMissing)), map[string]int64{}
	n.store.Each(func(h ref.Hash, size int32) { v.local[shortHash(h[:])] = use{size: size} })
	var holders []*member
	return v, n.eachChunk(ctx, "", func(t source.Table, _ string, c ref.Chunk) {
		v.totalBytes[t.Name] += int64(c.Size)
		if holders = l.holders(holders, c, t.Copies); len(holders) == 0 {
			v.numUnplaced++
		}
		v.isSoleHolder = v.isSoleHolder || len(holders) == 1 && holders[0].isSelf
		if u, isLocal := v.local[shortHash(c.Hash[:])]; isLocal {
			u.isHeld = u.isHeld || includesSelf(holders)
			v.local[shortHash(c.Hash[:])] = v.countFor(t.Name, u)
		}
		if includesSelf(holders) && len(v.missing) < v.maxMissing && isMissing(c) {
			v.missing[c.Hash] = heldChunk{Chunk: c, copies: max(t.Copies, v.missing[c.Hash].copies)}
		}
	})
}

// countFor adds a chunk to the bytes of the table that is being scanned, unless it is counted.
func (v *inventory) countFor(table string, u use) use {
	if _, isKnown := v.tableBytes[table]; !isKnown || int(u.lastTable) != len(v.tableBytes) {
		v.tableBytes[table] += int64(u.size)
		u.lastTable = int32(len(v.tableBytes))
	}
	return u
}

// isSurplus reports whether a chunk was here during the scan, and this node is not its holder.
func (v *inventory) isSurplus(h ref.Hash) bool {
	u, isLocal := v.local[shortHash(h[:])]
	return isLocal && !u.isHeld
}

// isGarbage reports whether a chunk was here during the scan, and had no reference.
func (v *inventory) isGarbage(h ref.Hash) bool {
	u, isLocal := v.local[shortHash(h[:])]
	return isLocal && u.lastTable == 0
}

func (v *inventory) garbageBytes() (sum int64) {
	for _, u := range v.local {
		if u.lastTable == 0 {
			sum += int64(u.size)
		}
	}
	return sum
}

// destination is where a referenced chunk belongs: at the holders of all its references.
type destination struct {
	chunk   ref.Chunk
	holders []*member
	layout  layout // which has the holders
}

// destinations scans all references, and returns where the selected chunks belong. Chunks without a
// reference are absent from the result. Since those are deleted, any marker counts here: its record
// may merely be late.
func (n *Node) destinations(ctx context.Context, isSelected func(ref.Hash) bool) (map[ref.Hash]destination, error) {
	l, all := n.layout(), map[ref.Hash]destination{}
	var holders []*member
	return all, n.eachChunkWith(ctx, "", anyMarker, func(t source.Table, _ string, c ref.Chunk) {
		if !isSelected(c.Hash) {
			return
		}
		d := destination{chunk: c, holders: all[c.Hash].holders, layout: l}
		holders = l.holders(holders, c, t.Copies)
		for _, m := range holders {
			if !slices.Contains(d.holders, m) {
				d.holders = append(d.holders, m)
			}
		}
		all[c.Hash] = d
	})
}
