package abi

import "encoding/binary"

// The optional exports that clients call. Each is a function (frame i32) -> i32 that returns
// StatusDone, or a negative number to refuse the call.
const (
	// ExportCommand may change the keys.
	ExportCommand = "command"
	// ExportQuery only reads them.
	ExportQuery = "query"
)

// The statuses of a function. Any negative number is a refusal.
const (
	// StatusDone: reply is the reply, and the records' actions apply.
	StatusDone Status = 0
	// StatusRefused: reply says why. Nothing is written.
	StatusRefused Status = -1
)

// Offsets in a function's frame and in one record of it. The other offsets in the header are those
// of a conflict, whose configuration is at OffArg too.
const (
	OffRecords = 4
	OffArg     = 16
	OffArgLen  = 20

	OffRecordKey      = 0
	OffRecordKeyLen   = 4
	OffRecordValue    = 8
	OffRecordValueLen = 12
	OffRecordFlags    = 16
	OffRecordAction   = 20
	OffRecordTTL      = 24
)

// RecordBytes is the size of a record.
const RecordBytes = 32

// FlagAbsent marks a record whose key does not exist.
const FlagAbsent = 1

// MaxTTL is the longest time to live in milliseconds: 100 years of 365 days.
const MaxTTL uint64 = 100 * 365 * 24 * 60 * 60 * 1000

// Action is what a command does to one key.
type Action uint32

// The actions.
const (
	// ActionKeep leaves the key unchanged.
	ActionKeep Action = 0
	// ActionSet sets the value. An existing key keeps its expiry time, and a new key gets the
	// table's time to live.
	ActionSet Action = 1
	// ActionDelete deletes the key.
	ActionDelete Action = 2
	// ActionSetWithTTL sets the value and the time to live.
	ActionSetWithTTL Action = 3
)

// FunctionFrame is the input of one call of a function.
type FunctionFrame struct {
	Arg []byte
	// Now is the cluster's time in Unix milliseconds. It may step back between calls.
	Now uint64
	// Seed is random for each call.
	Seed uint64
	// Records has one element for each key of the call, in order.
	Records []Record
}

// Record is a key as a function finds it. Its slices are owned by the creator of the frame.
type Record struct {
	Key, Value []byte
	// IsAbsent marks a key that does not exist, whose Value is empty.
	IsAbsent bool
	// TTL is the time left in milliseconds, or 0 if the key never expires.
	TTL uint64
}

// Size returns how many bytes Encode writes. It may exceed what a guest can address; the caller
// checks that.
func (f *FunctionFrame) Size() uint64 {
	size := align(HeaderBytes + RecordBytes*uint64(len(f.Records)) + uint64(len(f.Arg)))
	for i := range f.Records {
		size += align(uint64(len(f.Records[i].Key))) + align(uint64(len(f.Records[i].Value)))
	}
	return size
}

// Encode writes the frame as [Frame.Encode] does. Every action is ActionKeep.
func (f *FunctionFrame) Encode(buf []byte, addr uint32) {
	header, w := (*[HeaderBytes]byte)(buf), writer{buf: buf, addr: addr}
	*header = [HeaderBytes]byte{}
	at := w.blob(header[OffArg:], f.Arg, HeaderBytes+RecordBytes*len(f.Records))
	for i := range f.Records {
		at = w.record(HeaderBytes+RecordBytes*i, &f.Records[i], at)
	}
	if at > len(buf) || uint64(addr)+uint64(at) > 1<<32 {
		panic("abi: frame does not fit its buffer")
	}
	binary.LittleEndian.PutUint32(header[OffSize:], uint32(at))
	binary.LittleEndian.PutUint32(header[OffRecords:], uint32(len(f.Records)))
	binary.LittleEndian.PutUint64(header[OffNow:], f.Now)
	binary.LittleEndian.PutUint64(header[OffSeed:], f.Seed)
}

// record fills the record at an offset, and writes its key and value as blob does.
func (w writer) record(off int, r *Record, at int) int {
	record := (*[RecordBytes]byte)(w.buf[off:])
	flags := uint32(0)
	if r.IsAbsent {
		flags = FlagAbsent
	}
	binary.LittleEndian.PutUint32(record[OffRecordFlags:], flags)
	binary.LittleEndian.PutUint32(record[OffRecordAction:], uint32(ActionKeep))
	binary.LittleEndian.PutUint64(record[OffRecordTTL:], r.TTL)
	at = w.blob(record[OffRecordKey:], r.Key, at)
	return w.blob(record[OffRecordValue:], r.Value, at)
}

