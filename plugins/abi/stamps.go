package abi

import (
	"encoding/binary"
	"slices"
)

// The sizes of the records of field stamps in bytes, and their bound.
const (
	ChangeBytes = 24
	StampBytes  = 40
	// MaxStamps is the most stamps that a frame has, and the most changes that a host reads.
	MaxStamps = 128

	stampsHeaderBytes = 8
)

// Offsets in a change, which is also the start of a stamp.
const (
	offChangePlace   = 0
	offChangeValue   = 8
	offChangeKind    = 16
	offStampTime     = 24
	offStampEarliest = 32
)

// ChangeKind says what an edit did at a place. When a key has too many stamps, those of additions and
// removals are dropped first.
type ChangeKind uint32

// The kinds of changes.
const (
	Changed ChangeKind = iota
	Added
	Removed
)

// Edited is the Value of a change at a place whose edits are merged, such as a sum. That change gets no stamp. The
// node notes its writer, who is told if the edit is lost.
const Edited uint64 = 0x646574696465766b

// Change is one difference between an edit's base and its value.
type Change struct {
	// Place and Value are the handler's own hashes of a place and of its new value.
	Place, Value uint64
	Kind         ChangeKind
}

// Stamp is the newest known change of a place.
type Stamp struct {
	Change

	// Time is the time of the edit, comparable with a Sibling's. A write that is retried gets a later time
	// with each attempt, and Earliest is the earliest that the edit may have seen, or else Time.
	Time, Earliest uint64
}

// EncodeChanges returns the output of list_changes, for a guest.
func EncodeChanges(changes []Change) []byte {
	out := make([]byte, ChangeBytes*len(changes))
	for i, c := range changes {
		c.encode(out[ChangeBytes*i:])
	}
	return out
}

// DecodeChanges reads the output of a successful list_changes from the guest's memory. frame is the frame's
// address. Only the first MaxStamps changes count, and of those the first for each place. It returns
// ErrPointer or ErrChange if the output violates the ABI.
func DecodeChanges(memory []byte, frame uint32) ([]Change, error) {
	if uint64(frame)+HeaderBytes > uint64(len(memory)) {
		return nil, explain(ErrPointer, "frame at", uint64(frame))
	}
	out, err := slice(memory, memory[frame+OffOut:])
	if err != nil {
		return nil, err
	}
	if len(out)%ChangeBytes != 0 {
		return nil, explain(ErrChange, "bytes", uint64(len(out)))
	}
	var changes []Change
	for i := range min(len(out)/ChangeBytes, MaxStamps) {
		c := decodeChange(out[ChangeBytes*i:])
		if c.Kind > Removed {
			return nil, explain(ErrChange, "kind", uint64(c.Kind))
		}
		if !slices.ContainsFunc(changes, func(earlier Change) bool { return earlier.Place == c.Place }) {
			changes = append(changes, c)
		}
	}
	return changes, nil
}

func (c Change) encode(record []byte) {
	binary.LittleEndian.PutUint64(record[offChangePlace:], c.Place)
	binary.LittleEndian.PutUint64(record[offChangeValue:], c.Value)
	binary.LittleEndian.PutUint64(record[offChangeKind:], uint64(c.Kind))
}

func decodeChange(record []byte) Change {
	return Change{
		Place: binary.LittleEndian.Uint64(record[offChangePlace:]),
		Value: binary.LittleEndian.Uint64(record[offChangeValue:]),
		Kind:  ChangeKind(binary.LittleEndian.Uint32(record[offChangeKind:])),
	}
}

// encodeStamps writes the stamps with their header at the start of buf.
func (f *Frame) encodeStamps(buf []byte) {
	binary.LittleEndian.PutUint32(buf, uint32(len(f.Stamps)))
	binary.LittleEndian.PutUint32(buf[4:], uint32(f.Edit))
	for i, s := range f.Stamps {
		record := buf[stampsHeaderBytes+StampBytes*i:]
		s.encode(record)
		binary.LittleEndian.PutUint64(record[offStampTime:], s.Time)
		binary.LittleEndian.PutUint64(record[offStampEarliest:], s.Earliest)
	}
}

// decodeStamps reads what encodeStamps wrote. f already has its versions.
func (f *Frame) decodeStamps(buf []byte) error {
	if len(buf) < stampsHeaderBytes {
		return explain(ErrFrame, "bytes of stamps", uint64(len(buf)))
	}
	n, edit := uint64(binary.LittleEndian.Uint32(buf)), uint64(binary.LittleEndian.Uint32(buf[4:]))
	if n == 0 || stampsHeaderBytes+StampBytes*n > uint64(len(buf)) {
		return explain(ErrFrame, "stamps", n)
	}
	if edit >= uint64(len(f.Versions)) {
		return explain(ErrFrame, "edit", edit)
	}
	f.Edit = int(edit)
	f.Stamps = make([]Stamp, n)
	for i := range f.Stamps {
		record := buf[stampsHeaderBytes+StampBytes*i:]
		f.Stamps[i] = Stamp{
			Change:   decodeChange(record),
			Time:     binary.LittleEndian.Uint64(record[offStampTime:]),
			Earliest: binary.LittleEndian.Uint64(record[offStampEarliest:]),
		}
	}
	return nil
}
