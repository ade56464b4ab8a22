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
	actors []reach
}

// reach is how far a watcher is with one actor. It was given the keys of all mutations up to given,
// unless a later mutation up to seen has the same key. It has seen the effect of none beyond seen.
// Invariant: given <= seen.
type reach struct {
	actor       clock.Actor
	given, seen counters
}

// IsZero reports whether the position says nothing.
func (p Position) IsZero() bool { return p.era == 0 }

// Seeing returns the position of who is at p, and may have seen what one at q has.
func (p Position) Seeing(q Position) Position {
	if q.IsZero() {
		return q
	}
	p.actors = slices.Clone(p.actors)
	for _, r := range q.actors {
		p.of(r.actor).seen.join(&r.seen)
	}
	return p
}

// of returns the reach of an actor, which it adds if need be.
func (p *Position) of(a clock.Actor) *reach {
	for i := range p.actors {
		if p.actors[i].actor == a {
			return &p.actors[i]
		}
	}
	p.actors = append(p.actors, reach{actor: a})
	return &p.actors[len(p.actors)-1]
}

// AppendBinary appends the era and, for each actor, its bytes, given, and how far seen is beyond.
func (p Position) AppendBinary(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, p.era)
	for _, r := range p.actors {
		id := r.actor.Bytes()
		for i, n := range r.given {
			r.seen[i] -= n
		}
		b = r.seen.append(r.given.append(append(b, id[:]...)))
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
	if len(b) < 8 {
		return Position{}, ErrBadPosition
	}
	p := Position{era: binary.BigEndian.Uint64(b)}
	for b = b[8:]; len(b) > 0; {
		var r reach
		if !r.parse(&b) || len(p.actors) == maxActors {
			return Position{}, ErrBadPosition
		}
		p.actors = append(p.actors, r)
	}
	return p, nil
}

func (r *reach) parse(b *[]byte) bool {
	if len(*b) < clock.ActorSize {
		return false
	}
	r.actor, *b = clock.ActorFrom([clock.ActorSize]byte(*b)), (*b)[clock.ActorSize:]
	if !r.given.parse(b) || !r.seen.parse(b) {
		return false
	}
	for i, n := range r.given {
		r.seen[i] += n
	}
	return r.seen.covers(&r.given)
}

func (c *counters) parse(b *[]byte) bool {
	if len(*b) < 2 {
		return false
	}
	bits, rest := (*b)[:2], (*b)[2:]
	for i := range c {
		if bits[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		n, size := binary.Uvarint(rest)
		if size <= 0 {
			return false
		}
		c[i], rest = n, rest[size:]
	}
	*b = rest
	return true
}
