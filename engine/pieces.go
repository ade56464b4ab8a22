package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
)

// A partition that a disc lacks gets there in pieces, one with each batch, beside all that changes
// of it meanwhile. Until the last piece it is partial: the disc has a mark in place of its clock,
// which would say of each missing key that it was deleted. A start takes nothing of such a one.

const (
	// backfillBytes is how much of what has not changed is written at a time, and backfillKeys for how
	// many keys nobody else gets at their partition.
	backfillBytes = 1 << 20
	backfillKeys  = 256
	// partialState is that mark. No state of a replica is so short.
	partialState = "\x00"
)

// backfill is what a disc lacks of a partition.
type backfill struct {
	p    *partition
	keys []string // nil before the first piece; the step owns them
}

// persistWithBackfill has the partition kept from now on, and what it holds written little by little.
func (p *partition) persistWithBackfill(s *dirtySet) {
	p.update(func(r *replica.Replica) {
		p.isPartial.Store(true)
		p.dirtySet.Store(s)
		p.isNew = true
		r.NoteChanges()
	})
	s.addBackfill(p)
}

// nextBackfillChunk takes the next keys that the disc lacks. What gather takes has to follow in the same
// batch: it has what writers have changed since, and the clocks.
func (ps *persister) nextBackfillChunk() (out []DiskChange) {
	ps.store.mu.RLock() // no table changes its place meanwhile
	defer ps.store.mu.RUnlock()
	set, here := ps.store.dirtySet.Load(), volume{number: ps.boot.volumes.Current}
	for size := 0; size < backfillBytes; {
		next := set.nextBackfill()
		if next == nil || !next.begin() {
			break
		}
		prefix := partitionKey(next.p.id)
		for _, o := range next.take(backfillBytes - size) {
			out = append(out, DiskChange{Key: here.key(objectKey(prefix, o.Key)), Value: o.Object})
			size += len(o.Key) + len(o.Object)
		}
		if len(next.keys) == 0 {
			set.removeBackfill(next.p)
			next.p.isPartial.Store(false)
			next.p.update((*replica.Replica).NoteState)
		}
	}
	return out
}

// begin lists the keys, and says whether they can be written: first a batch has to remove what the
// disc had of the partition.
func (b *backfill) begin() bool {
	if b.keys == nil {
		b.p.view(func(r *replica.Replica) {
			if !b.p.isNew {
				b.keys = r.ToKeep()
			}
		})
		slices.Sort(b.keys) // so that a simulation replays
	}
	return b.keys != nil
}

// take returns the next keys that are still there, of some bytes and one more at most.
func (b *backfill) take(bytes int) (out []replica.PersistedObject) {
	b.p.view(func(r *replica.Replica) {
		for n := 0; n < backfillKeys && bytes > 0 && len(b.keys) > 0; n++ {
			if o := r.KeepKey(b.keys[0]); o.Object != nil {
				out = append(out, o)
				bytes -= len(o.Object)
			}
			b.keys = b.keys[1:]
		}
	})
	return out
}
