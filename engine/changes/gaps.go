package changes

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// maxGaps bounds the gaps of one entry that are named. Of an entry with more, only the counters count.
const maxGaps = 8

// gaps has, by partition, the entries of an actor that two counters do not describe. Most gaps close
// within moments, but one that a crash has left stays until its actor is sealed, a day perhaps.
type gaps map[uint8]gappedEntry

// gappedEntry is exactly which mutations of an actor a node has in one partition.
type gappedEntry struct {
	clock.Entry

	// until is, in a line, the place behind the last of them. isDelivered says, in a position, that the
	// watcher has come so far.
	until       uint64
	isDelivered bool
}

// note takes the actor's entry in a partition, as it is at a place.
func (g *gaps) note(partition uint8, e clock.Entry, offset uint64) {
	if len(e.Ext) == 0 || len(e.Ext) > maxGaps {
		delete(*g, partition)
		return
	}
	if *g == nil {
		*g = gaps{}
	}
	(*g)[partition] = gappedEntry{Entry: e.Clone(), until: offset}
}

// passed returns a line's gaps for the position of a reader at a place.
func (g gaps) passed(offset uint64) gaps {
	if len(g) == 0 {
		return nil
	}
	out := gaps{}
	for partition, e := range g {
		out[partition] = gappedEntry{Entry: e.Entry, isDelivered: offset > 0 && offset >= e.until}
	}
	return out
}

// bridge returns the reach in counters alone, as they hold at a node with this line: what both lack
// need not be there, and need not have been given.
func (l *actorState) bridge(r progress) progress {
	for partition, theirs := range r.gaps {
		ours, ok := l.gaps[partition]
		if !ok || !ours.Covers(theirs.Entry) {
			continue
		}
		if theirs.isDelivered && theirs.Covers(ours.Intersect(clock.Entry{Base: theirs.Max()})) {
			r.delivered[partition] = theirs.Max()
		}
		r.seen[partition] = ours.Base
	}
	return r
}

// append appends their number and, for each, the partition with isDelivered in its top bit, the number of
// intervals above the base, the base, and the intervals.
func (g gaps) append(b []byte) []byte {
	if b = append(b, byte(len(g))); len(g) == 0 {
		return b
	}
	for _, partition := range slices.Sorted(maps.Keys(g)) {
		e := g[partition]
		if e.isDelivered {
			partition |= 0x80
		}
		b = binary.AppendUvarint(append(b, partition, byte(len(e.Ext))), e.Base)
		for _, iv := range e.Ext {
			b = binary.AppendUvarint(binary.AppendUvarint(b, iv.Lo), iv.Hi)
		}
	}
	return b
}

func (p *parser) gaps() (g gaps) {
	for n := p.bytes(1)[0]; n > 0 && !p.isBad; n-- {
		head := p.bytes(2)
		e := gappedEntry{Entry: clock.Entry{Base: p.uvarint()}, isDelivered: head[0]&0x80 != 0}
		for range min(head[1], maxGaps) {
			iv := clock.Interval{Lo: p.uvarint(), Hi: p.uvarint()}
			p.need(iv.Lo > e.Max() && iv.Lo-e.Max() > 1 && iv.Lo <= iv.Hi)
			e.Ext = append(e.Ext, iv)
		}
		p.need(head[0]&^0x80 < Partitions && head[1] <= maxGaps)
		if g == nil {
			g = gaps{}
		}
		g[head[0]&^0x80] = e
	}
	return g
}
