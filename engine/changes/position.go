package changes

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// ErrBadPosition says that bytes are not what AppendBinary writes.
var ErrBadPosition = errors.New("no position")

// Position is how far a watcher is, in words that all nodes share. No log goes on from the zero
// Position.
type Position struct {
	era    uint64
	actors []progress
}

// progress is how far a watcher is with one actor. It was given the keys of all mutations up to given,
// unless a later mutation up to seen has the same key. It has seen the effect of none beyond seen.
// Invariant: given <= seen.
type progress struct {
	actor           clock.Actor
	delivered, seen counters
	gaps            gaps
}

// IsZero reports whether the position says nothing.
func (p Position) IsZero() bool { return p.era == 0 }

// Seeing returns the position of who is at p, and may have seen what one at q has, whose node has
// gone on from p.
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

// of returns the reach of an actor, which it adds if need be.
func (p *Position) of(a clock.Actor) *progress {
	for i := range p.actors {
		if p.actors[i].actor == a {
			return &p.actors[i]
		}
	}
	p.actors = append(p.actors, progress{actor: a})
	return &p.actors[len(p.actors)-1]
}

// AppendBinary appends the era and, for each actor, its bytes, given, how far seen is beyond, and gaps.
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

// append appends 16 bits that say which counters are not 0, and these as varints.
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

// maxActors bounds the actors of a position that is read.
const maxActors = 4096

// ParsePosition reads what AppendBinary wrote.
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

// parser reads zeros for what is missing, and remembers that it did.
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
