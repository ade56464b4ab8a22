package feed

// While people type, a device gets a small frame for each key, and most of it is as in the frame before: the names, the
// actors, and the beginnings of contexts and tokens. So a block may be sent as its differences from earlier ones.
//
//	block    the byte 1, and a stored block whose contents are steps
//	step     number of new bytes, those bytes, number of bytes to copy, their signed shift
//
// The last step may end after its new bytes. The bytes are copied from the window, which is the last WindowBytes of the
// contents of all earlier blocks of this kind. A block has a position there, which starts at 0 and advances with each
// byte that is produced. The shift is added to it before a copy, and so is 0 where a field has merely changed its value.
//
// A block copies only from blocks about the same key. Otherwise somebody who shares a document with Anna, and sees the size of
// her traffic, could type guesses at her private notes, and see which of them shorten her next block.
//
// Package patch looks only for long matches, and has a checksum. DEFLATE with a dictionary saves as much, but a core
// would need a compressor for each connection, and a browser cannot be given a dictionary.

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

const (
	// differencesMark starts such a block. It is the header of an empty DEFLATE stream, which does not exist.
	differencesMark = 1
	// minCopyBytes is the shortest copy that saves anything.
	minCopyBytes = 4
	hashBits     = 10
	// WindowBytes limits the window, and the contents of a block of differences.
	WindowBytes = 2 << 10
)

// Window is what both ends of a feed remember of its blocks of differences. The zero value is that of a new feed.
type Window struct {
	recent []byte
	// Only the sender uses these. The last numOfSubject bytes are about subject.
	subject      Subject
	numOfSubject int
}

// Subject is the only key of which a block has entries.
type Subject struct{ Table, Key string }

// AppendBlock appends the next block of differences. It must have at most WindowBytes.
func (w *Window) AppendBlock(b, contents []byte, subject Subject) []byte {
	if subject != w.subject {
		w.subject, w.numOfSubject = subject, 0
	}
	steps := w.appendSteps(make([]byte, 0, len(contents)/2), contents)
	w.add(contents)
	w.numOfSubject = min(w.numOfSubject+len(contents), len(w.recent))
	return AppendStoredBlock(append(b, differencesMark), steps)
}

func (w *Window) appendSteps(b, contents []byte) []byte {
	var latest [1 << hashBits]uint16 // the last position of each hash
	for i := w.firstOfSubject(); i+minCopyBytes <= len(w.recent); i++ {
		latest[hashOfStart(w.recent[i:])] = uint16(i)
	}
	done, position := 0, 0
	for i := 0; i+minCopyBytes <= len(contents); {
		from, hashed := position, int(latest[hashOfStart(contents[i:])])
		size := w.matchAt(from, contents[i:])
		if other := w.matchAt(hashed, contents[i:]); other > size {
			from, size = hashed, other
		}
		if size < minCopyBytes {
			i++
			position++
			continue
		}
		b = varfield.AppendText(b, contents[done:i])
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(size)), int64(from-position))
		i += size
		done, position = i, from+size
	}
	if done < len(contents) {
		b = varfield.AppendText(b, contents[done:])
	}
	return b
}

func (w *Window) firstOfSubject() int { return len(w.recent) - w.numOfSubject }

func hashOfStart(b []byte) uint32 {
	const goldenRatio = 2654435761 // Knuth's multiplicative hash
	return binary.LittleEndian.Uint32(b) * goldenRatio >> (32 - hashBits)
}

// matchAt returns how many of the first bytes of b the window has at a position.
func (w *Window) matchAt(position int, b []byte) (n int) {
	if position < w.firstOfSubject() {
		return 0
	}
	for position+n < len(w.recent) && n < len(b) && w.recent[position+n] == b[n] {
		n++
	}
	return n
}

// expand returns the contents of the next block of differences.
func (w *Window) expand(steps []byte) (contents []byte, _ error) {
	p := varfield.NewParser(steps, errTruncated)
	for position := int64(0); len(p.Left()) > 0 && p.Err() == nil; {
		added := p.Take(p.Number())
		contents = append(contents, added...)
		if len(p.Left()) > 0 {
			size := p.UpTo(WindowBytes)
			from := position + int64(len(added)) + p.Signed()
			if !p.Need(from >= 0 && from <= int64(len(w.recent))-size) {
				break
			}
			position = from + size
			contents = append(contents, w.recent[from:position]...)
		}
		p.Need(len(contents) <= WindowBytes)
	}
	if err := p.End(); err != nil {
		return nil, err
	}
	w.add(contents)
	return contents, nil
}

func (w *Window) add(contents []byte) {
	excess := max(len(w.recent)+len(contents)-WindowBytes, 0)
	w.recent = append(slices.Delete(w.recent, 0, excess), contents...)
}
