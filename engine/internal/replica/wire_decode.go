package replica

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Minimum encoded sizes in bytes. They limit how much is allocated for a count that a message
// claims.
const (
	minActorSize    = clock.ActorSize + 1
	minObjectSize   = 5
	minVersionSize  = 11
	minPairSize     = 2
	minAncestorSize = 11
)

// ParseDelta decodes the output of [Delta.AppendBinary] and returns ErrMalformed for anything else.
// The delta's values may alias b; its keys are copies. Allocation is bounded by the length of b, and by
// maxExpandedBytes.
func ParseDelta(b []byte) (Delta, error) { return ParseDeltaTo(&Buffer{}, b) }

// ParseDeltaTo is like ParseDelta but builds the delta in a buffer.
func ParseDeltaTo(buf *Buffer, b []byte) (Delta, error) { return parseDelta(buf, b, nil, nil) }

func parseDelta(buf *Buffer, b []byte, implied []clock.Dot, sources Sources) (Delta, error) {
	d := decoder{rest: b, buf: buf, implied: implied, sources: sources}
	out, err := d.delta()
	if err == nil && len(d.rest) > 0 {
		err = d.malformed("bytes after the end")
	}
	if err != nil {
		return Delta{}, fmt.Errorf("parse delta at byte %d of %d: %w", len(b)-len(d.rest), len(b), err)
	}
	return out, nil
}

// decoder consumes values from the front of rest. Errors are sticky: after the first one, every
// read returns zero. actors and base come from the message's header.
type decoder struct {
	rest   []byte
	err    error
	actors []clock.Actor
	base   clock.Context
	buf    *Buffer
	root   *Ancestry // shared by the message's versions that overwrote nothing
	// pastDots is the room that the pasts of the message's records have taken.
	pastDots int
	// implied holds the bases that an abbreviated delta may omit.
	implied []clock.Dot

	hasPatches bool
	// sources is nil if the delta must be complete in itself.
	sources        Sources
	patches        objectPatches
	expandedBytes  int
	missingSources []clock.Dot
}

func (d *decoder) malformed(what string) error {
	return fmt.Errorf("%s: %w", what, ErrMalformed)
}

// fail records the first error.
func (d *decoder) fail(what string) {
	if d.err == nil {
		d.err = d.malformed(what)
	}
}

