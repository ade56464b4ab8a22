package replica

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// In a delta of recordsVersion, each object is followed by the number of its records, and by these:
//
//	record     flags, version, base, parents, rank, past, view, start, ID, number of expired parents
//	version    the index of one of the object's versions; or metadata and an edit time if any, a dot, a timestamp and a value
//	rank       the record's timestamp minus that of its rank
//	past       pairs of actor and signed distance from its base, wherever the two differ
//
// The flags hold the kinds of the value and the base, the class of the rank, and which of the optional
// fields are there. The record of an ordinary write of one version takes about 15 bytes.

// The flags of a record. The usual ones come first, since the flags are a varint.
const (
	recordIsVersion = 1 << iota
	recordBaseIsParent
	recordIsBlind
	recordHasID
	recordClassShift = iota
	recordBaseShift  = recordClassShift + 2
	recordValueShift = recordBaseShift + 3
	recordIsPartial  = 1 << (recordValueShift + 3)
	recordHasView    = recordIsPartial << 1
	recordHasStart   = recordIsPartial << 2
	recordIsPlace    = recordIsPartial << 3
	recordHasExpired = recordIsPartial << 4
	recordRunExpired = recordIsPartial << 5
)

const (
	// recordSize is the maximum size of a record without its values, parents and past.
	recordSize    = 3 + editTimeSize + versionSize + lenSize + lenSize + binary.MaxVarintLen64 + lenSize + 8 + dotSize + len(merge.ID{}) + binary.MaxVarintLen16
	minRecordSize = 5
)

// sizeOfRecords returns an upper bound on what the object's records add to the size of the delta,
// provided that the actors of their pasts are in its Base, as all but retired ones are.
func (d Delta) sizeOfRecords(p Packed) (n int) {
	for i := range p.Records {
		r := &p.Records[i]
		n += recordSize + len(r.Base.Bytes) + (len(r.Parents)+max(len(r.Past), len(d.Base)))*dotSize + d.sizeOfActor(r.Dot.Actor)
		if !hasDot(p.Object.Versions, r.Dot) {
			n += len(r.Value.Bytes)
		}
		n += sizeOfMetadata(r.Author)
	}
	return n
}

func (e *encoder) addActorsOf(records []merge.Record) {
	for i := range records {
		r := &records[i]
		if e.index.add(r.Dot.Actor); !r.Start.IsZero() {
			e.index.add(r.Start.Actor)
		}
		for _, d := range r.Parents {
			e.index.add(d.Actor)
		}
		for _, d := range r.Past {
			e.index.add(d.Actor)
		}
	}
}

func (e *encoder) records(p Packed, base clock.Context) {
	e.uvarint(uint64(len(p.Records)))
	for i := range p.Records {
		e.record(&p.Records[i], p.Object.Versions, base)
	}
}

func flagsOfRecord(r *merge.Record, isVersion bool) uint64 {
	flags := uint64(r.Rank.Class)<<recordClassShift | uint64(r.Base.Kind)<<recordBaseShift | uint64(r.Value.Kind)<<recordValueShift
	set := func(flag uint64, is bool) {
		if is {
			flags |= flag
		}
	}
	set(recordIsVersion, isVersion)
	set(recordBaseIsParent, r.BaseIsParent)
	set(recordIsBlind, r.IsBlind)
	set(recordHasID, r.ID != merge.ID{})
	set(recordIsPartial, r.IsPartial)
	set(recordHasView, r.View != 0)
	set(recordHasStart, !r.Start.IsZero())
	set(recordIsPlace, r.IsPlaceholder)
	set(recordHasExpired, r.NumExpired > 0)
	set(recordRunExpired, r.HasExpiredInRun)
	return flags
}

func (e *encoder) record(r *merge.Record, versions []Version, base clock.Context) {
	at := slices.IndexFunc(versions, func(v Version) bool { return v.Dot == r.Dot && v.Deleted == (r.Value.Kind != merge.Present) })
	if e.uvarint(flagsOfRecord(r, at >= 0)); at >= 0 {
		e.uvarint(uint64(at))
	} else {
		e.metadata(r.Author)
		if r.EditStamp != 0 {
			e.editTime(instantOf(r.EditStamp))
		}
		e.dot(r.Dot)
		e.b = binary.BigEndian.AppendUint64(e.b, uint64(r.Stamp))
		e.recordValue(r.Value)
	}
	e.recordValue(r.Base)
	e.uvarint(uint64(len(r.Parents)))
	for _, d := range r.Parents {
		e.dot(d)
	}
	e.uvarint(uint64(r.Stamp - r.Rank.Stamp))
	if !r.IsPartial {
		e.past(r.Past, base)
	}
	if r.View != 0 {
		e.b = binary.BigEndian.AppendUint64(e.b, r.View)
	}
	if !r.Start.IsZero() {
		e.dot(r.Start)
	}
	if r.ID != (merge.ID{}) {
		e.b = append(e.b, r.ID[:]...)
	}
	if r.NumExpired > 0 {
		e.uvarint(uint64(r.NumExpired))
	}
}

