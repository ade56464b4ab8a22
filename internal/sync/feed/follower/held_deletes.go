package follower

// A document is renamed by a put and a delete. If the put is a reference, a device that showed the delete at once would
// have neither key until the entry arrives, which may be days later if it goes offline. So the deleted key keeps its
// row until the entries that were awaited by then have arrived. Its note has the zero Reference, which adds nothing
// to the sum of its bucket.
//
// The feed does not say which deletes belong to renames, and one may be an erasure. So a delete is held only if an entry
// of a similar size is awaited, and only for maxHold.

import (
	"math/bits"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
)

// maxHold is how long a table may have held deletes. Only time with a connection counts.
const maxHold = time.Minute

// minHeldBytes is the size below which a deleted value cannot have become a reference, even in a comparison.
const minHeldBytes = 512

// needsFetch is false for a held delete, and without a note.
func (a *awaited) needsFetch() bool { return a != nil && a.Bytes > 0 }

// updateHeldDeletes prepares a draft that is about to replace the table old, and returns the next table's heldFor.
func (d *draft) updateHeldDeletes(now time.Duration, old *table) time.Duration {
	heldFor := old.heldFor
	if d.publishedAt != 0 && old.rows.awaited.first(heldLane) != nil {
		heldFor += now - d.publishedAt
	}
	d.publishedAt = now
	if isOverdue := heldFor >= maxHold; isOverdue || d.isChanged {
		d.isChanged = true
		d.holdDeletes(old)
		// No comparison would remove a held key that the user may no longer read.
		d.releaseDeletes(!isOverdue && d.access.Read.Equal(old.access.Read))
	}
	if d.rows.awaited.first(heldLane) == nil {
		return 0
	}
	return heldFor
}

// holdDeletes restores the rows whose deletes have to wait.
func (d *draft) holdDeletes(old *table) {
	if !d.rows.awaited.hasFetchUpTo(old.fed.sync) {
		return
	}
	sizes := sync.OnceValue(d.rows.awaited.sizes)
	for key := range d.changed {
		shown := old.rows.get(key)
		mayBeRenamed := d.rows.get(key) == nil && len(shown.source()) >= minHeldBytes
		if !mayBeRenamed || !sizes().hasSimilar(len(shown.source())) {
			continue
		}
		a := &awaited{key: key, shown: old.fed}
		if before := shown.note(); before != nil {
			a.shown = before.shown
		}
		d.set(key, shown.awaiting(a))
	}
}

// releaseDeletes applies the held deletes that have nothing to wait for. Without mayWait, it applies all.
func (d *draft) releaseDeletes(mayWait bool) {
	x := &d.rows.awaited
	for a := x.first(heldLane); a != nil; a = x.first(heldLane) {
		if mayWait && x.hasFetchUpTo(a.shown.sync) {
			return
		}
		d.set(a.key, nil)
	}
}

// hasFetchUpTo reports whether a key has awaited its entry since a sync, or longer.
func (x *awaitedKeys) hasFetchUpTo(sync uint64) bool {
	for lane := range numLanes {
		if a := x.first(lane); a != nil && a.shown.sync <= sync {
			return true
		}
	}
	return false
}

// sizeSet has a bit for each power of two.
type sizeSet uint64

func sizeBit(bytes int) sizeSet { return 1 << bits.Len(uint(bytes)) }

// hasSimilar accepts half and twice a size, because a renamed document may also have been edited.
func (s sizeSet) hasSimilar(bytes int) bool { return (s>>1|s|s<<1)&sizeBit(bytes) != 0 }

// sizes returns those of the entries that have to be fetched.
func (x *awaitedKeys) sizes() (s sizeSet) {
	for _, lane := range x.lanes[:numLanes] {
		if lane != nil {
			ordered.Scan(lane, func(a *awaited) bool {
				s |= sizeBit(a.Bytes)
				return true
			})
		}
	}
	return s
}
