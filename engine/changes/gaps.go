package changes

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// maxGaps limits the gaps that are tracked for one clock entry. An entry with more is described by
// its counters alone.
const maxGaps = 8

// gaps holds, by partition, those clock entries of an actor that have gaps, which a pair of
// counters cannot describe. Most gaps close quickly, but one left by a crash remains until the
// actor is finalized, which can take a day.
type gaps map[uint8]gappedEntry

// gappedEntry is the exact set of an actor's mutations that a node has in one partition.
type gappedEntry struct {
	clock.Entry

	// In an actorState, until is the offset after the last of those mutations. In a position,
	// isDelivered means that the watcher has reached that offset.
	until       uint64
	isDelivered bool
}

// note records the actor's entry in a partition as of an offset.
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

// passed converts an actorState's gaps for the position of a reader at offset.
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

// bridge adjusts the counters of r for gaps that this node shares: a mutation that both nodes lack
// need not be present here, and need not have been delivered.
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

// append appends the number of entries and, for each, the partition with isDelivered in its top
// bit, the number of intervals, the base, and the intervals.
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
