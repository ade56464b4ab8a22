package replica

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// wireVersion is the first byte of every message that this package encodes.
const wireVersion = 1

// recordsVersion takes its place in a delta that has records; see wire_records.go. Only three-way
// tables have any, so members that do not know it never get it.
const recordsVersion = 2

// Maximum encoded sizes in bytes, not counting keys and values.
const (
	lenSize      = binary.MaxVarintLen32
	headSize     = 1 + 2*lenSize
	actorSize    = clock.ActorSize + binary.MaxVarintLen64
	dotSize      = lenSize + binary.MaxVarintLen64
	versionSize  = dotSize + 8 + lenSize // a delete has one more byte but no length
	objectSize   = 5 * lenSize
	ancestorSize = dotSize + 8 + 1 + lenSize
	indexSize    = 1
	editTimeSize = lenSize + len(Instant{})
)

// AppendBinary appends the encoding of the delta to b:
//
//	delta      version byte, sorted actors, each actor's base (0 if none), objects
//	object     key, versions, context, dots, ancestors, one ancestry per version
//	version    dot, timestamp, value
//	context    pairs of actor and distance from its base
//	ancestor   dot, timestamp, kind byte, value; sorted oldest first
//	ancestry   length, gap position, then per entry: twice the number of
//	           ancestors skipped since the previous entry, plus one if linear
//
// The ancestor count is sent plus one; zero means that no version has an ancestry. A forgotten
// ancestry is encoded as the impossible length maxAncestors+1.
//
// A delete has one zero before its counter, and no value. A version that expires has two zeros
// there, followed by its expiry time. A version that has an edit time begins with the number of actors,
// which is no index, and that time. Only three-way tables have any. A version that stores its metadata has,
// before that, the number of actors plus one, and the metadata; see metadata.go.
//
// Actors are encoded as indexes into the actor list, and successive dots of one actor as
// differences. Numbers are unsigned varints; timestamps are eight bytes, big-endian.
func (d Delta) AppendBinary(b []byte) []byte { return d.appendTo(b, nil) }

// appendTo leaves out the implied bases; see wire_abbreviation.go.
func (d Delta) appendTo(b []byte, implied []clock.Dot) []byte {
	version := d.version()
	if version != patchesVersion {
		b = slices.Grow(b, d.likelySize())
	}
	e := encoder{b: append(b, version), omitsMetadata: d.omitsMetadata, keepsNotes: d.keepsNotes, hasPatches: version == patchesVersion}
	e.actors(d, implied)
	e.uvarint(uint64(len(d.Objects)))
	for _, p := range d.Objects {
		e.sources = valueSources{version: p.source}
		if e.hasPatches {
			e.sources.notes = p.notesSource
		}
		if e.object(p, d.Base); version != wireVersion {
			e.records(p, d.Base)
		}
		if version >= receiptsVersion {
			e.receipts(p.Receipts)
		}
	}
	return e.b
}

// likelySize estimates the encoded size cheaply, to avoid growing the output repeatedly.
func (d Delta) likelySize() int {
	n := d.sizeOfHead()
	for i := range d.Objects {
		n += len(d.Objects[i].Key) + minObjectSize
		for _, v := range d.Objects[i].Object.Versions {
			n += versionSize + len(v.Value) + ancestorSize*len(v.Past.list()) + sizeOfMetadata(v.metadata())
		}
	}
	return n
}

// sizeOfHead returns an upper bound on the encoded size of the delta without its objects.
func (d Delta) sizeOfHead() int {
	return headSize + len(d.Base)*actorSize
}

// sizeOf returns an upper bound on what p adds to the encoded size of the delta.
func (d Delta) sizeOf(p Packed) int {
	n := objectSize + len(p.Key)
	for _, v := range p.Object.Versions {
		n += versionSize + len(v.Value) + d.sizeOfActor(v.Dot.Actor) + sizeOfMetadata(v.metadata())
		if !v.Ends.IsNever() {
			n += 2 + len(v.Ends)
		}
		if !v.EditTime.IsNever() {
			n += editTimeSize
		}
	}
	for a := range p.Object.Context {
		n += dotSize + d.sizeOfActor(a)
	}
	for _, a := range ancestorsOf(p.Object.Versions) {
		n += ancestorSize + d.sizeOfActor(a.Dot.Actor)
		if !p.omitValues {
			n += len(a.Value)
		}
	}
	for _, v := range p.Object.Versions {
		n += indexSize * (2 + len(v.Past.list()))
		if v.Past != nil && v.Past.fromRoot {
			n += ancestorSize + d.sizeOfActor(v.Dot.Actor)
		}
	}
	for _, dot := range p.Dots {
		n += dotSize + d.sizeOfActor(dot.Actor)
	}
	return n + d.sizeOfRecords(p) + d.sizeOfReceipts(p)
}

// sizeOfActor returns what a adds to the actor list, or 0 if sizeOfHead has counted it.
func (d Delta) sizeOfActor(a clock.Actor) int {
	if _, ok := d.Base[a]; ok {
		return 0
	}
	return actorSize
}

