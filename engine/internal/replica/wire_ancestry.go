package replica

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// The kind byte of an encoded ancestor: its value is omitted, its value follows, or it is a
// tombstone.
const (
	ancestorNamed byte = iota
	ancestorValue
	ancestorDeleted
)

// ancestorsOf returns the distinct ancestors of all the versions, oldest first.
func ancestorsOf(vs []Version) []ancestorRef {
	if len(vs) == 1 {
		return vs[0].Past.list()
	}
	var all Ancestry
	for _, v := range vs {
		for _, e := range v.Past.list() {
			if i, found := all.search(e.Version); !found {
				all.ancestors = slices.Insert(all.ancestors, i, e)
			} else if all.ancestors[i].Lacks {
				all.ancestors[i] = e
			}
		}
	}
	return all.ancestors
}

// The fromRoot flag is encoded so that nodes of level 1 ignore it: as an extra ancestor
// that no ancestry refers to, a tombstone with timestamp zero and the version's own dot. If every
// version is a root, an empty list of ancestors says so instead.

// markFromRoot adds that extra ancestor for each version whose ancestry has fromRoot set.
func markFromRoot(ancestors []ancestorRef, vs []Version) []ancestorRef {
	for _, v := range vs {
		if v.Past == nil || !v.Past.fromRoot {
			continue
		}
		sentinel := ancestorRef{Ancestor: &Ancestor{Dot: v.Dot, Deleted: true}}
		all := Ancestry{ancestors: ancestors}
		if i, found := all.search(sentinel.Version); found {
			ancestors[i] = sentinel
		} else {
			ancestors = slices.Insert(slices.Clip(ancestors), i, sentinel)
		}
	}
	return ancestors
}

func areRoots(vs []Version) bool {
	return !slices.ContainsFunc(vs, func(v Version) bool { return !v.Past.isRoot() })
}

// ancestries appends the ancestors of an object and the ancestry of each version.
func (e *encoder) ancestries(p Packed) {
	if !slices.ContainsFunc(p.Object.Versions, func(v Version) bool { return !v.Past.isNone() }) {
		e.uvarint(0)
		return
	}
	ancestors := ancestorsOf(p.Object.Versions)
	if !areRoots(p.Object.Versions) {
		ancestors = markFromRoot(ancestors, p.Object.Versions)
	}
	e.uvarint(uint64(len(ancestors)) + 1)
	for _, a := range ancestors {
		e.actorIndex(a.Dot.Actor)
		e.uvarint(a.Dot.Counter)
		e.b = binary.BigEndian.AppendUint64(e.b, uint64(a.Stamp))
		switch {
		case a.Deleted:
			e.b = append(e.b, ancestorDeleted)
		case a.Lacks || p.omitValues:
			e.b = append(e.b, ancestorNamed)
		default:
			e.b = append(e.b, ancestorValue)
			e.value(a.Value)
		}
	}
	for _, v := range p.Object.Versions {
		e.ancestry(v.Past, ancestors)
	}
}

// ancestryForgotten is sent in place of the length of a forgotten ancestry.
const ancestryForgotten = maxAncestors + 1

// ancestry appends one version's ancestry as indexes into ancestors.
func (e *encoder) ancestry(p *Ancestry, ancestors []ancestorRef) {
	switch {
	case p.isNone(), p.isRoot():
		e.uvarint(0)
		return
	case p.isForgotten():
		e.uvarint(ancestryForgotten)
		return
	}
	e.uvarint(uint64(len(p.ancestors)))
	e.uvarint(uint64(p.gap))
	last, all := -1, Ancestry{ancestors: ancestors}
	for _, ref := range p.ancestors {
		i, _ := all.search(ref.Version)
		n := uint64(i-last-1) << 1
		if ref.linear {
			n |= 1
		}
		e.uvarint(n)
		last = i
	}
}

// ancestries reads the ancestors of an object and sets the ancestry of each version.
func (d *decoder) ancestries(vs []Version) {
	n := d.uvarint()
	if n == 0 {
		return
	}
	ancestors := d.ancestors(n - 1)
	hasNone := true
	for i := range vs {
		vs[i].Past = d.ancestry(ancestors).withMetadata(vs[i].metadata())
		if p := vs[i].Past; len(p.list()) > 0 && p.ancestors[len(p.ancestors)-1].compareAge(vs[i]) >= 0 {
			d.fail("ancestor that is not older")
		}
		hasNone = hasNone && vs[i].Past.isNone()
	}
	areAllRoots := len(ancestors) == 0 && hasNone
	isFromRoot := func(v Version) bool {
		return slices.ContainsFunc(ancestors, func(a Ancestor) bool { return a.Stamp == 0 && a.Deleted && a.Dot == v.Dot })
	}
	for i, v := range vs {
		if areAllRoots || isFromRoot(v) {
			vs[i].Past = d.asFromRoot(v.Past)
		}
	}
}

// asFromRoot sets fromRoot on p, which may be nil. A forgotten ancestry stays forgotten.
func (d *decoder) asFromRoot(p *Ancestry) *Ancestry {
	if p.isNone() {
		if d.root == nil {
			d.root = d.buf.ancestries.one()
			d.root.fromRoot = true
		}
		return d.root.withMetadata(p.storedMetadata())
	}
	p.fromRoot = len(p.ancestors) > 0
	return p
}

func (d *decoder) ancestors(n uint64) []Ancestor {
	out := d.buf.ancestors.take(d.fitting(n, minAncestorSize))
	for i := range out {
		out[i] = d.ancestor()
		isOutOfOrder := i > 0 && out[i-1].compareAge(out[i].Version) >= 0
		if d.err == nil && isOutOfOrder {
			d.fail("ancestors out of order")
		}
		if d.err != nil {
			return nil
		}
	}
	return out
}

func (d *decoder) ancestor() (a Ancestor) {
	index, counter := d.actorIndex(), d.uvarint()
	stamp := d.uint64()
	switch d.byte() {
	case ancestorNamed:
		a.Lacks = true
	case ancestorDeleted:
		a.Deleted = true
	case ancestorValue:
		a.Value = d.value()
	default:
		d.fail("unknown kind of ancestor")
	}
	if d.err == nil && counter == 0 {
		d.fail("ancestor without a counter")
	}
	if d.err != nil {
		return a
	}
	a.Dot, a.Stamp = clock.Dot{Actor: d.actors[index], Counter: counter}, clock.Timestamp(stamp)
	return a
}

func (d *decoder) ancestry(ancestors []Ancestor) *Ancestry {
	n := d.uvarint()
	switch {
	case d.err != nil || n == 0:
		return nil
	case n == ancestryForgotten:
		return d.buf.ancestries.one()
	}
	if n > maxAncestors || n > uint64(len(ancestors)) {
		d.fail("ancestry that is too long")
		return nil
	}
	p := d.buf.ancestries.one()
	p.gap, p.ancestors = int(min(d.uvarint(), maxAncestors+1)), d.buf.ancestorRefs.take(int(n))
	last := -1
	for i := range p.ancestors {
		step := d.uvarint()
		if d.err != nil || step>>1 >= uint64(len(ancestors)-last-1) {
			d.fail("ancestor that is not in the list")
			return nil
		}
		last += int(step>>1) + 1
		p.ancestors[i] = ancestorRef{&ancestors[last], step&1 == 1}
	}
	if p.gap > len(p.ancestors) {
		d.fail("gap after the end of an ancestry")
		return nil
	}
	return p
}
