package replica

import (
	"bytes"
	"math"
	"math/bits"
	"strings"
	"unsafe"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// cell is the in-memory form of one key. It is the header of either a flatCell or a wideCell, as
// its flags say; only this file knows the difference. Cells are read and modified under the
// caller's lock. The key and value bytes in a cell are handed out to callers and never change.
type cell struct {
	sum   sum128 // the key's fingerprint
	flags uint8
	// The remaining fields are used by flat cells only. author and context are IDs in the intern
	// tables of cells; the former is the dot's actor. valueLen includes the bit cellHasMetadata and,
	// also in a wide cell, cellIsSpilled.
	keyLen          uint8
	valueLen        uint16
	author, context uint16
}

// flatCell is the common case: a single version without ancestors. The key, the value, the expiry
// time, the edit time and the encoded metadata follow it in the same allocation, which has no pointers
// for the garbage collector to scan.
type flatCell struct {
	cell

	counter uint64
	stamp   clock.Timestamp
}

// wideCell holds any key that does not fit a flatCell.
type wideCell struct {
	cell

	name          string
	several       *[]Version // nil if the only version is in one
	one           Version
	storedContext clock.Context
	keyHash       uint64
	parity        uint64 // XOR of keyHash and the halves of sum when that was computed; detects corruption
}

// Cell flags.
const (
	cellDeleted uint8 = 1 << iota
	cellNilValue
	cellExpires
	cellRoot
	cellForgotten
	cellHasEditTime
	// cellWide uses three bits, two of which no flat cell has, so that a single bit flip cannot cause a
	// flat cell's value to be read as pointers.
	cellWide uint8 = 0b111 << 5
)

const (
	flatSize = int(unsafe.Sizeof(flatCell{}))
	// maxFlatValue is the largest value in a flat cell. Above it, rounding up to the allocator's
	// size class wastes more than a wide cell costs.
	maxFlatValue = 1536
	// cellHasMetadata is a bit of valueLen, because the flags have none left.
	cellHasMetadata = 1 << 15
	// cellIsSpilled is another. It says that the stored value is a locator; see spill.go.
	cellIsSpilled = 1 << 14
)

// wide returns c as a wide cell, or nil if c is flat or nil.
func (c *cell) wide() *wideCell {
	if c == nil || c.flags&cellWide != cellWide {
		return nil
	}
	return (*wideCell)(unsafe.Pointer(c))
}

func (c *cell) flat() *flatCell { return (*flatCell)(unsafe.Pointer(c)) }

// isSumVerified reports whether the stored fingerprint is known to be intact without hashing the
// versions again.
func (c *cell) isSumVerified() bool {
	w := c.wide()
	return w != nil && w.parity == w.sum[0]^w.sum[1]^w.keyHash
}

// storedHash returns the key with its hash, if the cell has an intact copy of that. c may be nil.
func (c *cell) storedHash() (at hashedKey, ok bool) {
	if !c.isSumVerified() {
		return at, false
	}
	return hashedKey{c.wide().keyHash, c.wide().name}, true
}

// tail returns n of the bytes that follow a flat cell, starting at offset from.
func (c *cell) tail(from, n int) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(c)), flatSize+from+n)[flatSize+from:]
}

func (c *cell) valueSize() int { return int(c.valueLen &^ (cellHasMetadata | cellIsSpilled)) }

// isSpilled reports whether the value is out of memory. c may be nil.
func (c *cell) isSpilled() bool { return c != nil && c.valueLen&cellIsSpilled != 0 }

func (c *cell) markSpilled() { c.valueLen |= cellIsSpilled }

// soleSize returns the size of the stored value, or 0 unless there is exactly one version.
func (c *cell) soleSize() int {
	if w := c.wide(); w != nil {
		return len(w.one.Value)
	}
	return c.valueSize()
}

// largeBytes returns what a value of that size adds to SpillCounts.LargeBytes.
func largeBytes(size int) int64 {
	if size < MinSpilledBytes {
		return 0
	}
	return int64(size)
}

func (c *cell) hasMetadata() bool { return c.valueLen&cellHasMetadata != 0 }

func (c *cell) value() []byte { return c.tail(int(c.keyLen), c.valueSize()) }

// inlineValue returns the value of a flat cell, or nil for a wide one.
func (c *cell) inlineValue() []byte {
	if c.wide() != nil {
		return nil
	}
	return c.value()
}

func (c *cell) expiry() []byte { return c.tail(int(c.keyLen)+c.valueSize(), len(Instant{})) }

