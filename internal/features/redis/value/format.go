package value

// The stored form, "redis" 1.
//
// Numbers are little-endian and have eight bytes, unless they are marked as varints.
//
//	typed value   prefix, kind (1 byte), created, cleared, body
//	string        its bytes
//	counter       lines: origin, first, last, created, sum
//	hash, set     number of writers (varint), writers: origin, first, last
//	              number of fields (varint), the end offset of each field (4 bytes), fields by name
//	field         length of the name (varint), name, entries
//	entry         index of the writer, stamp - first, created - first, length (all varints), stored value
//
// A value may also have notes (notes.go). A counter with decimals has a kind of its own, so that earlier
// releases do not take it for an integer. Whatever is not a well-formed typed value is a string.
// Fields are decoded on demand, and a damaged one reads as empty.

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

const (
	// prefix ends with the format's version. No UTF-8 text begins with it.
	prefix      = "\xff\x00kvR\x01"
	headerBytes = len(prefix) + 1 + 2*8
	writerBytes = 3 * 8
	lineBytes   = writerBytes + 2*8
	offsetBytes = 4
	// decimalCounter is stored in place of the kind Counter.
	decimalCounter = byte(Set) + 1
)

// Stored is one version of a key, as a table has it.
type Stored struct {
	Bytes     []byte
	IsDeleted bool
	// Stamp is the version's timestamp, or 0 in a strong table.
	Stamp clock.Timestamp
	// Expires is as in Value.
	Expires int64
}

// IsTyped reports whether stored bytes may be something other than a plain string.
func IsTyped(stored []byte) bool {
	return len(stored) >= len(prefix) && string(stored[:len(prefix)]) == prefix
}

// Escape returns the stored form of a string, which is nearly always the string itself.
func Escape(text []byte) []byte { return new(NewString(text)).Encode().Bytes }

// Decode returns the value of one version.
func Decode(s Stored) Value {
	v := NewString(s.Bytes)
	if s.IsDeleted {
		v = Deleted()
	} else if IsTyped(s.Bytes) && len(s.Bytes) >= headerBytes {
		if typed, ok := decodeTyped(v.text); ok {
			v = typed
		}
	}
	v.stampIfNew(s.Stamp)
	v.Expires = s.Expires
	return v
}

func decodeTyped(stored []byte) (_ Value, ok bool) {
	r := reader{rest: stored[len(prefix)+1:]}
	v := Value{Kind: Kind(stored[len(prefix)]), Created: r.stamp()}
	if v.Cleared = min(r.stamp(), v.Created); byte(v.Kind) == decimalCounter {
		v.Kind = Counter
	}
	switch v.Kind {
	case String:
		v.text = r.rest
	case Counter:
		v.readLinesAndNotes(&r)
	case Hash, Set:
		v.fields = r.collection()
		v.readLinesAndNotes(&reader{rest: r.rest})
	case Absent, Tombstone:
		return v, false
	}
	return v, !r.isBad && v.Kind <= Set
}

// Encode is the inverse of Decode.
func (v *Value) Encode() Stored { return v.EncodeIn(new([]byte)) }

// EncodeIn is like Encode, but appends a typed value to a buffer, and returns that part of it.
func (v *Value) EncodeIn(buffer *[]byte) Stored {
	switch {
	case v.Kind == Absent || v.Kind == Tombstone && v.history == nil:
		return Stored{IsDeleted: true, Stamp: v.Cleared}
	case v.Kind == String && v.Created == 0 && !IsTyped(v.text):
		return Stored{Bytes: v.text, Expires: v.Expires}
	}
	start := len(*buffer)
	b := append(slices.Grow(*buffer, headerBytes+v.Size()), prefix...)
	if v.fields == nil && !v.IsString() {
		b = append(appendFixed(append(b, byte(Set)), v.Created, v.Cleared), 0, 0) // no writers, no fields
		b = appendNote(b, kindTag, uint64(v.Kind), 0)
	} else {
		b = append(appendFixed(append(b, v.storedKind()), v.Created, v.Cleared), v.text...)
	}
	if c := v.fields; c != nil {
		b = binary.AppendUvarint(b, uint64(len(c.writers)))
		for _, w := range c.writers {
			b = w.appendTo(b)
		}
		b = c.appendFields(binary.AppendUvarint(b, uint64(c.count)))
	}
	if v.Kind != String {
		b = v.appendLinesAndNotes(b)
	}
	*buffer = b
	return Stored{Bytes: slices.Clip(b[start:]), Expires: v.Expires}
}

