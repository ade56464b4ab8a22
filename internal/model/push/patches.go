package push

// Patches. A device's write has a value and a base, which usually differ little, and the core usually has the base.
// So a device tries these encodings in turn, and moves to the next when a write is answered with [Unexpanded]:
//
//  1. It names the base, and sends the value as a patch against it if that saves enough.
//  2. It sends the value, and the base as a patch against that.
//  3. It sends both.
//
// The name of a base is its checksum and its length. The core looks for it among the values that the write's context
// names, and expands the write before it does anything else with it. So all encodings have the same ID and result.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// Encoding says what the Value and Base of a write contain.
type Encoding uint8

// The encodings. Their numbers are part of the format.
const (
	// Whole means that neither is a patch.
	Whole Encoding = iota
	// PatchedBase has a patch against the value in Base.
	PatchedBase
	// NamedBase has the name of the base in Base.
	NamedBase
	// PatchedValue has that too, and a patch against the base in Value.
	PatchedValue
)

var errNoBase = errors.New("the node does not have the base of the write")

const checksumBytes = 8

// WriteID identifies a write that has been sent.
type WriteID struct {
	Device DeviceID
	Number uint64
}

// ID returns the write's ID.
func (w *Write) ID() WriteID { return WriteID{w.Device, w.Number} }

// ContentID identifies a write together with its value. The correction of a refused write has the same WriteID and
// base, but must not be sent with that write's patch or upload.
type ContentID struct {
	write    WriteID
	value    string
	isDelete bool
}

// ContentID returns the write's ContentID.
func (w *Write) ContentID() ContentID { return ContentID{w.ID(), string(nameOf(w.Value)), w.IsDelete} }

// Patcher chooses the encodings of one device's writes. The zero value is ready.
type Patcher struct {
	// MinBytes is the size of the smallest base that is not sent whole. Zero means patch.MinBytes.
	MinBytes int

	chosen map[ContentID]encoded
}

// encoded has the fields of a write that depend on its encoding.
type encoded struct {
	encoding    Encoding
	value, base []byte
}

// Encode returns the writes as they should be sent. It forgets all others, so pass it all writes that are due.
func (p *Patcher) Encode(writes []Write) []Write {
	sent, before := writes, p.chosen
	p.chosen = nil
	for i := range writes {
		w := &writes[i]
		if len(w.Base) < p.minBytes() {
			continue
		}
		if p.chosen == nil {
			p.chosen, sent = map[ContentID]encoded{}, append([]Write(nil), writes...)
		}
		e, isChosen := before[w.ContentID()]
		if !isChosen {
			e = withNamedBase(w)
		}
		p.chosen[w.ContentID()] = e
		sent[i].Encoding, sent[i].Value, sent[i].Base = e.encoding, e.value, e.base
	}
	return sent
}

func (p *Patcher) minBytes() int {
	if p.MinBytes == 0 {
		return patch.MinBytes
	}
	return p.MinBytes
}

// Answer chooses the next encoding for the writes that a core could not expand. It returns the other writes of the
// request, which has them whole, and their answers. A write that was sent whole is always among those.
func (p *Patcher) Answer(r Request, answers []Answer) (Request, []Answer) {
	if len(p.chosen) == 0 {
		return r, answers
	}
	var rest Request
	var restAnswers []Answer
	for i, a := range answers[:min(len(answers), len(r.Writes))] {
		w := &r.Writes[i]
		switch was := p.chosen[w.ContentID()].encoding; {
		case a.Outcome != Unexpanded, was == Whole:
			rest.Writes, restAnswers = append(rest.Writes, *w), append(restAnswers, a)
		case was == PatchedBase:
			p.chosen[w.ContentID()] = encoded{Whole, w.Value, w.Base}
		default:
			p.chosen[w.ContentID()] = withPatchedBase(w)
		}
	}
	return rest, restAnswers
}

func withNamedBase(w *Write) encoded {
	if p := patch.Make(w.Base, w.Value, patch.XXH3); p != nil {
		return encoded{PatchedValue, p, nameOf(w.Base)}
	}
	return encoded{NamedBase, w.Value, nameOf(w.Base)}
}

func withPatchedBase(w *Write) encoded {
	if p := patch.Make(w.Value, w.Base, patch.XXH3); p != nil {
		return encoded{PatchedBase, w.Value, p}
	}
	return encoded{Whole, w.Value, w.Base}
}

func nameOf(base []byte) []byte {
	sum := patch.XXH3.Of(base)
	return binary.AppendUvarint(sum[:], uint64(len(base)))
}

// HasPatches reports whether a request has a write that is not Whole.
func (r Request) HasPatches() bool {
	for i := range r.Writes {
		if r.Writes[i].Encoding != Whole {
			return true
		}
	}
	return false
}

// ExpandedBytes returns an upper bound on the memory that expanding all writes takes. Error: ErrMalformed, if the whole
// writes would not have fitted into a message.
func (r Request) ExpandedBytes() (n int, _ error) {
	for i := range r.Writes {
		if w := &r.Writes[i]; w.Encoding != Whole {
			n += w.ValueBytes() + w.BaseBytes()
		}
		if n > MaxMessageBytes {
			return 0, fmt.Errorf("%w: its patches stand for more than %d bytes", ErrMalformed, MaxMessageBytes)
		}
	}
	return n, nil
}

// ValueBytes returns the size of the expanded value, or zero if Expand will refuse it without allocating.
func (w *Write) ValueBytes() int {
	if w.Encoding == PatchedValue {
		return resultBytes(w.Value, MaxValueAfter(w.BaseBytes()))
	}
	return len(w.Value)
}

// BaseBytes is ValueBytes for the base.
func (w *Write) BaseBytes() int {
	if w.Encoding == Whole {
		return len(w.Base)
	}
	if w.Encoding == PatchedBase {
		return resultBytes(w.Base, kv.MaxValueBytes)
	}
	if size, _ := binary.Uvarint(w.Base[min(checksumBytes, len(w.Base)):]); size <= kv.MaxValueBytes {
		return int(size)
	}
	return 0
}

func resultBytes(p []byte, limit int) int {
	if size, err := patch.ResultBytes(p); err == nil && size <= limit {
		return size
	}
	return 0
}

// Expand makes a write Whole. findBase returns a value of the write's key for which isBase is true, or nil. After an
// error the write must be answered with [Unexpanded].
func (w *Write) Expand(findBase func(isBase func([]byte) bool) []byte) (err error) {
	value, base := w.Value, w.Base
	switch w.Encoding {
	case Whole:
	case PatchedBase:
		base, err = patch.Apply(value, base, kv.MaxValueBytes)
	case NamedBase, PatchedValue:
		name, size := w.Base, w.BaseBytes()
		if base = findBase(func(b []byte) bool { return len(b) == size && bytes.Equal(nameOf(b), name) }); base == nil {
			return errNoBase
		}
		if w.Encoding == PatchedValue {
			value, err = patch.Apply(base, value, MaxValueAfter(size))
		}
	}
	if err != nil {
		return fmt.Errorf("expand the write: %w", err)
	}
	w.Encoding, w.Value, w.Base = Whole, value, base
	return nil
}
