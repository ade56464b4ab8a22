package changes

import (
	"encoding/binary"
	"errors"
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
// of all mutations up to delivered, except where a later mutation up to seen has the same key. It
// has seen the effect of no mutation above seen.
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
