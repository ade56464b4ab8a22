package abi

import "encoding/binary"

// MaxFields is the most changes that a write lists, and the most members.
const MaxFields = 256

// The sizes of a write's record and of one field, and the offsets in them.
const (
	writeBytes = 40
	fieldBytes = 24

	offWriteUser    = 0
	offWriteRole    = 8
	offWriteClaims  = 16
	offWriteFlags   = 24
	offWriteChanges = 28
	offWriteMembers = 32

	offFieldBefore = 8
	offFieldAfter  = 16

	flagEndUser = 1
)

// CheckedWrite is what check_write gets besides the value before and after a write, which are the frame's base and its one version.
type CheckedWrite struct {
	// User is the writer's name, which is empty in a cluster without users. Role is their role in the key's space or record, or empty.
	User, Role []byte
	// Claims is a JSON object with the claims of an end user's token, or empty.
	Claims    []byte
	IsEndUser bool
	// Changes are the places at which the two values differ. None is within another.
	Changes []Field
	// Members are the members of the top-level object, changed or not. They let a check read one without parsing the
	// whole value. The list is complete or empty.
	Members []Field
}

// Field is one place of a JSON document.
type Field struct {
	// Pointer is a JSON Pointer.
	Pointer []byte
	// Before and After say where the place is in the value before and after the write.
	Before, After Span
}

// Span is a part of a value. Len is 0 if the value lacks the place.
type Span struct{ Offset, Len uint32 }

// In returns the part of value, or nil if there is none.
func (s Span) In(value []byte) []byte {
	end := uint64(s.Offset) + uint64(s.Len)
	if s.Len == 0 || end > uint64(len(value)) {
		return nil
	}
	return value[s.Offset:end:end]
}

func (s Span) word() uint64 { return uint64(s.Offset) | uint64(s.Len)<<32 }

func (w *CheckedWrite) recordBytes() int {
	return writeBytes + fieldBytes*(len(w.Changes)+len(w.Members))
}

// blobBytes returns the size of what the record points to.
func (w *CheckedWrite) blobBytes() uint64 {
	size := align(uint64(len(w.User))) + align(uint64(len(w.Role))) + align(uint64(len(w.Claims)))
	for _, fields := range [][]Field{w.Changes, w.Members} {
		for i := range fields {
			size += align(uint64(len(fields[i].Pointer)))
		}
	}
	return size
}

// write fills the record at an offset, and writes what it points to as blob does.
func (w writer) write(off int, write *CheckedWrite, at int) int {
	record := w.buf[off:]
	clear(record[:writeBytes])
	at = w.blob(record[offWriteUser:], write.User, at)
	at = w.blob(record[offWriteRole:], write.Role, at)
	at = w.blob(record[offWriteClaims:], write.Claims, at)
	if write.IsEndUser {
		record[offWriteFlags] = flagEndUser
	}
	binary.LittleEndian.PutUint32(record[offWriteChanges:], uint32(len(write.Changes)))
	binary.LittleEndian.PutUint32(record[offWriteMembers:], uint32(len(write.Members)))
	record = record[writeBytes:]
	for _, fields := range [][]Field{write.Changes, write.Members} {
		for _, field := range fields {
			at = w.blob(record, field.Pointer, at)
			binary.LittleEndian.PutUint64(record[offFieldBefore:], field.Before.word())
			binary.LittleEndian.PutUint64(record[offFieldAfter:], field.After.word())
			record = record[fieldBytes:]
		}
	}
	return at
}

func (r *reader) write(off int) *CheckedWrite {
	if off+writeBytes > len(r.buf) {
		r.err = explain(ErrFrame, "write at", uint64(off))
		return nil
	}
	numChanges := uint64(r.u32(off + offWriteChanges))
	numFields := numChanges + uint64(r.u32(off+offWriteMembers))
	if uint64(off+writeBytes)+fieldBytes*numFields > uint64(len(r.buf)) {
		r.err = explain(ErrFrame, "fields", numFields)
		return nil
	}
	fields := make([]Field, numFields)
	for i := range fields {
		at := off + writeBytes + fieldBytes*i
		fields[i] = Field{
			Pointer: r.bytes(at),
			Before:  Span{r.u32(at + offFieldBefore), r.u32(at + offFieldBefore + 4)},
			After:   Span{r.u32(at + offFieldAfter), r.u32(at + offFieldAfter + 4)},
		}
	}
	return &CheckedWrite{
		User: r.bytes(off + offWriteUser), Role: r.bytes(off + offWriteRole), Claims: r.bytes(off + offWriteClaims),
		IsEndUser: r.u32(off+offWriteFlags)&flagEndUser != 0,
		Changes:   fields[:numChanges:numChanges], Members: fields[numChanges:],
	}
}
