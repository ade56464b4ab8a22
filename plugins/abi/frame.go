package abi

import "encoding/binary"

// Sibling is one version of the key in conflict. Its value is owned by the creator of the frame.
type Sibling struct {
	Value []byte
	// Time is the version's hybrid logical timestamp. Origin is the first 8 bytes of the actor that
	// wrote it.
	Time, Origin uint64
	// Deleted marks a delete, whose Value is empty.
	Deleted bool
	// Expires is the expiry time in Unix milliseconds, at most MaxExpires. It may be in the past.
	// It is 0 if the version never expires, which includes every delete and base.
	Expires uint64
}

// Frame is the input of one call.
type Frame struct {
	Key []byte
	// Versions ascend by (Time, Origin) and are unique, so the last is the newest.
	Versions []Sibling
	// Base is the version that all of Versions overwrote, nil when it is not known or there is none.
	Base *Sibling
	// New means that there never was a base, because every side created the key independently. It
	// is never set together with Base.
	New bool
	// Now is the time of the newest version. It does not come from a clock.
	Now uint64
	// Seed is the same on every node for the same input.
	Seed uint64
	// Config is the table's handler configuration, or empty.
	Config []byte
	// RemovalsWin is FlagRemovalsWin.
	RemovalsWin bool
	// Stamps are the key's field stamps, ascending by place. If there are any, Edit is the index of the
	// version whose change is being applied to the other.
	Stamps []Stamp
	Edit   int
	// Place is set in a call for one rule, and Write in a call of check_write. They exclude each other, and Stamps.
	Place *Place
	Write *CheckedWrite
}

// Size returns how many bytes Encode writes. It may exceed what a guest can address; the caller
// checks that.
func (f *Frame) Size() uint64 {
	size := align(HeaderBytes + VersionBytes*uint64(f.records()) + uint64(f.extensionSize()) + uint64(len(f.Key)))
	for i := range f.Versions {
		size = align(size + uint64(len(f.Versions[i].Value)))
		if f.Versions[i].Expires != 0 {
			size += ExpiresBytes
		}
	}
	if f.Base != nil {
		size = align(size + uint64(len(f.Base.Value)))
	}
	switch {
	case f.Place != nil:
		size += f.Place.blobBytes()
	case f.Write != nil:
		size += f.Write.blobBytes()
	}
	return align(size + uint64(len(f.Config)))
}

// extensionSize returns the bytes between the version records and the key.
func (f *Frame) extensionSize() int {
	switch {
	case f.Place != nil:
		return placeBytes
	case f.Write != nil:
		return f.Write.recordBytes()
	case len(f.Stamps) > 0:
		return stampsHeaderBytes + StampBytes*len(f.Stamps)
	}
	return 0
}

// records counts the version records, the base's included.
func (f *Frame) records() int {
	if f.Base != nil {
		return len(f.Versions) + 1
	}
	return len(f.Versions)
}

// Encode writes the frame into buf, which begins at the guest address addr. It writes every byte of
// the frame, and zeroes the outputs and padding. It panics if buf is shorter than Size or addr+Size
// exceeds 32 bits.
func (f *Frame) Encode(buf []byte, addr uint32) {
	header, w := (*[HeaderBytes]byte)(buf), writer{buf: buf, addr: addr}
	*header = [HeaderBytes]byte{}
	at := w.blob(header[OffKey:], f.Key, HeaderBytes+VersionBytes*f.records()+f.extensionSize())
	record := HeaderBytes
	for i := range f.Versions {
		at = w.version(record, &f.Versions[i], at)
		record += VersionBytes
	}
	if f.Base != nil {
		binary.LittleEndian.PutUint32(header[OffFlags:], FlagBase)
		at = w.version(record, f.Base, at)
	} else if f.New {
		binary.LittleEndian.PutUint32(header[OffFlags:], FlagNew)
	}
	if f.RemovalsWin {
		header[OffFlags] |= FlagRemovalsWin
	}
	switch extension := HeaderBytes + VersionBytes*f.records(); {
	case f.Place != nil:
		header[OffFlags] |= FlagPlace
		at = w.place(extension, f.Place, at)
	case f.Write != nil:
		header[OffFlags] |= FlagWrite
		at = w.write(extension, f.Write, at)
	case len(f.Stamps) > 0:
		header[OffFlags] |= FlagStamps
		f.encodeStamps(buf[extension:])
	}
	at = w.expiries(f.Versions, at)
	if len(f.Config) > 0 {
		at = w.blob(header[OffArg:], f.Config, at)
	}
	if at > len(buf) || uint64(addr)+uint64(at) > 1<<32 {
		panic("abi: frame does not fit its buffer")
	}
	binary.LittleEndian.PutUint32(header[OffSize:], uint32(at))
	binary.LittleEndian.PutUint32(header[OffVersions:], uint32(len(f.Versions)))
	binary.LittleEndian.PutUint64(header[OffNow:], f.Now)
	binary.LittleEndian.PutUint64(header[OffSeed:], f.Seed)
}

// writer writes the blobs of a frame one after the other.
type writer struct {
	buf  []byte
	addr uint32
}

