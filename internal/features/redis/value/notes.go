package value

// Notes, an addition to the stored form that older releases ignore.
//
// They have the size of a line and a sum of zero. In a counter they are among the lines. In a hash or
// set they follow the last field. Any other value with notes reads as absent, and is stored as an empty
// set that is followed by its lines and notes. So every release reads the same from the same bytes.
//
//	note       tag, 0, a, b, 0
//
//	tag        a                         b
//	removed    up to which change        how much of the line before the note, whose sum is what remains
//	deleted    history.deleted           history.endedAll
//	ended      origin                    time
//	begun      origin                    time
//	unused     index of a writer         since when
//	kind       the value's true kind     0
//	decimal    a digit                   the next digit, of the decimal amount of the line before
//	removed decimal                      the same, of what was removed of it
//
// A decimal counts units of 1e-17. Its digits have the base 2^63 and its sign, and begin with the highest.

import (
	"math/big"

	"github.com/kvnode/kvnode/clock"
)

// The tags are in the place of a line's origin.
const (
	removedTag = iota + foldedOrigin + 1
	deletedTag
	endedTag
	begunTag
	unusedTag
	kindTag
	decimalTag
	removedDecimalTag
)

// maxDecimalBits is more than the sum of any long doubles has, and bounds the work on a damaged value.
const digitBits, maxDecimalBits = 63, 2 * maxExponent

func appendNote(b []byte, tag, first, second uint64) []byte {
	return appendFixed(b, tag, 0, first, second, 0)
}

// numNotes returns about how many notes appendLinesAndNotes writes.
func (v *Value) numNotes() (n int) {
	for _, l := range v.lines {
		if n += l.decimal.numNotes() + l.removed.decimal.numNotes(); l.removed.upTo != 0 {
			n++
		}
	}
	if h := v.history; h != nil {
		n += 2 + len(h.ended) + len(h.begun)
	}
	if v.fields != nil {
		n += len(v.fields.unusedSince)
	}
	return n
}

func (v *Value) appendLinesAndNotes(b []byte) []byte {
	for _, l := range v.lines {
		if b = appendFixed(l.appendTo(b), uint64(l.created), uint64(l.sum)); l.removed.upTo != 0 {
			b = appendNote(b, removedTag, uint64(l.removed.upTo), uint64(l.removed.amount))
		}
		b = l.removed.decimal.appendNotes(l.decimal.appendNotes(b, decimalTag), removedDecimalTag)
	}
	if c := v.fields; c != nil && len(c.unusedSince) > 0 {
		for i, w := range c.writers {
			if since, isUnused := c.unusedSince[w.writerID]; isUnused {
				b = appendNote(b, unusedTag, uint64(i), uint64(since))
			}
		}
	}
	return v.history.appendNotes(b)
}

func (h *history) appendNotes(b []byte) []byte {
	if h == nil {
		return b
	}
	if h.deleted != 0 {
		b = appendNote(b, deletedTag, uint64(h.deleted), uint64(h.endedAll))
	}
	for _, e := range h.ended {
		b = appendNote(b, endedTag, e.origin, uint64(e.time))
	}
	for _, e := range h.begun {
		b = appendNote(b, begunTag, e.origin, uint64(e.time))
	}
	return b
}

// readLinesAndNotes consumes the rest of a value. It skips unknown notes.
func (v *Value) readLinesAndNotes(r *reader) {
	for len(r.rest) > 0 {
		l := line{writer: r.writer(), created: r.stamp(), sum: int64(r.fixed())}
		if l.first == 0 && l.origin >= removedTag {
			v.applyNote(l.origin, uint64(l.last), l.created)
		} else if v.Kind == Counter {
			v.lines = append(v.lines, l)
		}
	}
}

func (v *Value) applyNote(tag, first uint64, second clock.Timestamp) {
	switch c := v.fields; {
	case tag == removedTag && len(v.lines) > 0:
		v.lines[len(v.lines)-1].removed = removal{upTo: clock.Timestamp(first), amount: int64(second)}
	case tag == decimalTag && len(v.lines) > 0:
		v.lines[len(v.lines)-1].decimal.addDigits(int64(first), int64(second))
	case tag == removedDecimalTag && len(v.lines) > 0:
		v.lines[len(v.lines)-1].removed.decimal.addDigits(int64(first), int64(second))
	case tag == unusedTag && c != nil && first < uint64(len(c.writers)):
		c.markUnused(c.writers[first].writerID, second)
	case tag == kindTag && c != nil && (first == uint64(Counter) || first == uint64(Tombstone)):
		v.Kind, v.fields = Kind(first), nil
	case tag == deletedTag || tag == endedTag || tag == begunTag:
		if v.history == nil {
			v.history = &history{}
		}
		v.history.applyNote(tag, first, second)
	}
}

func (h *history) applyNote(tag, first uint64, second clock.Timestamp) {
	switch tag {
	case deletedTag:
		h.deleted, h.endedAll = clock.Timestamp(first), second
	case endedTag:
		h.ended = append(h.ended, originTime{first, second})
	case begunTag:
		h.begun = append(h.begun, originTime{first, second})
	}
}

func (d decimal) numNotes() int {
	if d.isZero() {
		return 0
	}
	return (d.units.BitLen() + 2*digitBits - 1) / (2 * digitBits)
}

func (d decimal) appendNotes(b []byte, tag uint64) []byte {
	digit := func(i int) uint64 {
		n := new(big.Int).Abs(d.units)
		n.Rsh(n, uint(i*digitBits)).And(n, big.NewInt(1<<digitBits-1))
		return uint64(n.Int64() * int64(d.units.Sign()))
	}
	for i := d.numNotes() - 1; i >= 0; i-- {
		b = appendNote(b, tag, digit(2*i+1), digit(2*i))
	}
	return b
}

func (d *decimal) addDigits(high, low int64) {
	units := big.NewInt(high)
	if !d.isZero() {
		units.Add(units, new(big.Int).Lsh(d.units, digitBits))
	}
	if units.BitLen() < maxDecimalBits {
		*d = newDecimal(units.Lsh(units, digitBits).Add(units, big.NewInt(low)))
	}
}
