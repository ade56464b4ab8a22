package queue

// Showing the edits of kept writes.
//
// The copy may lose an edit that no majority has: the device follows another core, or its core comes back empty. A key's
// last delivered write contains the device's earlier edits, so it can stand in for them. While the key has kept writes:
//
//   - That write is confirmed only by a core that has the kept ones too (push.Needs).
//   - Readers then see the copy, with the edits of other people, but the write is retained.
//   - It is shown again before the next feed changes the copy, until that feed confirms it too.

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// retainedWrites holds the retained writes, which are in neither Queue.keys nor the index.
type retainedWrites struct {
	byKey map[Key]*write
	bytes int64
}

func (h *retainedWrites) add(w *write) {
	h.byKey[w.key()] = w
	h.bytes += w.storedSize()
}

// delivered returns the delivered write of a key that is not retained, or nil.
func (q *Queue) delivered(key Key) *write {
	if writes := q.keys[key]; len(writes) > 0 && writes[0].state == kv.PendingDelivered {
		return writes[0]
	}
	return nil
}

// deliveryWithNeeds returns what the feed must confirm before readers may see the copy in place of a delivered write.
func (q *Queue) deliveryWithNeeds(w *write) push.Delivery {
	needs, kept := push.Needs{With: w.formerlyKept}, q.kept.keys[w.key()]
	for _, k := range kept[:min(len(kept), push.MaxNeeds)] {
		needs.Kept = append(needs.Kept, k.kept.answer.Context)
	}
	d := w.delivery()
	d.Context += needs.Suffix()
	return d
}

// retainOrRemove stops showing a delivered write that the copy has.
func (q *Queue) retainOrRemove(c *Changes, w *write) {
	hasRoom := q.retained.bytes+w.storedSize() <= q.config.MaxBytes/keptShare
	if q.kept.first(w.key()) == nil || !hasRoom {
		q.remove(c, w)
		return
	}
	q.detach(c, w)
	w.isRetained, w.formerlyKept = true, nil
	w.storeNote(c)
	q.retained.add(w)
}

func (q *Queue) removeRetained(c *Changes, key Key) {
	if w := q.retained.byKey[key]; w != nil {
		delete(q.retained.byKey, key)
		q.retained.bytes -= w.storedSize()
		q.deleteRecords(c, w)
	}
}

// ShowRetained shows the retained writes again. Store its changes before a new feed changes the copy.
func (q *Queue) ShowRetained() Changes {
	var c Changes
	for _, w := range slices.SortedFunc(maps.Values(q.retained.byKey), comparePositions) {
		w.isRetained = false
		w.storeNote(&c)
		q.keys[w.key()] = slices.Insert(q.keys[w.key()], 0, w)
		q.index.add(w)
		c.Keys = append(c.Keys, w.key())
	}
	q.retained = retainedWrites{byKey: map[Key]*write{}}
	return q.finish(c)
}

// dropKept stops keeping a write. context is that with which the cluster has it, or empty if that is not known.
func (q *Queue) dropKept(c *Changes, w *write, context string) {
	key := w.key()
	q.kept.drop(c, w)
	if q.kept.first(key) == nil {
		q.removeRetained(c, key)
	}
	shown := q.delivered(key)
	if shown == nil {
		return
	}
	// The first of two sales was lost, and has been sent again. The device may now move to a core that has only the second.
	if context != "" && context != shown.Context {
		latest := shown.formerlyKept[max(len(shown.formerlyKept)+1-push.MaxNeeds, 0):]
		shown.formerlyKept = slices.Concat(latest, []string{context})
		shown.storeNote(c)
	}
	c.Keys = append(c.Keys, key) // its needs have changed
}