// encoder appends values to b. index is the message's list of actors.
type encoder struct {
	b     []byte
	index actorList

	omitsMetadata, keepsNotes bool

	hasPatches    bool
	sources       valueSources
	expandedBytes int
}

func (e *encoder) uvarint(n uint64) {
	e.b = binary.AppendUvarint(e.b, n)
}

func (e *encoder) text(s string) {
	e.uvarint(uint64(len(s)))
	e.b = append(e.b, s...)
}

func (e *encoder) actor(a clock.Actor) {
	id := a.Bytes()
	e.b = append(e.b, id[:]...)
}

// list appends the list of actors.
func (e *encoder) list() {
	e.uvarint(uint64(len(e.index.all())))
	for _, a := range e.index.all() {
		e.actor(a)
	}
}

// actorIndex appends the actor's index in the list.
func (e *encoder) actorIndex(a clock.Actor) {
	i, _ := e.index.search(a)
	e.uvarint(uint64(i))
}

// actors appends the list of all actors of the delta with their bases.
func (e *encoder) actors(d Delta, implied []clock.Dot) {
	for _, last := range implied {
		e.index.add(last.Actor)
	}
	for a := range d.Base {
		e.index.add(a)
	}
	for _, p := range d.Objects {
		for _, v := range p.Object.Versions {
			e.index.add(v.Dot.Actor)
			for _, ref := range v.Past.list() {
				e.index.add(ref.Dot.Actor)
			}
		}
		for a := range p.Object.Context {
			e.index.add(a)
		}
		for _, dot := range p.Dots {
			e.index.add(dot.Actor)
		}
		e.addActorOfSource(p.source)
		e.addActorsOf(p.Records)
		e.addActorsOfReceipts(p.Receipts)
	}
	if len(implied) > 0 {
		e.abbreviatedList(d.Base, implied)
		return
	}
	e.list()
	for _, a := range e.index.all() {
		e.uvarint(d.Base[a])
	}
}

func (e *encoder) object(p Packed, base clock.Context) {
	e.text(p.Key)
	e.uvarint(uint64(len(p.Object.Versions)))
	for _, v := range p.Object.Versions {
		e.version(v)
	}
	e.context(p.Object.Context, base)
	e.dots(p.Dots)
	e.ancestries(p)
}

// editTime appends an edit time, unless it is zero. An actor's index must follow.
func (e *encoder) editTime(at Instant) {
	if !at.IsNever() {
		e.uvarint(uint64(len(e.index.all())))
		e.b = append(e.b, at[:]...)
	}
}

func (e *encoder) version(v Version) {
	e.metadata(e.patchedNotes(v.metadata()))
	e.editTime(v.EditTime)
	e.actorIndex(v.Dot.Actor)
	if v.Deleted {
		e.uvarint(0)
	} else if !v.Ends.IsNever() {
		e.b = append(append(e.b, 0, 0), v.Ends[:]...)
	}
	e.uvarint(v.Dot.Counter)
	e.b = binary.BigEndian.AppendUint64(e.b, uint64(v.Stamp))
	if !v.Deleted {
		e.value(v.Value)
	}
}

// context appends the entries of ctx that exceed base.
func (e *encoder) context(ctx, base clock.Context) {
	if len(ctx) == 0 {
		e.uvarint(0)
		return
	}
	ahead := make([]clock.Actor, 0, len(ctx))
	for a, n := range ctx {
		if n > base[a] {
			ahead = append(ahead, a)
		}
	}
	slices.SortFunc(ahead, clock.Actor.Compare)
	e.uvarint(uint64(len(ahead)))
	for _, a := range ahead {
		e.actorIndex(a)
		e.uvarint(ctx[a] - base[a])
	}
}

// dots appends sorted dots.
func (e *encoder) dots(dots []clock.Dot) {
	e.uvarint(uint64(len(dots)))
	var last clock.Dot
	for _, d := range dots {
		e.actorIndex(d.Actor)
		e.uvarint(distance(last, d))
		last = d
	}
}

// distance returns d's counter relative to last if both have the same actor, and the counter itself
// otherwise.
func distance(last, d clock.Dot) uint64 {
	if last.Actor == d.Actor {
		return d.Counter - last.Counter
	}
	return d.Counter
}

// actorList is a sorted set of actors that does not allocate while it is small.
type actorList struct {
	few  [16]clock.Actor
	n    int // used length of few
	many []clock.Actor
}

func (l *actorList) all() []clock.Actor {
	if l.many != nil {
		return l.many
	}
	return l.few[:l.n]
}

func (l *actorList) search(a clock.Actor) (int, bool) {
	if i := slices.Index(l.few[:l.n], a); i >= 0 {
		return i, true
	}
	return slices.BinarySearchFunc(l.all(), a, clock.Actor.Compare)
}

func (l *actorList) add(a clock.Actor) {
	switch i, found := l.search(a); {
	case found:
	case l.many == nil && l.n < len(l.few):
		l.n = len(slices.Insert(l.few[:l.n], i, a))
	default:
		l.many, l.n = slices.Insert(append(l.many, l.few[:l.n]...), i, a), 0
	}
}
