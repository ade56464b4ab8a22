package record

import (
	"encoding/binary"
	"math"
)

// Kind is the major type of a CBOR data item (RFC 8949, section 3.1).
type Kind byte

// The kinds of items.
const (
	Number Kind = 0 << 5
	Bytes  Kind = 2 << 5
	Text   Kind = 3 << 5
	Array  Kind = 4 << 5
)

const (
	// Null is the encoding of a nil slice.
	Null = 0xf6
	// MaxHead is the maximum size of an item's head in bytes.
	MaxHead = 9
	// oneByte means that a one-byte argument follows. The next three values mean 2, 4 and 8 bytes.
	oneByte = 24
)

// AppendHead appends an item's head in its shortest form. n is the number itself, or the length of
// the content that follows.
func (k Kind) AppendHead(b []byte, n uint64) []byte {
	switch {
	case n < oneByte:
		return append(b, byte(k)|byte(n))
	case n <= math.MaxUint8:
		return append(b, byte(k)|oneByte, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, byte(k)|(oneByte+1)), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, byte(k)|(oneByte+2)), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, byte(k)|(oneByte+3)), n)
}

// AppendLength appends the head of a slice, or Null if it is nil.
func AppendLength[T any](b []byte, k Kind, s []T) []byte {
	if s == nil {
		return append(b, Null)
	}
	return k.AppendHead(b, uint64(len(s)))
}

// Items reads a sequence of items whose types the caller knows. After the first mismatch, every
// read returns zero and Done reports false.
type Items struct {
	rest   []byte
	failed bool
}

// ItemsOf returns a reader for b.
func ItemsOf(b []byte) Items { return Items{rest: b} }

// Head reads a head of kind k and returns its number or length, which must not exceed limit.
func (r *Items) Head(k Kind, limit uint64) uint64 {
	if !r.Expect(len(r.rest) > 0 && r.rest[0]^byte(k) <= oneByte+3) {
		return 0
	}
	n := uint64(r.take(1)[0] ^ byte(k))
	if n >= oneByte {
		argument := r.take(1 << (n - oneByte))
		n = 0
		for _, b := range argument {
			n = n<<8 | uint64(b)
		}
	}
	if !r.Expect(n <= limit) {
		return 0
	}
	return n
}

// Number reads an unsigned integer.
func (r *Items) Number() uint64 { return r.Head(Number, math.MaxUint64) }

// Fields reads the head of a struct that has n fields.
func (r *Items) Fields(n uint64) { r.Expect(r.Head(Array, n) == n) }

// Content reads a byte string or a text string. The result aliases the input.
func (r *Items) Content(k Kind) []byte { return r.take(int(r.Head(k, uint64(len(r.rest))))) }

// Null reads a nil slice.
func (r *Items) Null() {
	b := r.take(1)
	r.Expect(len(b) == 1 && b[0] == Null)
}

// Expect marks the input as invalid unless ok is true, and reports whether it is still valid.
func (r *Items) Expect(ok bool) bool {
	r.failed = r.failed || !ok
	return !r.failed
}

// Done reports whether the input was valid and has been consumed completely.
func (r *Items) Done() bool { return r.Expect(len(r.rest) == 0) }

func (r *Items) take(n int) (b []byte) {
	if r.Expect(n <= len(r.rest)) {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}
