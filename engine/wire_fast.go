package engine

import (
	"unicode/utf8"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/record"
)

// fastFrame is a frame on the hot path of every write. It encodes itself without reflection, to the
// same bytes as the codec.
// A faster format would not be understood by older nodes.
type fastFrame interface {
	// sizeHint estimates the encoded size.
	sizeHint() int
	appendTo(b []byte) []byte
}

// maxFastItems bounds the lists that the fast decoders accept.
const maxFastItems = 256

// onFast is on for frames that have a fast decoder for their common form. The codec decodes or
// refuses all other forms.
func onFast[T any](c *Core, read func([]byte) (T, bool), do func(clock.Actor, T) error) receiver {
	unusual := on(c, do)
	return func(from clock.Actor, body []byte) error {
		if f, ok := read(body); ok {
			return do(from, f)
		}
		return unusual(from, body)
	}
}

func (f mutationsFrame) sizeHint() int {
	n := 3 * record.MaxHead
	for _, g := range f.Groups {
		n += 2*record.MaxHead + len(g.ID.Table) + len(g.Delta)
	}
	return n
}

func (f mutationsFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 3)
	b = record.Number.AppendHead(b, f.Sequence)
	b = record.Number.AppendHead(b, f.Retirements)
	b = record.AppendLength(b, record.Array, f.Groups)
	for _, g := range f.Groups {
		b = record.Array.AppendHead(b, 2)
		b = record.Array.AppendHead(b, 3)
		b = append(record.Text.AppendHead(b, uint64(len(g.ID.Table))), g.ID.Table...)
		b = record.Number.AppendHead(b, g.ID.Epoch)
		b = record.Number.AppendHead(b, uint64(g.ID.Index))
		b = append(record.AppendLength(b, record.Bytes, g.Delta), g.Delta...)
	}
	return b
}

func readMutations(body []byte) (f mutationsFrame, ok bool) {
	r, table := record.ItemsOf(body), ""
	r.Fields(3)
	f.Sequence, f.Retirements = r.Number(), r.Number()
	f.Groups = make([]mutationGroup, r.Head(record.Array, maxFastItems))
	for i := range f.Groups {
		r.Fields(2)
		r.Fields(3)
		if name := r.Content(record.Text); string(name) != table && r.Expect(utf8.Valid(name)) {
			table = string(name)
		}
		g := &f.Groups[i]
		g.ID.Table, g.ID.Epoch, g.ID.Index = table, r.Number(), int(r.Head(record.Number, Partitions))
		g.Delta = r.Content(record.Bytes)
	}
	return f, r.Done()
}

func (f ackFrame) sizeHint() int { return record.MaxHead * (1 + len(f.Acks)) }

func (f ackFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 1)
	b = record.AppendLength(b, record.Array, f.Acks)
	for _, a := range f.Acks {
		b = record.Array.AppendHead(b, 2)
		b = record.Number.AppendHead(b, a.Sequence)
		b = record.AppendLength(b, record.Array, a.Skipped)
		for _, group := range a.Skipped {
			b = record.Number.AppendHead(b, uint64(group))
		}
	}
	return b
}

func readAcks(body []byte) (f ackFrame, ok bool) {
	r := record.ItemsOf(body)
	r.Fields(1)
	f.Acks = make([]frameAcked, r.Head(record.Array, maxFastItems))
	for i := range f.Acks {
		r.Fields(2)
		f.Acks[i].Sequence = r.Number()
		r.Null() // nothing is skipped
	}
	return f, r.Done()
}