// blob writes b at offset at, pads it, and stores its pointer and length at the start of field. It
// returns the next offset.
func (w writer) blob(field, b []byte, at int) int {
	binary.LittleEndian.PutUint64(field, uint64(w.addr+uint32(at))|uint64(len(b))<<32)
	end := at + len(b)
	next := int(align(uint64(end)))
	copy(w.buf[at:end], b)
	if end < next {
		clear(w.buf[end:next])
	}
	return next
}

// version fills the record at an offset, and writes its value as blob does.
func (w writer) version(off int, v *Sibling, at int) int {
	record := (*[VersionBytes]byte)(w.buf[off:])
	binary.LittleEndian.PutUint64(record[OffVersionTime:], v.Time)
	binary.LittleEndian.PutUint64(record[OffVersionOrigin:], v.Origin)
	flags := uint64(0)
	if v.Deleted {
		flags = FlagDelete
	}
	binary.LittleEndian.PutUint64(record[OffVersionFlags:], flags)
	return w.blob(record[OffVersionValue:], v.Value, at)
}

// expiries writes the versions' expiry times at offset at, and points their records to them. It
// returns the next offset.
func (w writer) expiries(versions []Sibling, at int) int {
	for i := range versions {
		if expiry := versions[i].Expires; expiry != 0 {
			binary.LittleEndian.PutUint32(w.buf[HeaderBytes+VersionBytes*i+OffVersionExpires:], w.addr+uint32(at))
			binary.LittleEndian.PutUint64(w.buf[at:], expiry)
			at += ExpiresBytes
		}
	}
	return at
}

// Decode reads the frame at the start of buf, which begins at the guest address addr. The result
// aliases buf. It returns ErrFrame if a pointer leads outside the frame or the versions do not fit
// in it.
func Decode(buf []byte, addr uint32) (Frame, error) {
	r, err := newReader(buf, addr)
	if err != nil {
		return Frame{}, err
	}
	n, flags := r.u32(OffVersions), r.u32(OffFlags)
	if uint64(n)+uint64(flags&FlagBase) > uint64(len(r.buf)-HeaderBytes)/VersionBytes {
		return Frame{}, explain(ErrFrame, "versions", uint64(n))
	}
	f := Frame{
		Key: r.bytes(OffKey), Now: r.u64(OffNow), Seed: r.u64(OffSeed), Versions: make([]Sibling, n), New: flags&(FlagBase|FlagNew) == FlagNew,
		RemovalsWin: flags&FlagRemovalsWin != 0,
	}
	for i := range f.Versions {
		f.Versions[i] = r.version(HeaderBytes + VersionBytes*i)
	}
	if flags&FlagBase != 0 {
		base := r.version(HeaderBytes + VersionBytes*int(n))
		f.Base = &base
	}
	if r.u32(OffArgLen) != 0 {
		f.Config = r.bytes(OffArg)
	}
	switch extension := HeaderBytes + VersionBytes*f.records(); {
	case flags&FlagPlace != 0:
		f.Place = r.place(extension)
	case flags&FlagWrite != 0:
		f.Write = r.write(extension)
	case flags&FlagStamps != 0 && r.err == nil:
		r.err = f.decodeStamps(r.buf[extension:])
	}
	if r.err != nil {
		return Frame{}, r.err
	}
	return f, nil
}

// reader reads a frame by offset. err is set if a pointer led outside the frame.
type reader struct {
	buf  []byte
	addr uint32
	err  error
}

// newReader returns a reader of the frame at the start of buf, or ErrFrame if its size is wrong.
func newReader(buf []byte, addr uint32) (reader, error) {
	if len(buf) < HeaderBytes {
		return reader{}, explain(ErrFrame, "bytes", uint64(len(buf)))
	}
	size := binary.LittleEndian.Uint32(buf[OffSize:])
	if size < HeaderBytes || uint64(size) > uint64(len(buf)) {
		return reader{}, explain(ErrFrame, "size", uint64(size))
	}
	return reader{buf: buf[:size], addr: addr}, nil
}

func (r *reader) u32(off int) uint32 { return binary.LittleEndian.Uint32(r.buf[off:]) }
func (r *reader) u64(off int) uint64 { return binary.LittleEndian.Uint64(r.buf[off:]) }

func (r *reader) bytes(off int) []byte { return r.span(uint64(r.u32(off)), uint64(r.u32(off+4))) }

func (r *reader) expiry(off int) uint64 {
	ptr := r.u32(off)
	if ptr == 0 {
		return 0
	}
	b := r.span(uint64(ptr), ExpiresBytes)
	if b == nil {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

// span returns the n bytes at a guest address, nil when they are not in the frame.
func (r *reader) span(ptr, n uint64) []byte {
	from := ptr - uint64(r.addr)
	if ptr < uint64(r.addr) || from+n > uint64(len(r.buf)) {
		r.err = explain(ErrFrame, "pointer", ptr)
		return nil
	}
	return r.buf[from : from+n : from+n]
}

func (r *reader) version(off int) Sibling {
	return Sibling{
		Time:    r.u64(off + OffVersionTime),
		Origin:  r.u64(off + OffVersionOrigin),
		Value:   r.bytes(off + OffVersionValue),
		Deleted: r.u32(off+OffVersionFlags)&FlagDelete != 0,
		Expires: r.expiry(off + OffVersionExpires),
	}
}

// align rounds up to the next multiple of Align.
func align(n uint64) uint64 { return (n + Align - 1) &^ (Align - 1) }
