package replica

import "github.com/kvnode/kvnode/clock"

// Buffer is room for one delta at a time, so that a stream of them allocates little. A delta that it
// returns is valid until its next call; the keys may be kept. The zero Buffer is ready, and serves any
// replicas. It holds on to the values of the last delta, so replace it by a new one from time to time.
type Buffer struct {
	base    clock.Context
	actors  []clock.Actor
	objects []Packed

	versions     slab[Version]
	dots         slab[clock.Dot]
	ancestries   slab[Ancestry]
	ancestorRefs slab[ancestorRef]
	ancestors    slab[Ancestor]
}

// reuse ends the last delta. The actors stay: the next one most likely names the same.
func (b *Buffer) reuse() {
	if clear(b.base); b.base == nil {
		b.base = clock.Context{}
	}
	clear(b.objects)
	b.objects = b.objects[:0]
	b.versions.reuse()
	b.dots.reuse()
	b.ancestries.reuse()
	b.ancestorRefs.reuse()
	b.ancestors.reuse()
}

func (b *Buffer) delta() Delta { return Delta{Base: b.base, Objects: b.objects} }

// packer gathers objects up to a number of encoded bytes. Base and all objects must be read under one lock.
type packer struct {
	*Buffer

	remaining int
}

func (r *Replica) packer(b *Buffer, maxBytes int) packer {
	b.reuse()
	r.clock.CopyBases(b.base)
	return packer{Buffer: b, remaining: maxBytes - b.delta().sizeOfHead()}
}

// version returns room for the sole version of an object.
func (k *packer) version() *[1]Version { return (*[1]Version)(k.versions.take(1)) }

// add adds p unless there is no room for it; the first always fits.
func (k *packer) add(p Packed) bool {
	k.remaining -= k.delta().sizeOf(p)
	if k.remaining < 0 && len(k.objects) > 0 {
		return false
	}
	k.objects = append(doubled(k.objects), p)
	return true
}
