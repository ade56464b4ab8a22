package catalogue

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// maxEarlierDrops and maxEarlierDropBytes bound the Drop records that a drop keeps besides its own.
const (
	maxEarlierDrops     = 15
	maxEarlierDropBytes = 16 << 10
)

// Drop records what a node had of a table when it dropped or replaced it. It is a sibling of the table's own
// records, so that it arrives together with them. It is a CBOR map, which levels before 14
// cannot take for any of those.
//
// Those releases store and ignore it, so it is written even before all members are upgraded. Without it, an
// upgraded member that was absent would set the whole table aside.
type Drop struct {
	Epoch uint64 `cbor:"1,keyasint"`
	// Present lists the members that were connected to the node.
	Present []clock.Actor `cbor:"2,keyasint,omitempty"`
	// Seen has, for each actor and partition, the counter up to which the node had all mutations.
	Seen map[clock.Actor][]uint64 `cbor:"3,keyasint,omitempty"`
}

// NewDrop returns the record for a table whose partitions have these clocks.
func NewDrop(epoch uint64, present []clock.Actor, clocks []clock.Clock) Drop {
	d := Drop{Epoch: epoch, Present: present, Seen: map[clock.Actor][]uint64{}}
	for i, c := range clocks {
		for a, entry := range c.All() {
			if d.Seen[a] == nil {
				d.Seen[a] = make([]uint64, len(clocks))
			}
			d.Seen[a][i] = entry.Base
		}
	}
	return d
}

// HasSeen reports whether the node had a mutation of a partition.
func (d Drop) HasSeen(partition int, dot clock.Dot) bool {
	counters := d.Seen[dot.Actor]
	return partition < len(counters) && dot.Counter <= counters[partition]
}

// HasSeenAll reports whether the node had all mutations in the clock of a partition.
func (d Drop) HasSeenAll(partition int, c clock.Clock) bool {
	for a, entry := range c.All() {
		if !entry.IsEmpty() && !d.HasSeen(partition, clock.Dot{Actor: a, Counter: entry.Max()}) {
			return false
		}
	}
	return true
}

// DropOf finds the drop of an epoch among a table's records. Without one it returns the zero Drop, which
// has seen nothing.
func DropOf(c record.Codec, versions []replica.Version, epoch uint64) (_ Drop, found bool) {
	for _, v := range versions {
		if d, err := record.Decode[Drop](c, v.Value); err == nil && d.Epoch == epoch {
			return d, true
		}
	}
	return Drop{}, false
}

// EarlierDrops returns the Drop records that the next drop must write again, because a member may miss
// both. versions must be sorted by timestamp. The latest are kept.
func EarlierDrops(c record.Codec, versions []replica.Version) (kept []replica.Version) {
	room := maxEarlierDropBytes
	for _, v := range slices.Backward(versions) {
		if _, err := record.Decode[Drop](c, v.Value); err != nil {
			continue
		}
		if room -= len(v.Value); room < 0 || len(kept) == maxEarlierDrops {
			break
		}
		kept = append(kept, replica.Version{Stamp: v.Stamp, Value: v.Value})
	}
	return kept
}
