package engine

// Puts whose read is lost, so that their key is absent although nobody has deleted it; see merge/lost_value.go.

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// numLost returns how many of some writes to a key the cluster has lost.
func (sh *sharedState) numLost(t *table, key string, writes []clock.Dot) (n int) {
	for _, d := range writes {
		if sh.hasLost(t, key, d) || sh.wasRetiredWithout(t, key, d) {
			n++
		}
	}
	return n
}

// isWholeReadLost reports whether a client has read some versions, and all of them are lost.
func (sh *sharedState) isWholeReadLost(t *table, key string, parents []clock.Dot) bool {
	return len(parents) > 0 && sh.numLost(t, key, parents) == len(parents)
}

// noteIfValueLost calls noteLostValue for a put of an absent key whose whole read is lost.
func (sh *sharedState) noteIfValueLost(t *table, w *replica.Write, seen *replica.Precondition) {
	isPutOfAbsentKey := !w.Delete && t.lacksValue(w.Key)
	if isPutOfAbsentKey && sh.isWholeReadLost(t, w.Key, parentsOf(seen)) {
		t.noteLostValue(w.Key, editOf(w), seen)
	}
}

// noteLostValue tells the edit of a put that all it has read is lost, unless this node knows of a later value of the key.
// seen is that read, and is empty if it was made in a predecessor of the table.
func (t *table) noteLostValue(key string, e *merge.Edit, seen *replica.Precondition) {
	hasSeen := func(d clock.Dot) bool { return seen.Context.Covers(d) || seen.Over.Covers(d) }
	isPartial := seen.IsPartial || seen.Edit != nil && seen.Edit.Read == merge.PartialRead
	hasReadSoleVersion := !isPartial && len(parentsOf(seen)) == 1
	t.partition(key).view(func(r *replica.Replica) {
		if last, _, ok := r.Edits().LastOverwritten(key); ok && !hasSeen(last) {
			// The office deletes a stock after a restore, and a device delivers a sale from before. The tombstone may be gone.
			return
		}
		// Somebody deletes a stock and creates it again, and only the creation is lost. That delete does not concern its reader.
		var earlierDeletes []clock.Dot
		for _, v := range r.Get(key) {
			if v.Deleted && hasReadSoleVersion && hasSeen(v.Dot) {
				earlierDeletes = append(earlierDeletes, v.Dot)
			}
		}
		merge.NoteLostValue(e, earlierDeletes)
	})
}
