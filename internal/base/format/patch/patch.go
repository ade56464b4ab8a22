// Package patch encodes a value as its difference from another one, the source.
//
// A patch is only an encoding. Whoever receives one expands it at once, and asks for the whole value if that
// fails. The message or record that carries a patch names its source, such as by a dot. A patch that is
// damaged, or applied to another source, is recognized by the checksum of its result.
//
//	patch    kind of checksum, length of the source, length of the result, checksum, steps
//	step     number of new bytes, those bytes, number of bytes to copy, their offset in the source
//
// The kind is one byte, the checksum eight, and the numbers are unsigned varints. The steps end where the result
// is complete, so the last one may have no copy. The Python and JavaScript clients implement the same format,
// and testdata/vectors.json has examples for all three.
package patch

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/zeebo/xxh3"
)

// Design decisions.
//
// Why is the codec for patches our own?
//
// It encodes two changes in 100 kB as 40 bytes, in 40 µs. It is also small enough to write again for each client, so
// the clients need no dependencies. Rejected: Zstandard with the source as its dictionary, which was 14 to 65 times
// slower; trimming both ends, which fails when two places change; VCDIFF and Fossil's deltas, whose checksums have
// only 32 bits, and for which Python needs a C extension to be fast.
//
// Why is a patch only an encoding?
//
// Handlers see whole values even if those travel as patches, so no result depends on whether a patch was used.
// Rejected: replicating operations, as CRDTs do, because each type of data would need its own. Chains of patches on
// disk were rejected too, because one damaged record would lose the later values. So a key's current value is stored
// whole, or as one patch against an earlier one.

// MinBytes is the size of the smallest value for which callers should try a patch.
const MinBytes = 512

// The errors of Apply.
var (
	ErrMalformed = errors.New("the patch is malformed")
	ErrMismatch  = errors.New("the patch is damaged, or was made from another value")
	ErrTooLarge  = errors.New("the result of the patch is too large")
)

// Checksum is a kind of checksum. The numbers are part of the format.
type Checksum byte

const (
	// SHA256 is the first eight bytes of a SHA-256 hash. Clients use it, because every language has it.
	SHA256 Checksum = 1
	// XXH3 is the 64 bits of an XXH3 hash, big-endian. Nodes and devices use it, because it is ten times as fast.
	XXH3 Checksum = 2
)

const checksumBytes = 8

// Of returns the checksum of a value.
func (c Checksum) Of(value []byte) (sum [checksumBytes]byte) {
	if c == XXH3 {
		binary.BigEndian.PutUint64(sum[:], xxh3.Hash(value))
		return sum
	}
	hash := sha256.Sum256(value)
	return [checksumBytes]byte(hash[:])
}

// Make returns a patch that turns source into result, or nil if it would be larger than half of result. It takes
// time in proportion to the two values, and retains neither.
func Make(source, result []byte, c Checksum) []byte {
	copies, ok := FindCopies(source, result, len(result)/2)
	if !ok {
		return nil
	}
	sum := c.Of(result)
	p := append(make([]byte, 0, encodedSize(copies, len(result))), byte(c))
	p = append(appendNumbers(p, len(source), len(result)), sum[:]...)
	done := 0
	for _, cp := range copies {
		p = append(appendNumbers(p, cp.To-done), result[done:cp.To]...)
		p = appendNumbers(p, cp.Size, cp.From)
		done = cp.To + cp.Size
	}
	if done < len(result) {
		p = append(appendNumbers(p, len(result)-done), result[done:]...)
	}
	if len(p) > len(result)/2 {
		return nil
	}
	return p
}

// encodedSize estimates the size of a patch, with four bytes for each number.
func encodedSize(copies []Copy, resultBytes int) int {
	const numberBytes = 4
	n := 1 + checksumBytes + 3*numberBytes + resultBytes
	for _, cp := range copies {
		n += 3*numberBytes - cp.Size
	}
	return n
}

func appendNumbers(b []byte, numbers ...int) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// ResultBytes returns the size that a patch claims for its result. Callers check their limits against it.
func ResultBytes(p []byte) (int, error) {
	r := reader{rest: p}
	h := r.header()
	return h.resultBytes, r.err
}

// Apply returns the result of a patch, in new memory. It returns ErrTooLarge before it allocates more than maxBytes.
func Apply(source, p []byte, maxBytes int) ([]byte, error) {
	r := reader{rest: p}
	h, err := r.checkedHeader(len(source), maxBytes)
	if err != nil {
		return nil, err
	}
	result := make([]byte, 0, h.resultBytes)
	add := func(part []byte) { result = append(result, part...) }
	if err := r.steps(h, add, func(from, size int) { add(source[from : from+size]) }); err != nil {
		return nil, err
	}
	return h.verify(result)
}

type header struct {
	kind                     Checksum
	sourceBytes, resultBytes int
	sum                      [checksumBytes]byte
}

func (h header) verify(result []byte) ([]byte, error) {
	if h.kind.Of(result) != h.sum {
		return nil, ErrMismatch
	}
	return result, nil
}

// reader consumes a patch. After the first error, every read returns zero.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) header() (h header) {
	const maxLength = 1<<31 - 1
	if kind := r.bytes(1); r.err == nil {
		h.kind = Checksum(kind[0])
	}
	if h.kind != SHA256 && h.kind != XXH3 {
		r.err = ErrMalformed
	}
	h.sourceBytes, h.resultBytes = r.number(maxLength), r.number(maxLength)
	copy(h.sum[:], r.bytes(checksumBytes))
	return h
}

func (r *reader) checkedHeader(sourceBytes, maxBytes int) (header, error) {
	switch h := r.header(); {
	case r.err != nil:
		return h, r.err
	case h.resultBytes > maxBytes:
		return h, ErrTooLarge
	case h.sourceBytes != sourceBytes:
		return h, ErrMismatch
	default:
		return h, nil
	}
}

// steps reads the rest of the patch, and passes on the new bytes and the copies in their order.
func (r *reader) steps(h header, addNew func([]byte), addCopy func(from, size int)) error {
	for left := h.resultBytes; r.err == nil && left > 0; {
		added := r.bytes(r.number(left))
		addNew(added)
		if left -= len(added); left == 0 {
			break
		}
		size := r.number(min(left, h.sourceBytes))
		addCopy(r.number(h.sourceBytes-size), size)
		left -= size
	}
	if len(r.rest) > 0 {
		return ErrMalformed
	}
	return r.err
}

func (r *reader) number(most int) int {
	n, size := binary.Uvarint(r.rest)
	if r.err != nil || size <= 0 || n > uint64(most) {
		r.err = ErrMalformed
		return 0
	}
	r.rest = r.rest[size:]
	return int(n)
}

func (r *reader) bytes(n int) []byte {
	if r.err != nil || n > len(r.rest) {
		r.err = ErrMalformed
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}