func (c *cell) editTime() []byte {
	return c.tail(int(c.keyLen)+c.valueSize()+timesSize(c.flags&cellExpires), len(Instant{}))
}

func (c *cell) metadataOffset() int { return int(c.keyLen) + c.valueSize() + timesSize(c.flags) }

// encodedMetadata returns the encoding of a flat cell's metadata, or nil if it has none.
func (c *cell) encodedMetadata() []byte {
	if !c.hasMetadata() {
		return nil
	}
	userLen, deviceLen := parseMetadataHeader(c.tail(c.metadataOffset(), metadataHeaderSize))
	return c.tail(c.metadataOffset(), metadataHeaderSize+userLen+deviceLen)
}

// decodedMetadata returns the metadata of a flat cell that has one. Retaining it keeps the cell alive.
func (c *cell) decodedMetadata() *merge.Metadata {
	encoded := c.encodedMetadata()
	userLen, _ := parseMetadataHeader(encoded)
	rest := encoded[metadataHeaderSize:]
	m := metadataFrom(unsafe.String(unsafe.SliceData(rest), userLen))
	copy(m.Device[:], rest[userLen:])
	return m
}

// timesSize returns the size of the times that follow the value of a flat cell with these flags.
func timesSize(flags uint8) int {
	return bits.OnesCount8(flags&(cellExpires|cellHasEditTime)) * len(Instant{})
}

// key returns the key without copying it. Retaining a flat cell's key also keeps its value alive.
func (c *cell) key() string {
	if w := c.wide(); w != nil {
		return w.name
	}
	return unsafe.String(unsafe.SliceData(c.tail(0, int(c.keyLen))), c.keyLen)
}

// ownedKey returns key, which must be the cell's key, as a string that can be retained without
// keeping a value alive. c may be nil.
func (c *cell) ownedKey(key string) string {
	if w := c.wide(); w != nil {
		return w.name
	}
	return strings.Clone(key)
}

// cells creates and decodes the cells of one replica. It holds the data that flat cells refer to by
// ID or flag, since they cannot contain pointers.
type cells struct {
	authors  internTable[clock.Actor]
	contexts internTable[clock.Context]
	// forgotten and rootAncestry are the replica's shared empty ancestries.
	forgotten, rootAncestry *Ancestry
	// bytes is the memory of all cells; see cell.memory.
	bytes int64
	// These are the results of Replica.HasAuthors, HasWritersOrLastReads and KnowsErasures.
	hasMetadata, hasWritersOrLastReads, knowsErasures bool
	// creations is the result of Replica.Creations.
	creations Creations
	// scratch is nil unless values may leave memory.
	scratch Scratch
	counts  SpillCounts
}

// sole reads the cell's version into v and reports whether it is the only one.
func (cs *cells) sole(c *cell, v *Version) bool { return cs.decode(c, v, cellIsSpilled) }

// spilled decodes a spilled cell without reading its value.
func (cs *cells) spilled(c *cell) Spilled {
	s := Spilled{key: c.key()}
	cs.decode(c, &s.head, 0)
	s.at = decodeLocator(s.head.Value)
	s.head.Value = nil
	return s
}

func (cs *cells) loadSpilled(c *cell, v *Version) { *v = cs.scratch.MustLoad(cs.spilled(c)) }

func (cs *cells) releaseSpilled(c *cell) {
	s := cs.spilled(c)
	cs.counts.NumSpilled--
	cs.counts.SpilledBytes -= int64(s.Size())
	cs.scratch.Free(s.Place())
}

// decode implements sole and spilled, its only callers. It loads the value of a cell that has the bit loadIf.
func (cs *cells) decode(c *cell, v *Version, loadIf uint16) bool {
	if c.valueLen&loadIf != 0 {
		cs.loadSpilled(c, v)
		return true
	}
	if w := c.wide(); w != nil {
		*v = w.one
		return w.several == nil
	}
	dot := clock.Dot{Actor: cs.authors.at(c.author), Counter: c.flat().counter}
	*v = Version{Dot: dot, Stamp: c.flat().stamp, Deleted: c.flags&cellDeleted != 0}
	if c.flags&cellNilValue == 0 {
		v.Value = c.value()
	}
	if c.flags&cellExpires != 0 {
		v.Ends = Instant(c.expiry())
	}
	if c.flags&cellHasEditTime != 0 {
		v.EditTime = Instant(c.editTime())
	}
	switch {
	case c.flags&cellRoot != 0:
		v.Past = cs.rootAncestry
	case c.flags&cellForgotten != 0:
		v.Past = cs.forgotten
	}
	if c.hasMetadata() {
		v.Past = v.Past.withMetadata(c.decodedMetadata())
	}
	return true
}

