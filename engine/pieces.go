package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
)

// A partition that a disc lacks gets there in pieces, one with each batch, beside all that changes
// of it meanwhile. Until the last piece it is partial: the disc has a mark in place of its clock,
// which would say of each missing key that it was deleted. A start takes nothing of such a one.

const (
	// pieceBytes is how much of what has not changed is written at a time, and pieceKeys for how
	// many keys nobody else gets at their partition.
	pieceBytes = 1 << 20
	pieceKeys  = 256
	// partialState is that mark. No state of a replica is so short.
	partialState = "\x00"
)

// remainder is what a disc lacks of a partition.
type remainder struct {
	p    *partition
	keys []string // nil before the first piece; the step owns them
}

// keepInPieces has the partition kept from now on, and what it holds written little by little.
func (p *partition) keepInPieces(s *shelf) {
	p.change(func(r *replica.Replica) {
		p.isPartial.Store(true)
		p.shelf.Store(s)
		p.isNew = true
		r.NoteChanges()
	})
	s.enqueue(p)
}

// nextPiece takes the next keys that the disc lacks. What gather takes has to follow in the same
// batch: it has what writers have changed since, and the clocks.
func (k *keeper) nextPiece() (out []DiskChange) {
	k.space.mu.RLock() // no table changes its place meanwhile
	defer k.space.mu.RUnlock()
	shelf, here := k.space.shelf.Load(), volume{number: k.boot.volumes.Current}
	for size := 0; size < pieceBytes; {
		next := shelf.next()
		if next == nil || !next.begin() {
			break
		}
		prefix := partitionKey(next.p.id)
		for _, o := range next.take(pieceBytes - size) {
			out = append(out, DiskChange{Key: here.key(objectKey(prefix, o.Key)), Value: o.Object})
			size += len(o.Key) + len(o.Object)
		}
		if len(next.keys) == 0 {
			shelf.dequeue(next.p)
			next.p.isPartial.Store(false)
			next.p.change((*replica.Replica).NoteState)
		}
	}
	return out
}

// begin lists the keys, and says whether they can be written: first a batch has to remove what the
// disc had of the partition.
func (m *remainder) begin() bool {
	if m.keys == nil {
		m.p.look(func(r *replica.Replica) {
			if !m.p.isNew {
				m.keys = r.ToKeep()
			}
		})
		slices.Sort(m.keys) // so that a simulation replays
	}
	return m.keys != nil
}

// take returns the next keys that are still there, of some bytes and one more at most.
func (m *remainder) take(bytes int) (out []replica.PersistedObject) {
	m.p.look(func(r *replica.Replica) {
		for n := 0; n < pieceKeys && bytes > 0 && len(m.keys) > 0; n++ {
			if o := r.KeepKey(m.keys[0]); o.Object != nil {
				out = append(out, o)
				bytes -= len(o.Object)
			}
			m.keys = m.keys[1:]
		}
	})
	return out
}
