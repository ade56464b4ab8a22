package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Buffer is reusable memory for one delta at a time, so that a stream of deltas allocates little. A
// delta is valid until the buffer's next use, although its keys may be retained. The zero Buffer is
// ready to use and may be shared by several replicas in turn. It keeps the values of the last delta
// alive, so replace it from time to time.
type Buffer struct {
	base    clock.Context
	actors  []clock.Actor
	objects []Packed
	// expanded is actors and those that an abbreviated delta omits.
	expanded []clock.Actor

	versions     slab[Version]
	dots         slab[clock.Dot]
	ancestries   slab[Ancestry]
	ancestorRefs slab[ancestorRef]
	ancestors    slab[Ancestor]
	records      []merge.Record
	// editVersions describes the object whose records are being selected.
	editVersions []merge.Version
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
	clear(b.records)
	b.records = b.records[:0]
}

// forNextAnswer makes room for as many versions as the previous answer had, in one block, and
// returns b.
func (b *Buffer) forNextAnswer() *Buffer {
	b.base = nil // a postponed object may have retained it
	if n := cap(b.objects); n > cap(b.versions.block) {
		b.versions.block = make([]Version, 0, n)
	}
	return b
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

const (
	// smallCap is the capacity up to which a slice is not worth freeing.
	smallCap = 8
	// slabSize limits how many items a slab allocates ahead.
	slabSize = 256
)

// emptied returns an empty slice, reusing the array of s if that is small.
func emptied[T any](s []T) []T {
	if cap(s) > smallCap {
		return nil
	}
	clear(s)
	return s[:0]
}

// doubled returns s with capacity for one more element. It doubles the capacity, whereas append
// grows a large slice by only a quarter.
func doubled[T any](s []T) []T {
	if len(s) < cap(s) {
		return s
	}
	return slices.Grow(s, len(s)+1)
}

// slab allocates items with similar lifetimes in blocks, which grow with demand.
type slab[T any] struct {
	block []T // its length is the number of items handed out
}

// take returns n zero values.
func (s *slab[T]) take(n int) []T {
	if n > cap(s.block)-len(s.block) {
		s.block = make([]T, 0, max(n, min(2*cap(s.block), slabSize)))
	}
	from := len(s.block)
	s.block = s.block[:from+n]
	return s.block[from : from+n : from+n]
}

func (s *slab[T]) one() *T { return &s.take(1)[0] }

// reuse recycles the current block. The items handed out so far must no longer be in use.
func (s *slab[T]) reuse() {
	clear(s.block)
	s.block = s.block[:0]
}