// versions returns the versions of a cell. A single version is copied into buf, which is allocated
// if nil.
func (cs *cells) versions(c *cell, buf *[1]Version) []Version {
	if w := c.wide(); w != nil && w.several != nil {
		return *w.several
	}
	if buf == nil {
		buf = new([1]Version)
	}
	cs.sole(c, &buf[0])
	return buf[:]
}

// context returns the stored context of a cell. c may be nil.
func (cs *cells) context(c *cell) clock.Context {
	if c == nil {
		return nil
	}
	if w := c.wide(); w != nil {
		return w.storedContext
	}
	return cs.contexts.at(c.context)
}

// setContext replaces the context of a cell in place. It returns false, and changes nothing, if the cell
// has no versions, or would have to become wide.
func (cs *cells) setContext(c *cell, ctx clock.Context) bool {
	switch w := c.wide(); {
	case w == nil && ctx == nil:
		cs.contexts.release(c.context)
		c.context = 0
	case w == nil && cs.contexts.isFull():
		return false
	case w == nil:
		cs.contexts.release(c.context)
		c.context = cs.contexts.shareLast(ctx, func(last clock.Context) bool { return isSameMap(last, ctx) })
	case w.several == nil || len(*w.several) > 0:
		w.storedContext = ctx
	default:
		return false
	}
	return true
}

// replace returns a cell that holds e, reusing old if possible. old may be nil. If e's value is
// borrowed, e is updated to point to the cell's own copy.
func (cs *cells) replace(old *cell, e *entry) *cell {
	cs.release(old)
	var oldest erasure.Time
	for i := range e.Versions {
		cs.hasMetadata = cs.hasMetadata || e.Versions[i].metadata() != nil
		cs.hasWritersOrLastReads = cs.hasWritersOrLastReads || merge.HasWritersOrLastRead(e.Versions[i].Notes())
		if p := e.Versions[i].Provenance(); p != "" {
			if oldest == 0 {
				oldest = OldestProvenance(e.Versions).Created()
			}
			cs.noteProvenance(p, oldest)
		}
	}
	if len(e.Versions) == 1 && cs.isFlat(e.at.key, &e.Versions[0]) {
		return cs.flatten(old, e)
	}
	w := old.wide()
	if w == nil {
		w = &wideCell{flags: cellWide, name: e.at.key}
	}
	if e.isSummed {
		w.parity = e.sum[0] ^ e.sum[1] ^ e.at.keyHash
	}
	w.sum, w.keyHash, w.storedContext = e.sum, e.at.keyHash, e.Context
	switch len(e.Versions) {
	case 0:
		w.several, w.one = new([]Version), Version{}
	case 1:
		if e.isBorrowed {
			e.Versions[0].Value = bytes.Clone(e.Versions[0].Value)
		}
		w.several, w.one = nil, e.Versions[0]
	default:
		w.several, w.one = new(e.Versions), Version{}
	}
	w.valueLen = 0
	cs.bytes += w.memory()
	cs.counts.LargeBytes += largeBytes(len(w.one.Value))
	return &w.cell
}

// release drops the cell's references to the intern tables, and stops counting it. c may be nil.
func (cs *cells) release(c *cell) {
	if c == nil {
		return
	}
	if c.isSpilled() {
		cs.releaseSpilled(c)
	}
	cs.counts.LargeBytes -= largeBytes(c.soleSize())
	if cs.bytes -= c.memory(); c.wide() == nil {
		cs.authors.release(c.author)
		cs.contexts.release(c.context)
	}
}

func (cs *cells) isFlat(key string, v *Version) bool {
	return len(v.Past.list()) == 0 && len(key) <= math.MaxUint8 && len(v.Value) <= maxFlatValue &&
		!cs.authors.isFull() && !cs.contexts.isFull()
}