// DecodeFunction reads a function's frame as [Decode] reads a conflict.
func DecodeFunction(buf []byte, addr uint32) (FunctionFrame, error) {
	r, err := newReader(buf, addr)
	if err != nil {
		return FunctionFrame{}, err
	}
	n := r.u32(OffRecords)
	if uint64(n) > uint64(len(r.buf)-HeaderBytes)/RecordBytes {
		return FunctionFrame{}, explain(ErrFrame, "records", uint64(n))
	}
	f := FunctionFrame{Arg: r.bytes(OffArg), Now: r.u64(OffNow), Seed: r.u64(OffSeed), Records: make([]Record, n)}
	for i := range f.Records {
		off := HeaderBytes + RecordBytes*i
		f.Records[i] = Record{
			Key:      r.bytes(off + OffRecordKey),
			Value:    r.bytes(off + OffRecordValue),
			IsAbsent: r.u32(off+OffRecordFlags)&FlagAbsent != 0,
			TTL:      r.u64(off + OffRecordTTL),
		}
	}
	if r.err != nil {
		return FunctionFrame{}, r.err
	}
	return f, nil
}

// Write is what a function does to one key.
type Write struct {
	Action Action
	// Value is the new value of ActionSet and ActionSetWithTTL.
	Value []byte
	// TTL is ActionSetWithTTL's time to live in milliseconds, at most MaxTTL. 0 means no expiry.
	TTL uint64
}

// DecodeReply reads a function's reply, or its reason for refusing, from the guest's memory. frame
// is the frame's address, and status is what the function returned. The result aliases memory. It
// returns ErrStatus or ErrPointer if the answer violates the ABI.
func DecodeReply(memory []byte, frame uint32, status Status) ([]byte, error) {
	if status > StatusDone {
		return nil, explain(ErrStatus, "status", uint64(status))
	}
	if uint64(frame)+HeaderBytes > uint64(len(memory)) {
		return nil, explain(ErrPointer, "frame at", uint64(frame))
	}
	return slice(memory, memory[uint64(frame)+OffReply:])
}

// DecodeWrite reads what a function that returned StatusDone does to the key at an index. Only the
// fields that the action uses are read. The result aliases memory. It returns ErrAction, ErrPointer
// or ErrTTL if the record violates the ABI.
func DecodeWrite(memory []byte, frame uint32, index int) (w Write, err error) {
	off := uint64(frame) + HeaderBytes + RecordBytes*uint64(index)
	if off+RecordBytes > uint64(len(memory)) {
		return Write{}, explain(ErrPointer, "record at", off)
	}
	record := (*[RecordBytes]byte)(memory[off:])
	switch w.Action = Action(binary.LittleEndian.Uint32(record[OffRecordAction:])); w.Action {
	case ActionKeep, ActionDelete:
		return w, nil
	case ActionSet:
	case ActionSetWithTTL:
		if w.TTL = binary.LittleEndian.Uint64(record[OffRecordTTL:]); w.TTL > MaxTTL {
			return Write{}, explain(ErrTTL, "ttl_ms", w.TTL)
		}
	default:
		return Write{}, explain(ErrAction, "action", uint64(w.Action))
	}
	w.Value, err = slice(memory, record[OffRecordValue:])
	return w, err
}

// EncodeReply writes a reply, or a reason for refusing, into the header at the start of frame, for
// a guest. ptr is the address of reply, which the guest keeps alive until it is called again.
func EncodeReply(frame, reply []byte, ptr uint32) {
	binary.LittleEndian.PutUint32(frame[OffReply:], ptr)
	binary.LittleEndian.PutUint32(frame[OffReplyLen:], uint32(len(reply)))
}

// EncodeWrite writes w into the record at an index of frame, for a guest. ptr is the address of
// w.Value, which the guest keeps alive until it is called again.
func EncodeWrite(frame []byte, index int, w Write, ptr uint32) {
	record := (*[RecordBytes]byte)(frame[HeaderBytes+RecordBytes*index:])
	binary.LittleEndian.PutUint32(record[OffRecordAction:], uint32(w.Action))
	binary.LittleEndian.PutUint32(record[OffRecordValue:], ptr)
	binary.LittleEndian.PutUint32(record[OffRecordValueLen:], uint32(len(w.Value)))
	binary.LittleEndian.PutUint64(record[OffRecordTTL:], w.TTL)
}