func (d *decoder) uvarint() uint64 {
	if d.err != nil {
		return 0
	}
	n, size := binary.Uvarint(d.rest)
	isPadded := size > 1 && d.rest[size-1] == 0 // each number has only one encoding
	if size <= 0 || isPadded {
		d.fail("number")
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// count reads an item count and checks it with fitting.
func (d *decoder) count(size int) int {
	return d.fitting(d.uvarint(), size)
}

// fitting returns n if the remaining input can hold n items of at least size bytes each, and fails
// otherwise.
func (d *decoder) fitting(n uint64, size int) int {
	if n > uint64(len(d.rest)/size) {
		d.fail("count exceeds the remaining bytes")
		return 0
	}
	return int(n)
}

// bytes reads n bytes. The result aliases the input.
func (d *decoder) bytes(n int) []byte {
	if d.err != nil || n > len(d.rest) {
		d.fail("too short")
		return nil
	}
	out := d.rest[:n:n]
	d.rest = d.rest[n:]
	return out
}

func (d *decoder) text() string {
	return string(d.bytes(d.count(1)))
}

func (d *decoder) version() {
	if b := d.bytes(1); d.err == nil && b[0] != wireVersion {
		d.fail("unknown version")
	}
}

// nextActor reads an actor, which must sort after last. If it equals likely, the cost of interning
// it is saved.
func (d *decoder) nextActor(last, likely clock.Actor) clock.Actor {
	b := d.bytes(clock.ActorSize)
	if d.err != nil {
		return clock.Actor{}
	}
	a := likely
	if id := [clock.ActorSize]byte(b); id != a.Bytes() {
		a = clock.ActorFrom(id)
	}
	if a.Compare(last) <= 0 {
		d.fail("actors out of order")
	}
	return a
}

func (d *decoder) delta() (Delta, error) {
	version := byte(wireVersion)
	if len(d.rest) > 0 && slices.Contains([]byte{recordsVersion, receiptsVersion, patchesVersion}, d.rest[0]) {
		version, d.rest = d.rest[0], d.rest[1:]
	} else {
		d.version()
	}
	d.hasPatches = version == patchesVersion
	d.header()
	n := d.count(minObjectSize)
	d.buf.objects = slices.Grow(d.buf.objects, n)
	for range n {
		p := d.object()
		if version != wireVersion {
			p.Records = d.records(p.Object.Versions)
		}
		if version >= receiptsVersion {
			p.Receipts = d.receipts()
		}
		if d.err != nil {
			break
		}
		if !d.patches.lacksSource {
			d.buf.objects = append(d.buf.objects, p)
		}
	}
	out := d.buf.delta()
	announcesRecords := version != wireVersion && !d.hasPatches
	if announcesRecords && out.version() != version {
		d.fail("no records or receipts in a delta that announces them")
	}
	out.expandedBytes, out.missingSources = d.expandedBytes, d.missingSources
	return out, d.err
}

// header reads the list of actors and their bases.
func (d *decoder) header() {
	d.buf.reuse()
	n := d.count(minActorSize)
	d.buf.actors = slices.Grow(d.buf.actors[:0], n)[:n]
	d.actors, d.base = d.buf.actors, d.buf.base
	var last clock.Actor
	for i, likely := range d.actors {
		last = d.nextActor(last, likely)
		d.actors[i] = last
	}
	for _, a := range d.actors {
		if n := d.uvarint(); n > 0 {
			d.base[a] = n
		}
	}
	if len(d.implied) > 0 {
		d.addImplied()
	}
}

func (d *decoder) object() Packed {
	p := Packed{Key: d.text()}
	d.patches = objectPatches{key: p.Key}
	p.Object.Versions = d.versions()
	p.Object.Context = d.context()
	p.Dots = d.dots()
	d.ancestries(p.Object.Versions)
	for _, v := range p.Object.Versions {
		isCovered := p.Object.Context.Covers(v.Dot) || d.base.Covers(v.Dot)
		if d.err == nil && !isCovered {
			d.fail("version that its context does not cover")
		}
	}
	return p
}

// actorIndex reads an index into the list of actors. It returns -1 on error.
func (d *decoder) actorIndex() int { return d.asActorIndex(d.uvarint()) }

// versionStart is actorIndex where metadata and an edit time may come first. v has only these two.
func (d *decoder) versionStart() (v Version, index int) {
	i := d.uvarint()
	var notes merge.Notes
	if i == uint64(len(d.actors)+notesEscape) {
		notes = d.patchedNotes()
		i = d.uvarint()
	}
	if i == uint64(len(d.actors)+metadataEscape) {
		v.Past = onlyMetadata(d.metadata())
		i = d.uvarint()
	}
	if notes != "" {
		v.Past = onlyMetadata(v.metadata().WithNotes(notes))
	}
	if i == uint64(len(d.actors)) {
		if copy(v.EditTime[:], d.bytes(len(v.EditTime))); v.EditTime.IsNever() {
			d.fail("edit time of zero")
		}
		i = d.uvarint()
	}
	return v, d.asActorIndex(i)
}

func (d *decoder) asActorIndex(i uint64) int {
	if d.err == nil && i >= uint64(len(d.actors)) {
		d.fail("actor that is not in the list")
	}
	if d.err != nil {
		return -1
	}
	return int(i)
}

func (d *decoder) versions() []Version {
	n := d.count(minVersionSize)
	if n == 0 {
		return nil
	}
	out := d.buf.versions.take(n)
	var last clock.Dot
	for i := range out {
		v := d.oneVersion()
		isInOrder := v.Dot.Counter > 0 && last.Compare(v.Dot) < 0
		if d.err == nil && !isInOrder {
			d.fail("versions out of order")
		}
		if d.err != nil {
			return nil
		}
		out[i], last = v, v.Dot
	}
	return out
}

func (d *decoder) oneVersion() Version {
	start, index := d.versionStart()
	counter := d.uvarint()
	isDelete := counter == 0
	if isDelete {
		counter = d.uvarint()
	}
	var ends Instant
	if counter == 0 {
		if copy(ends[:], d.bytes(len(ends))); ends.IsNever() {
			d.fail("expiring version without an expiry time")
		}
		isDelete, counter = false, d.uvarint()
	}
	stamp := d.bytes(8)
	var value []byte
	if !isDelete {
		value = d.value()
	}
	if d.err != nil {
		return Version{}
	}
	return Version{
		Dot:      clock.Dot{Actor: d.actors[index], Counter: counter},
		Stamp:    clock.Timestamp(binary.BigEndian.Uint64(stamp)),
		Value:    value,
		Deleted:  isDelete,
		Ends:     ends,
		EditTime: start.EditTime,
		Past:     start.Past,
	}
}

func (d *decoder) context() clock.Context {
	n := d.count(minPairSize)
	if n == 0 {
		return nil
	}
	ctx := make(clock.Context, n)
	last := -1
	for range n {
		index, ahead := d.actorIndex(), d.uvarint()
		isValid := d.err == nil && index > last && canAdd(d.base[d.actors[index]], ahead)
		if !isValid {
			d.fail("context out of order")
		}
		if d.err != nil {
			return nil
		}
		a := d.actors[index]
		ctx[a] = d.base[a] + ahead
		last = index
	}
	return ctx
}

func (d *decoder) dots() []clock.Dot {
	n := d.count(minPairSize)
	if n == 0 {
		return nil
	}
	out := d.buf.dots.take(n)
	last, counter := -1, uint64(0)
	for i := range out {
		index := d.actorIndex()
		if index != last {
			counter = 0
		}
		counter = d.counterAfter(counter)
		if d.err == nil && index < last {
			d.fail("dots out of order")
		}
		if d.err != nil {
			return nil
		}
		out[i] = clock.Dot{Actor: d.actors[index], Counter: counter}
		last = index
	}
	return out
}

// counterAfter reads a counter that is encoded as its distance from last.
func (d *decoder) counterAfter(last uint64) uint64 {
	n := d.uvarint()
	if !canAdd(last, n) {
		d.fail("counters out of order")
	}
	return last + n
}

// canAdd reports whether a distance leads from a counter to a higher one, without overflow.
func canAdd(counter, distance uint64) bool { return distance > 0 && distance <= math.MaxUint64-counter }