// flatten returns a flat cell that holds e. It reuses c if the flags and the value are unchanged, and
// there is no metadata before or after.
func (cs *cells) flatten(c *cell, e *entry) *cell {
	v := &e.Versions[0]
	flags := flagsOf(v)
	isReusable := c != nil && c.flags == flags && !c.hasMetadata() && !c.isSpilled() && v.metadata() == nil
	if !isReusable || !bytes.Equal(c.value(), v.Value) {
		c = newFlat(e.at.key, v.Value, v.metadata(), flags)
	}
	if flags&cellExpires != 0 {
		copy(c.expiry(), v.Ends[:])
	}
	if flags&cellHasEditTime != 0 {
		copy(c.editTime(), v.EditTime[:])
	}
	if e.isBorrowed && v.Value != nil {
		v.Value = c.value()
	}
	c.sum, c.flat().counter, c.flat().stamp = e.sum, v.Dot.Counter, v.Stamp
	c.author, c.context = cs.authors.share(v.Dot.Actor, func(a clock.Actor) bool { return a == v.Dot.Actor }), 0
	if len(e.Context) > 0 {
		c.context = cs.contexts.shareLast(e.Context, func(last clock.Context) bool { return isSameMap(last, e.Context) })
	}
	cs.bytes += c.memory()
	cs.counts.LargeBytes += largeBytes(len(v.Value))
	return c
}

func newFlat(key string, value []byte, metadata *merge.Metadata, flags uint8) *cell {
	size := flatSize + len(key) + len(value) + timesSize(flags) + metadataSize(metadata)
	c := (*cell)(unsafe.Pointer(unsafe.SliceData(make([]uint64, (size+7)/8))))
	c.flags, c.keyLen, c.valueLen = flags, uint8(len(key)), uint16(len(value))
	copy(c.tail(0, len(key)), key)
	copy(c.value(), value)
	if metadata != nil {
		c.valueLen |= cellHasMetadata
		appendMetadata(c.tail(c.metadataOffset(), metadataSize(metadata))[:0], metadata)
	}
	return c
}

func flagsOf(v *Version) uint8 {
	flag := func(is bool, f uint8) uint8 {
		if is {
			return f
		}
		return 0
	}
	return flag(v.Deleted, cellDeleted) | flag(v.Value == nil, cellNilValue) | flag(!v.Ends.IsNever(), cellExpires) |
		flag(v.Past.isRoot(), cellRoot) | flag(v.Past.isForgotten(), cellForgotten) | flag(!v.EditTime.IsNever(), cellHasEditTime)
}

// internTable assigns small IDs, starting at 1, to values that many cells share. IDs are reference
// counted and reused.
type internTable[T any] struct {
	values []interned[T]
	free   []uint16
	last   uint16 // the most recently returned ID
}

type interned[T any] struct {
	value T
	users int
}

func (t *internTable[T]) isFull() bool { return len(t.values) == math.MaxInt16 && len(t.free) == 0 }

// withParity adds a parity bit to an ID, so that a single bit flip in a cell cannot turn it into
// another valid ID.
func withParity(n uint16) uint16 { return n<<1 | uint16(bits.OnesCount16(n)&1) }

// withoutParity is the inverse of withParity. It returns 0 if the parity is wrong.
func withoutParity(stored uint16) uint16 {
	if bits.OnesCount16(stored)&1 != 0 {
		return 0
	}
	return stored >> 1
}

// has reports whether an ID is in use. A cell holds an unused ID only if that is 0 or memory is
// corrupt.
func (t *internTable[T]) has(n uint16) bool {
	return n > 0 && int(n) <= len(t.values) && t.values[n-1].users > 0
}

// at returns the value for an ID as stored in a cell, or the zero value.
func (t *internTable[T]) at(stored uint16) (v T) {
	if n := withoutParity(stored); t.has(n) {
		v = t.values[n-1].value
	}
	return v
}

// share adds a reference to v and returns its ID. is reports whether a value equals v.
func (t *internTable[T]) share(v T, is func(T) bool) uint16 {
	for n := len(t.values); n > 0 && !is(t.at(withParity(t.last))); n-- {
		t.last = uint16(n)
	}
	return t.shareLast(v, is)
}

// shareLast is like share without the search: v gets a new ID unless it is the most recently shared
// value.
func (t *internTable[T]) shareLast(v T, is func(T) bool) uint16 {
	switch n := len(t.free); {
	case t.has(t.last) && is(t.at(withParity(t.last))):
	case n > 0:
		t.last, t.free = t.free[n-1], t.free[:n-1]
		t.values[t.last-1].value = v
	default:
		t.values = append(t.values, interned[T]{value: v})
		t.last = uint16(len(t.values))
	}
	t.values[t.last-1].users++
	return withParity(t.last)
}

// release drops one reference to an ID.
func (t *internTable[T]) release(stored uint16) {
	n := withoutParity(stored)
	if !t.has(n) {
		return
	}
	if t.values[n-1].users--; t.values[n-1].users > 0 {
		return
	}
	t.values[n-1] = interned[T]{}
	if t.free = append(t.free, n); len(t.free) == len(t.values) {
		t.values, t.free = emptied(t.values), emptied(t.free)
	}
}
