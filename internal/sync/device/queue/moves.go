package queue

// A move is a put of the new key, and a delete of the old one that names it in Edit.MovedTo. The delete is held while
// the new key has an older undelivered write, so the cluster always has the document.
//
// A held delete is not combined with other writes. If a was moved to b and then to c, undoing the put of b would
// release the delete of a, although c may yet be refused.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func (q *Queue) awaitsMove(w *write) bool {
	if w.movedTo == "" || w.state != kv.PendingWaiting {
		return false
	}
	return slices.ContainsFunc(q.undelivered(Key{w.Table, w.movedTo}), func(put *write) bool { return put.firstPosition() < w.position })
}

func (q *Queue) heldMoves() []*write {
	return slices.DeleteFunc(slices.Collect(q.index.moves.all()), func(w *write) bool { return !q.awaitsMove(w) })
}

// cancelMoves removes the held deletes whose puts have just been discarded. Those documents keep their old keys.
func (q *Queue) cancelMoves(c *Changes, held []*write) {
	for _, w := range held {
		if !q.index.moves.has(w) || q.awaitsMove(w) {
			continue
		}
		for _, later := range slices.Collect(q.dependents(w)) {
			// The old key was created again. That write now names no version, and is merged with the document.
			q.update(c, later, func() {
				later.link, later.parent = branches, 0
				later.TableID, later.Context = q.tableIDOf(w), push.WithoutVersions(0, false)
			})
		}
		q.withdraw(c, w)
	}
}
