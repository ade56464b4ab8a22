package engine

import (
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/record"
)

// A chunk is a fastFrame because the codec would copy its answer two more times at the sender, and
// once more at the receiver.
var _ fastFrame = chunkFrame{}

// CBOR encodes false and true as the simple values 20 and 21 (RFC 8949, section 3.3).
const (
	cborSimple record.Kind = 7 << 5
	cborFalse              = 20
	cborTrue               = 21
)

func (f chunkFrame) sizeHint() int { return 8*record.MaxHead + len(f.ID.Table) + len(f.Answer) }

func (f chunkFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 7)
	b = record.Array.AppendHead(b, 3)
	b = append(record.Text.AppendHead(b, uint64(len(f.ID.Table))), f.ID.Table...)
	for _, n := range []uint64{f.ID.Epoch, uint64(f.ID.Index), f.Xfer, f.Step, f.Retirements} {
		b = record.Number.AppendHead(b, n)
	}
	b = appendCBORBool(appendCBORBool(b, f.Gone), f.Same)
	return append(record.AppendLength(b, record.Bytes, f.Answer), f.Answer...)
}

func appendCBORBool(b []byte, is bool) []byte {
	if is {
		return cborSimple.AppendHead(b, cborTrue)
	}
	return cborSimple.AppendHead(b, cborFalse)
}

// readChunk decodes a chunk that has an answer, which aliases body.
func readChunk(body []byte) (f chunkFrame, ok bool) {
	r := record.ItemsOf(body)
	r.Fields(7)
	r.Fields(3)
	f.ID.Table = string(r.Content(record.Text))
	r.Expect(utf8.ValidString(f.ID.Table))
	f.ID.Epoch, f.ID.Index = r.Number(), int(r.Head(record.Number, Partitions))
	f.Xfer, f.Step, f.Retirements = r.Number(), r.Number(), r.Number()
	r.Expect(r.Head(cborSimple, cborFalse) == cborFalse) // Gone
	r.Expect(r.Head(cborSimple, cborFalse) == cborFalse) // Same
	f.Answer = r.Content(record.Bytes)
	return f, r.Done()
}
