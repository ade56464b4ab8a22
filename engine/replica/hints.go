package replica

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"
)

const (
	// minHinted is the number of keys from which a replica keeps hints, and maxHints bounds them: 32 KiB.
	minHinted = 16
	maxHints  = 4096
	// tagMask is the bits of a hint that tell keys apart. The others are those of a place.
	tagMask = 1<<16 - 1
)

// hints remembers about where keys were found lately, by a quick hash: to compute a place takes half of
// a read on processors without instructions for SHA-256. A hint counts only if the key is there, so none
// is ever taken back. Readers share them; fit needs the lock of a writer.
type hints struct {
	seed  maphash.Seed
	slots []atomic.Uint64 // a power of two, or none
}

// fit keeps two to eight slots for each key, up to maxHints.
func (h *hints) fit(keys int) {
	want := min(2<<bits.Len(uint(keys)), maxHints)
	switch {
	case keys < minHinted/2:
		h.slots = nil
	case keys >= minHinted && (want > len(h.slots) || 2*want < len(h.slots)):
		h.seed, h.slots = maphash.MakeSeed(), make([]atomic.Uint64, want)
	}
}

// locate returns the place of a key in the index, and its cell, nil for none.
func (h *hints) locate(index *places, key string) (placed, *cell) {
	if h.slots == nil {
		at := placedOf(key)
		return at, index.find(at)
	}
	hash := maphash.String(h.seed, key)
	hint, tag := &h.slots[hash>>32&uint64(len(h.slots)-1)], hash&tagMask
	if was := hint.Load(); was&tagMask == tag {
		if k := index.first(was&^tagMask, was|tagMask); !k.isFree() && k.key() == key {
			return placed{k.place, key}, k.cell
		}
	}
	at := placedOf(key)
	hint.Store(at.place&^tagMask | tag)
	return at, index.find(at)
}
