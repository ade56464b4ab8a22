package lost

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/backend"
)

// Dot names a version in a table that may no longer exist.
type Dot struct {
	// Actor is a hash of the actor and the table's ID, and is never 0.
	Actor   uint32 `json:"actor"`
	Counter uint64 `json:"counter"`
}

// NewDot converts a dot of a table.
func NewDot(tableID uint64, d clock.Dot) Dot {
	actor := d.Actor.Bytes()
	return Dot{Actor: max(uint32(xxh3.HashSeed(actor[:], tableID)>>32), 1), Counter: d.Counter}
}

// Dots names versions of one key. It is empty if they are unknown.
type Dots []Dot

// Read says from which versions a value was made.
type Read struct {
	Dots Dots
	// IsFull says that these were all versions of the key. A device's own write lacks the edits of its siblings.
	IsFull bool
}

// DotsOf returns the versions that the tag of a context lists, without verifying it.
func DotsOf(tableID uint64, context string) (dots Dots) {
	const headerBytes, checkBytes = 2, 8
	tag, _, _ := backend.SplitContext(context)
	if len(tag) < headerBytes+checkBytes {
		return nil
	}
	// The tag of very many versions is a hash, which is shorter than one dot.
	for b := tag[headerBytes : len(tag)-checkBytes]; len(b) > clock.ActorSize; {
		counter, n := binary.Uvarint(b[clock.ActorSize:])
		if n <= 0 {
			return nil
		}
		dots = append(dots, NewDot(tableID, clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte(b)), Counter: counter}))
		b = b[clock.ActorSize+n:]
	}
	return dots
}

// Covers reports whether a key with these versions is known to have had the others. A node that wrote a:9 had a:5.
func (ds Dots) Covers(others Dots) bool {
	for _, other := range others {
		if !slices.ContainsFunc(ds, func(d Dot) bool { return d.Actor == other.Actor && d.Counter >= other.Counter }) {
			return false
		}
	}
	return len(others) > 0
}

// newest returns the dot that covers all, or zero.
func (ds Dots) newest() (newest Dot) {
	for _, d := range ds {
		if d.Actor != ds[0].Actor {
			return Dot{}
		}
		newest = Dot{Actor: d.Actor, Counter: max(newest.Counter, d.Counter)}
	}
	return newest
}
