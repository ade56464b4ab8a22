package changes

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// ErrBadPosition is returned for bytes that are not an encoded Position.
var ErrBadPosition = errors.New("invalid position")

// Position is a watcher's progress in a form that any node can interpret. No log can resume from
// the zero Position.
type Position struct {
	era    uint64
	actors []progress
}

// progress is a watcher's position with respect to one actor. The watcher has been given the keys
// of all mutations up to delivered, and has seen the effect of no mutation above seen. One
// exception is allowed: a key may still be outstanding if it has a later mutation up to seen, for
// which it will be delivered.
//
// Invariant: delivered <= seen.
type progress struct {
	actor           clock.Actor
	delivered, seen counters
	gaps            gaps
}

// IsZero reports whether p is the zero Position.
func (p Position) IsZero() bool { return p.era == 0 }

// Seeing returns a position with the delivered counters of p and the seen counters of q. q must
// come from a log that has resumed from p.
func (p Position) Seeing(q Position) Position {
	if q.IsZero() {
		return q
	}
	p.actors = slices.Clone(p.actors)
	for _, r := range q.actors {
		to := p.of(r.actor)
		to.seen, to.gaps = r.seen, r.gaps.passed(0)
		to.seen.join(&to.delivered)
	}
	return p
}

// of returns the progress for an actor, adding it if necessary.
func (p *Position) of(a clock.Actor) *progress {
	for i := range p.actors {
		if p.actors[i].actor == a {
			return &p.actors[i]
		}
	}
	p.actors = append(p.actors, progress{actor: a})
	return &p.actors[len(p.actors)-1]
}

// AppendBinary appends the era and, for each actor, its bytes, delivered, seen minus delivered, and
// the gaps.
func (p Position) AppendBinary(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, p.era)
	for _, r := range p.actors {
		id := r.actor.Bytes()
		for i, n := range r.delivered {
			r.seen[i] -= n
		}
		b = r.gaps.append(r.seen.append(r.delivered.append(append(b, id[:]...))))
	}
	return b
}

// append appends a 16-bit mask of the non-zero counters, followed by those counters as varints.
func (c *counters) append(b []byte) []byte {
	at := len(b)
	b = append(b, 0, 0)
	for i, n := range c {
		if n != 0 {
			b[at+i/8] |= 1 << (i % 8)
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

// maxActors limits the actors in a parsed position.
const maxActors = 4096

// ParsePosition decodes the output of [Position.AppendBinary].
func ParsePosition(b []byte) (Position, error) {
	in := &parser{left: b}
	p := Position{era: binary.BigEndian.Uint64(in.bytes(8))}
	for len(in.left) > 0 && !in.isBad {
		actor := clock.ActorFrom([clock.ActorSize]byte(in.bytes(clock.ActorSize)))
		r := progress{actor: actor, delivered: in.counters(), seen: in.counters(), gaps: in.gaps()}
		for i, n := range r.delivered {
			r.seen[i] += n
		}
		in.need(r.seen.covers(&r.delivered) && len(p.actors) < maxActors)
		p.actors = append(p.actors, r)
	}
	if in.isBad {
		return Position{}, ErrBadPosition
	}
	return p, nil
}

// parser decodes a position. After an error it returns zeros, and isBad stays set.
type parser struct {
	left  []byte
	isBad bool
}

func (p *parser) need(ok bool) { p.isBad = p.isBad || !ok }

func (p *parser) bytes(n int) (b []byte) {
	if p.need(len(p.left) >= n); p.isBad {
		return make([]byte, n)
	}
	b, p.left = p.left[:n], p.left[n:]
	return b
}

func (p *parser) uvarint() uint64 {
	n, size := binary.Uvarint(p.left)
	p.need(size > 0)
	p.left = p.left[max(size, 0):]
	return n
}

func (p *parser) counters() (c counters) {
	bits := p.bytes(2)
	for i := range c {
		if bits[i/8]&(1<<(i%8)) != 0 {
			c[i] = p.uvarint()
		}
	}
	return c
}

// era is a period during which the set of finalized actors is constant and the node has exactly
// their accepted mutations. A position names its era instead of listing those actors, so that it
// does not grow with every restart.
type era struct {
	id        uint64 // the same on all nodes; never 0
	number    int    // sequence number within this log, from 1
	offset    uint64 // where it began
	isPrivate bool   // no other log has this ID
}

// Turn starts a new era, unless it is already the current one. name is a non-zero ID derived from
// the dead actors and their accepted mutations. Every partition of the table must have exactly
// those mutations.
func (l *Log) Turn(name uint64, isDead func(clock.Actor) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.IsIn(name) {
		return
	}
	l.beginLocked(era{id: name})
	for _, state := range l.actors {
		if state.finalizedIn == 0 && isDead(state.actor) {
			state.finalizedIn = l.numEras
		}
	}
}

// Withdraw discards all eras and starts a private one, unless the current one is private already.
// Positions then cannot move between this node and others. It is for a node whose data may differ
// from that of peers with the same mutations. self is the node's actor.
func (l *Log) Withdraw(self clock.Actor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.eras); n > 0 && l.eras[n-1].isPrivate {
		return
	}
	id, name := self.Bytes(), fnv.New64a()
	_, _ = name.Write(binary.BigEndian.AppendUint64(id[:], l.next)) // never fails
	l.eras = nil
	l.beginLocked(era{id: name.Sum64() | 1, isPrivate: true})
}

// IsIn reports whether an era is the current one. It takes no lock.
func (l *Log) IsIn(name uint64) bool { return l.currentEra.Load() == name }

func (l *Log) beginLocked(e era) {
	l.numEras++
	l.next++ // an era takes an offset, so that it ages like a change
	e.number, e.offset = l.numEras, l.next
	l.eras = append(l.eras, e)
	l.currentEra.Store(e.id)
	l.wakeLocked()
}

// forgetErasLocked drops the eras that had ended by offset, and the actors that only those eras
// needed.
func (l *Log) forgetErasLocked(offset uint64) {
	for len(l.eras) > 1 && l.eras[1].offset <= offset {
		l.eras = l.eras[1:]
	}
	if len(l.eras) > 0 {
		l.actors = slices.DeleteFunc(l.actors, func(state *actorState) bool { return state.isFinalIn(l.eras[0].number) })
	}
}

// eraLocked returns the latest era that had begun by offset, but none older than the era with the
// given number. It returns the zero era if that has been dropped.
func (l *Log) eraLocked(offset uint64, number int) era {
	for _, e := range slices.Backward(l.eras) {
		if e.offset <= offset || e.number == number {
			return e
		}
	}
	return era{}
}

// maxGaps limits the gaps that are tracked for one clock entry. An entry with more is described by
// its counters alone.
const maxGaps = 8

// gaps holds, by partition, those clock entries of an actor that have gaps, which a pair of
// counters cannot describe. Most gaps close quickly, but one left by a crash remains until the
// actor is finalized, which waits until every known member is connected.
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

// bridge adjusts the counters of r if this node's clock has the same gaps as that of the node that
// issued the position. A mutation that both nodes lack must not prevent resuming here: the watcher
// has not seen it, and it need not be delivered.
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
		e := gappedEntry{Base: p.uvarint(), isDelivered: head[0]&0x80 != 0}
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
