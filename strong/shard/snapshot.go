package shard

import (
	"cmp"
	"math"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// transferID identifies one attempt to send a snapshot. Later attempts compare greater.
type transferID struct{ term, number uint64 }

func (a transferID) compare(b transferID) int {
	return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.number, b.number))
}

// chunk is a piece of a snapshot. Chunks are numbered from 1, and may arrive in any order.
type chunk struct {
	transfer transferID
	at       position
	keys     Span
	number   uint64
	isLast   bool
	rows     []row
	release  uint64 // the group's release
}

type row struct {
	key   string
	value []byte
}

func (k *chunk) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&k.transfer.term, &k.transfer.number, &k.at.index, &k.at.term, &k.number, &k.release)
	k.keys.code(c)
	c.Bool(&k.isLast)
	codec.List(c, &k.rows, func(r *row, c *codec.Coder) {
		codec.Bytes(c, &r.key)
		codec.Bytes(c, &r.value)
	})
}

func (k *chunk) size() (bytes int) {
	for _, r := range k.rows {
		bytes += len(r.key) + len(r.value)
	}
	return bytes
}

func (r *Replica) chunkBytes() int { return cmp.Or(r.host.Tuning.ChunkBytes, 512<<10) }

// stillInstalling is the number of a chunkAck that acknowledges nothing, and only keeps the sender
// from timing out.
const stillInstalling = math.MaxUint64

// chunkAck says that a chunk is on disk. Number 0 says that the replica has reached the snapshot's
// index.
type chunkAck struct {
	transfer transferID
	number   uint64
}

func (r *chunkAck) code(c *codec.Coder) { c.Numbers(&r.transfer.term, &r.transfer.number, &r.number) }

// extent is the range [from, to) of keys in the store.
type extent struct{ from, to string }

// extentsOf returns the ranges that hold a shard's state, including the change log after a version.
func extentsOf(prefix string, keys Span, after Version) []extent {
	return []extent{
		{dataRows + string(keys.From), dataRows + string(keys.To)},
		{pageRow(prefix, after+1), prefix + prefixEnd}, // the change log sorts before the other state rows
	}
}