func (v *Value) storedKind() byte {
	if v.hasDecimals() {
		return decimalCounter
	}
	return byte(v.Kind)
}

// Size returns the length of a string, or about that of another value's stored form.
func (v *Value) Size() int {
	if v.Kind == String {
		return len(v.text)
	}
	size := (len(v.lines) + v.numNotes()) * lineBytes
	if c := v.fields; c != nil {
		size += 2*binary.MaxVarintLen32 + len(c.writers)*writerBytes + c.count*offsetBytes + c.recordBytes
	}
	return size
}

func (w writer) appendTo(b []byte) []byte {
	return appendFixed(b, w.origin, uint64(w.first), uint64(w.last))
}

func appendFixed[T ~uint64](b []byte, numbers ...T) []byte {
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func appendSized(b, content []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(content))), content...)
}

// encodeField returns the record of a field, whose entries are all by the collection's writers.
func (c *collection) encodeField(name []byte, entries ...entry) []byte {
	b := appendSized(make([]byte, 0, len(name)+len(entries[0].stored)+3*binary.MaxVarintLen64), name)
	for _, e := range entries {
		b = binary.AppendUvarint(b, uint64(c.indexOf(e.writerID)))
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(e.stamp-e.first)), int64(e.created-e.first))
		b = appendSized(b, e.stored)
	}
	return b
}

// decodeField appends the entries of a record to the given ones.
func (c *collection) decodeField(record []byte, entries []entry) []entry {
	r := reader{rest: record}
	for r.sized(); len(r.rest) > 0; {
		index, stamp, created, stored := r.uvarint(), r.uvarint(), r.varint(), r.sized()
		if r.isBad || index >= uint64(len(c.writers)) {
			break
		}
		w := c.writers[index].writerID
		entries = append(entries, entry{dot{w, w.first + clock.Timestamp(stamp)}, w.first + clock.Timestamp(created), stored})
	}
	return entries
}

func nameOf(record []byte) []byte { return (&reader{rest: record}).sized() }

// reader decodes untrusted bytes. After an error it has none left, and returns zeros.
type reader struct {
	rest  []byte
	isBad bool
}

func (r *reader) take(n uint64) (taken []byte) {
	if n > uint64(len(r.rest)) {
		*r = reader{isBad: true}
		return nil
	}
	taken, r.rest = slices.Clip(r.rest[:n]), r.rest[n:]
	return taken
}

func (r *reader) fixed() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		*r = reader{isBad: true}
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) varint() int64 {
	n, _ := binary.Varint(r.rest)
	r.uvarint() // it has the same length
	return n
}

func (r *reader) sized() []byte          { return r.take(r.uvarint()) }
func (r *reader) stamp() clock.Timestamp { return clock.Timestamp(r.fixed()) }
func (r *reader) writer() writer         { return writer{writerID{r.fixed(), r.stamp()}, r.stamp()} }

func (r *reader) collection() *collection {
	c := &collection{}
	for n := r.uvarint(); n > 0 && !r.isBad; n-- {
		c.writers = append(c.writers, r.writer())
	}
	c.ends = r.take(r.uvarint() * offsetBytes)
	c.records, c.count = r.rest, c.numStored()
	c.records = r.take(uint64(c.offset(c.count)))
	c.recordBytes = len(c.records)
	return c
}
