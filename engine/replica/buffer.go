package replica

import "github.com/kvnode/kvnode/clock"

// Buffer is reusable memory for one delta at a time, so that a stream of deltas allocates little. A
// delta is valid until the buffer's next use, although its keys may be retained. The zero Buffer is
// ready to use and may be shared by several replicas in turn. It keeps the values of the last delta
// alive, so replace it from time to time.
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

// reuse invalidates the last delta. The actor list is kept, since the next delta probably has the
// same one.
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

// packer collects objects into a delta up to a limit on the encoded size. The delta's Base and all
// its objects must be read under one hold of the lock.
type packer struct {
	*Buffer

	remaining int
}

func (r *Replica) packer(b *Buffer, maxBytes int) packer {
	b.reuse()
	r.clock.CopyBases(b.base)
	return packer{Buffer: b, remaining: maxBytes - b.delta().sizeOfHead()}
}

// version allocates space for an object's only version.
func (k *packer) version() *[1]Version { return (*[1]Version)(k.versions.take(1)) }

// add appends p and reports whether it fitted. The first object always fits.
func (k *packer) add(p Packed) bool {
	k.remaining -= k.delta().sizeOf(p)
	if k.remaining < 0 && len(k.objects) > 0 {
		return false
	}
	k.objects = append(doubled(k.objects), p)
	return true
}
