package queue

// Showing merges.
//
// A till sells from 10 to 7, and a form that still has the 10 then saves a note. The saved value alone would hide the
// sale. So the save keeps a second value for readers: the handler's merge of it with what the device showed. That value
// is never sent, since the cores merge the writes themselves.
//
// No version will have the merged value, so an edit of it has no context (save.go). It is sent only to a core that has
// all the writes in the merge: the sale and the note are concurrent, and may have gone to different cores.

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Sides are the input of a merge. Saved is an edit of Base, or a creation if IsNew is set. It is newer than Shown.
type Sides struct {
	Shown, Saved, Base []byte
	IsNew              bool
}

// merge is what readers see in place of a write's value. It is zero if they see that value.
type merge struct {
	value []byte
	// from is the position of the key's oldest write that the value may include.
	from Position
}

func (w *write) hasMerge() bool { return w != nil && w.merge.from != 0 }

func (w *write) shownValue() []byte {
	if w.hasMerge() {
		return w.merge.value
	}
	return w.Value
}

// editsMerge reports whether an edit starts from the merge that a write, which may be nil, shows.
func (e *Edit) editsMerge(shown *write) bool {
	startsFromShown := e.branch == nil && !e.continuesSave
	return startsFromShown && shown.hasMerge() && !shown.isAbsentFor(e)
}

// continuesMergedSave reports whether a form saves again from the entry that its last save returned, while readers see
// a merge of that. The two saves can then become one write, as they could without the merge.
func (q *Queue) continuesMergedSave(s *Save) bool {
	last := q.shown(s.key())
	if !last.hasMerge() || q.tableIDOf(last) != s.Copy.TableID { // after a restore, branchOf decides
		return false
	}
	return WithoutOrigin(s.Context) == last.digest().context() && !last.isAbsentFor(&s.Edit)
}

// mergeOf returns what to show for the edit of a save.
func (q *Queue) mergeOf(e *Edit, handler func(Sides) ([]byte, bool)) merge {
	sides, isNeeded := q.sidesOf(e)
	if !isNeeded || handler == nil {
		return merge{}
	}
	value, isMerged := handler(sides)
	isEditable := len(value) <= push.MaxValueBytes
	if isNews := isMerged && !bytes.Equal(value, e.Value); !isNews || !isEditable {
		return merge{}
	}
	from := q.header.position + 1
	if writes := q.keys[e.key()]; len(writes) > 0 {
		from = writes[0].position
	}
	if last := q.shown(e.key()); last.hasMerge() {
		from = min(from, last.merge.from)
	}
	return merge{bytes.Clone(value), from}
}

// sidesOf reports false if the saved value is to be shown as it is.
func (q *Queue) sidesOf(e *Edit) (_ Sides, isNeeded bool) {
	last := q.shown(e.key())
	switch {
	case q.hasRefusedValue(e.key()) && !e.dependsOn(last), last != nil && last.isRebased():
		// The merge would contain a refused or discarded edit.
		return Sides{}, false
	case e.continuesSave:
		return Sides{Shown: last.shownValue(), Saved: e.Value, Base: last.Value}, true
	case e.branch == nil, !seenBy(e, last).exists:
		return Sides{}, false
	case e.branch.IsNew && last == nil:
		// A core accepts the creation even if the copy's value has been erased meanwhile. An edit of their merge would
		// then bring that back.
		return Sides{}, false
	}
	sides := Sides{Shown: e.Copy.Value, Saved: e.Value, Base: e.branch.Base, IsNew: e.branch.IsNew}
	if last != nil {
		sides.Shown = last.shownValue()
	}
	return sides, sides.IsNew || !bytes.Equal(sides.Shown, sides.Base)
}

// dependsOn reports whether a save starts from an entry of the write that is shown, and that shows a merge.
func (e *Edit) dependsOn(shown *write) bool {
	return e.continuesSave || shown.hasMerge() && e.branch != nil && e.branch.parent == shown.position
}

// logCopy enters the copy's version into the log of versions, as a part of a merge. An edit of the merge may
// remove a field that only the copy had. At a core that lacks that version it would remove nothing.
func (q *Queue) logCopy(c *Changes, key Key, entry Copy, position Position) {
	copied := &write{position: position}
	copied.Table, copied.TableID, copied.Key = key.Table, entry.TableID, key.Key
	copied.Value, copied.Context = entry.Value, entry.Context
	c.Records = append(c.Records, q.versions.add(copied)...)
}

// followMerge turns an edit of the key's last write into one of the merge that it shows.
func (w *write) followMerge(last *write) {
	w.Base = last.merge.value
	w.link, w.awaitsFrom = awaits, last.merge.from
	if last.state != kv.PendingDelivered {
		w.parent = last.position
	}
}

// linkToMerge completes a branch whose client has read a merge of the writes from a position on.
func (q *Queue) linkToMerge(w *write, from Position) {
	if from == 0 || w.link != awaits {
		return
	}
	w.awaitsFrom = from
	_, isDelivered := q.versions.find(w.key(), from)
	_, isQueued := slices.BinarySearchFunc(q.keys[w.key()], &write{position: from}, comparePositions)
	// The sale was discarded or corrected after the form had read the merge, which still contains it.
	w.hasDiscardedBase = w.hasDiscardedBase || !isDelivered && !isQueued
}

// forgetMerges stops showing the merges of a key, which may contain a refused or discarded edit.
func (q *Queue) forgetMerges(c *Changes, key Key) {
	for _, w := range q.undelivered(key) {
		if w.hasMerge() {
			q.update(c, w, func() { w.merge = merge{} })
			c.Keys = append(c.Keys, key)
		}
	}
}

// awaitedBy returns the deliveries that the current core has yet to confirm, before a write may be sent.
func (q *Queue) awaitedBy(w *write) []push.Delivery {
	if w.awaitsFrom == 0 {
		return []push.Delivery{w.delivery()}
	}
	if w.unconfirmed == nil {
		w.unconfirmed = q.deliveriesIn(w)
	}
	return w.unconfirmed
}

// deliveriesIn returns the delivered writes that the base of a write may include.
func (q *Queue) deliveriesIn(w *write) []push.Delivery {
	all := []push.Delivery{w.delivery()}
	q.walkAwaited(w, func(_ Position, context string) {
		if context != w.Context {
			all = append(all, push.Delivery{Table: w.Table, TableID: w.TableID, Key: w.Key, Context: context})
		}
	})
	return all
}

// walkAwaited visits the delivered writes of a write's key, from the first that it awaits.
func (q *Queue) walkAwaited(w *write, visit func(position Position, context string)) {
	if w.awaitsFrom == 0 {
		return
	}
	key := digestOf(w.key(), nil, false)
	ordered.WalkMap(q.versions.Map, ordered.Range[Position]{From: w.awaitsFrom}, func(position Position, v version) bool {
		if v.key == key && v.tableID == w.TableID {
			visit(position, v.context)
		}
		return position < w.position
	})
}
