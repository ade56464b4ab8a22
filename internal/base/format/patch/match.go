package patch

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// Matching works as in rsync and xdelta. What the two values have in common at their ends is found by comparison. The
// rest of the source is divided into blocks, which are indexed by a hash. A window moves over the rest of the result,
// and wherever it shows a block, the match is extended in both directions.

const (
	blockBytes = 16
	// Every missesPerStride misses, the window's steps grow by two bytes, up to maxStride. Unrelated values are thus
	// given up quickly. The steps stay odd, so that the window still meets a block in a long match.
	missesPerStride = 256
	maxStride       = 31
	// A match is extended backwards over at most this much more than it has found, which keeps the work linear.
	maxLookBack = 1024
)

// Copy says that Size bytes of the result, at the offset To, are those of the source at the offset From.
type Copy struct{ To, From, Size int }

// FindCopies returns parts of result that source has too, in order. It gives up as soon as it has found more than
// maxNew bytes that source lacks.
func FindCopies(source, result []byte, maxNew int) (_ []Copy, ok bool) {
	head := CommonPrefix(source, result)
	tail := CommonSuffix(source[head:], result[head:])
	m := matcher{source: source, result: result[:len(result)-tail]}
	m.add(Copy{Size: head})
	if !m.scan(newIndex(source, head, len(source)-tail), head, maxNew) {
		return nil, false
	}
	m.add(Copy{To: len(result) - tail, From: len(source) - tail, Size: tail})
	return m.copies, len(result)-m.copied <= maxNew
}

type matcher struct {
	source, result []byte
	copies         []Copy
	copied         int // the sum of their sizes
}

// scan finds the matches from an offset on, and reports whether they have left at most maxNew bytes.
func (m *matcher) scan(blocks index, at, maxNew int) bool {
	for misses := 0; at+blockBytes <= len(m.result); {
		if at-m.copied > maxNew+maxStride*blockBytes { // a match may still be extended back over the last steps
			return false
		}
		from := blocks.find(m.result[at:])
		size := CommonPrefix(m.source[from:], m.result[at:])
		if size < blockBytes {
			at += min(1+2*(misses/missesPerStride), maxStride)
			misses++
			continue
		}
		before := CommonSuffix(m.source[:from], m.result[max(0, at-size-maxLookBack):at])
		m.add(Copy{To: at - before, From: from - before, Size: before + size})
		at, misses = at+size, 0
	}
	return true
}

// add appends a copy, which replaces those that it covers. In a list of similar records, the first blocks after a
// change match other records, and only a later block finds the right place.
func (m *matcher) add(next Copy) {
	for len(m.copies) > 0 {
		last := m.copies[len(m.copies)-1]
		if last.To < next.To {
			overlap := max(0, last.To+last.Size-next.To)
			next = Copy{To: next.To + overlap, From: next.From + overlap, Size: next.Size - overlap}
			break
		}
		m.copies, m.copied = m.copies[:len(m.copies)-1], m.copied-last.Size
	}
	if next.Size > 0 {
		m.copies, m.copied = append(m.copies, next), m.copied+next.Size
	}
}

// index maps the hash of a block to its offset. Of blocks that collide, it keeps the first.
type index []uint32

func newIndex(source []byte, from, to int) index {
	numBlocks := (to - from) / blockBytes
	x := make(index, 1<<bits.Len(uint(numBlocks)))
	for at := from + (numBlocks-1)*blockBytes; at >= from; at -= blockBytes {
		x[x.slot(source[at:])] = uint32(at)
	}
	return x
}

// find returns the offset of a block that may equal the start of window.
func (x index) find(window []byte) int { return int(x[x.slot(window)]) }

func (x index) slot(window []byte) uint64 {
	const first, second = 0x9e3779b97f4a7c15, 0xc2b2ae3d27d4eb4f
	hash := binary.LittleEndian.Uint64(window)*first + binary.LittleEndian.Uint64(window[8:blockBytes])*second
	return hash >> 40 & uint64(len(x)-1)
}

// longRun is compared at once, with the processor's vector instructions. The rest is compared in words, and then in bytes.
const longRun, wordBytes = 256, 8

// CommonPrefix returns the number of equal bytes at the start of a and b.
func CommonPrefix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for n+longRun <= most && a[n] == b[n] && bytes.Equal(a[n:n+longRun], b[n:n+longRun]) {
		n += longRun
	}
	for n+wordBytes <= most && binary.LittleEndian.Uint64(a[n:]) == binary.LittleEndian.Uint64(b[n:]) {
		n += wordBytes
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// CommonSuffix returns the number of equal bytes at their ends.
func CommonSuffix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	a, b = a[len(a)-most:], b[len(b)-most:]
	for n+longRun <= most && bytes.Equal(a[most-n-longRun:most-n], b[most-n-longRun:most-n]) {
		n += longRun
	}
	for n+wordBytes <= most && binary.LittleEndian.Uint64(a[most-n-wordBytes:]) == binary.LittleEndian.Uint64(b[most-n-wordBytes:]) {
		n += wordBytes
	}
	for n < most && a[most-n-1] == b[most-n-1] {
		n++
	}
	return n
}
