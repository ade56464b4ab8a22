package clock

import (
	"encoding/binary"
	"fmt"
	"math"
)

// minEntrySize is the minimum encoded size of an entry: actor, base and interval count.
const minEntrySize = ActorSize + 2

// AppendBinary appends the canonical encoding of the clock to b: the number of actors and then, for
// each in sorted order, the actor, its base, the number of intervals, and each interval's distance
// from the previous one and its length. Numbers are unsigned varints. There is no version byte,
// because the enclosing message has one.
func (c Clock) AppendBinary(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c.entries)))
	for _, a := range c.Actors() {
		e, id := c.entries[a], a.Bytes()
		b = append(b, id[:]...)
		b = binary.AppendUvarint(b, e.Base)
		b = binary.AppendUvarint(b, uint64(len(e.Ext)))
		below := e.Base
		for _, iv := range e.Ext {
			b = binary.AppendUvarint(b, iv.Lo-below-2)
			b = binary.AppendUvarint(b, iv.Hi-iv.Lo)
			below = iv.Hi
		}
	}
	return b
}

// ParseClock decodes a clock from the start of b and returns it with the remaining bytes. The clock
// does not alias b. A non-canonical encoding yields ErrBadClock. Allocation is bounded by the
// length of b.
func ParseClock(b []byte) (Clock, []byte, error) {
	r := reader{rest: b}
	n := r.count(minEntrySize)
	c := Clock{entries: make(map[Actor]Entry, n)}
	var last Actor
	for range n {
		a := r.actor()
		e := r.entry()
		if a.Compare(last) <= 0 || e.IsEmpty() {
			r.bad = true
		}
		if r.bad {
			break
		}
		c.entries[a], last = e, a
	}
	if r.bad {
		return Clock{}, nil, fmt.Errorf("parse clock at byte %d: %w", len(b)-len(r.rest), ErrBadClock)
	}
	return c, r.rest, nil
}

// reader consumes values from the front of rest. After the first failure, bad stays set and every
// read returns zero.
type reader struct {
	rest []byte
	bad  bool
}

func (r *reader) uvarint() uint64 {
	n, size := binary.Uvarint(r.rest)
	// A trailing zero byte would be a non-canonical encoding.
	if r.bad || size <= 0 || (size > 1 && r.rest[size-1] == 0) {
		r.bad = true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// count reads an item count, and fails unless the remaining input can hold that many items of at
// least size bytes.
func (r *reader) count(size int) int {
	n := r.uvarint()
	if n > uint64(len(r.rest)/size) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *reader) actor() Actor {
	if r.bad || len(r.rest) < ActorSize {
		r.bad = true
		return Actor{}
	}
	a := ActorFrom([ActorSize]byte(r.rest))
	r.rest = r.rest[ActorSize:]
	return a
}

func (r *reader) entry() Entry {
	e := Entry{Base: r.uvarint()}
	n := r.count(2)
	if n == 0 {
		return e
	}
	e.Ext = make([]Interval, n)
	below := e.Base
	for i := range e.Ext {
		gap, length := r.uvarint(), r.uvarint()
		if r.bad || below > math.MaxUint64-2 || gap > math.MaxUint64-2-below || length > math.MaxUint64-(below+2+gap) {
			r.bad = true
			return Entry{}
		}
		lo := below + 2 + gap
		e.Ext[i] = Interval{lo, lo + length}
		below = lo + length
	}
	return e
}