func (e *encoder) dot(d clock.Dot) {
	e.actorIndex(d.Actor)
	e.uvarint(d.Counter)
}

func (e *encoder) recordValue(v merge.Value) {
	if v.Kind == merge.Present {
		e.value(v.Bytes)
	}
}

func (e *encoder) past(past merge.Vector, base clock.Context) {
	n := 0
	for _, a := range e.index.all() {
		if past.Get(a) != base[a] {
			n++
		}
	}
	e.uvarint(uint64(n))
	for i, a := range e.index.all() {
		if distance := int64(base[a] - past.Get(a)); distance != 0 {
			e.uvarint(uint64(i))
			e.uvarint(uint64(distance<<1) ^ uint64(distance>>63))
		}
	}
}

// records reads the records of an object. Every one needs a vector of all actors, so their number is
// also limited by the size of the whole message.
func (d *decoder) records(versions []Version) []merge.Record {
	const maxPastDots = 1 << 24
	n := d.count(minRecordSize)
	if d.pastDots += n * len(d.actors); d.pastDots > maxPastDots {
		d.fail("too many records")
	}
	from := len(d.buf.records)
	for ; n > 0 && d.err == nil; n-- {
		d.buf.records = append(d.buf.records, d.record(versions))
	}
	if d.err != nil || from == len(d.buf.records) {
		return nil
	}
	return slices.Clip(d.buf.records[from:])
}

func (d *decoder) record(versions []Version) (r merge.Record) {
	flags := d.uvarint()
	r.BaseIsParent, r.IsBlind = flags&recordBaseIsParent != 0, flags&recordIsBlind != 0
	r.IsPartial, r.IsPlaceholder = flags&recordIsPartial != 0, flags&recordIsPlace != 0
	r.Version = d.recordVersion(flags, versions)
	r.Base = d.recordValue(merge.Kind(flags >> recordBaseShift & 7))
	r.Parents = d.buf.dots.take(d.count(minPairSize))
	for i := range r.Parents {
		r.Parents[i] = d.dot()
	}
	r.Rank = merge.Rank{Class: merge.RankClass(flags >> recordClassShift & 3), Stamp: r.Stamp - clock.Timestamp(d.uvarint())}
	if !r.IsPartial {
		r.Past = d.past()
	}
	if flags&recordHasView != 0 {
		r.View = d.uint64()
	}
	if flags&recordHasStart != 0 {
		r.Start = d.dot()
	}
	if flags&recordHasID != 0 {
		copy(r.ID[:], d.bytes(len(r.ID)))
	}
	if r.HasExpiredInRun = flags&recordRunExpired != 0; flags&recordHasExpired != 0 {
		r.NumExpired = uint16(min(d.uvarint(), uint64(len(r.Parents))))
	}
	hasUnknownBits := flags >= recordRunExpired<<1 || r.Rank.Class > merge.Current
	lacksParent := (r.IsPartial || r.BaseIsParent) && len(r.Parents) == 0
	if hasUnknownBits || lacksParent {
		d.fail("record that contradicts itself")
	}
	return r
}

func (d *decoder) recordVersion(flags uint64, versions []Version) (v merge.Version) {
	kind := merge.Kind(flags >> recordValueShift & 7)
	if flags&recordIsVersion == 0 {
		replaced, index := d.versionStart()
		replaced.Dot = d.dotOf(index)
		replaced.Stamp = clock.Timestamp(d.uint64())
		v = replaced.ForMerge()
		v.Value = d.recordValue(kind)
		return v
	}
	at := d.uvarint()
	matchesVersion := at < uint64(len(versions)) && versions[at].Deleted != (kind == merge.Present)
	if !matchesVersion || kind > merge.Expired {
		d.fail("record of a version that is not in the object")
		return v
	}
	v = versions[at].ForMerge()
	v.Value.Kind = kind
	return v
}

func (d *decoder) dot() clock.Dot { return d.dotOf(d.actorIndex()) }

// dotOf reads the counter that follows an actor's index.
func (d *decoder) dotOf(index int) clock.Dot {
	counter := d.uvarint()
	if d.err == nil && counter == 0 {
		d.fail("dot without a counter")
	}
	if d.err != nil {
		return clock.Dot{}
	}
	return clock.Dot{Actor: d.actors[index], Counter: counter}
}

func (d *decoder) recordValue(kind merge.Kind) merge.Value {
	switch {
	case kind == merge.Present:
		return merge.Value{Bytes: d.value()}
	case kind > merge.Expired:
		d.fail("unknown kind of value")
	}
	return merge.Value{Kind: kind}
}

func (d *decoder) past() merge.Vector {
	past := d.buf.dots.take(len(d.actors))
	for i, a := range d.actors {
		past[i] = clock.Dot{Actor: a, Counter: d.base[a]}
	}
	for range d.count(minPairSize) {
		index, distance := d.actorIndex(), d.uvarint()
		if d.err != nil {
			return nil
		}
		past[index].Counter -= distance>>1 ^ -(distance & 1)
	}
	return slices.DeleteFunc(past, func(last clock.Dot) bool { return last.Counter == 0 })
}
