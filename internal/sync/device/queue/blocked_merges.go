package queue

// Merging blocked writes with the copy.
//
// A blocked write may stay for days, and must not hide what others change meanwhile. So readers see its merge with the
// copy. A core refuses the change of the seats from 10 to 999, and the office then changes the room: readers see 999
// seats and the new room. The write itself is repeated as it was made.
//
// A correction is then an edit of that merge, and not of the write's value. So the refused write is first restated as
// the same change with the merge as its value, which corrections.go can combine with the edit. Its new base is the merge
// without its change. That is the copy, unless the copy has changed again, or the office has changed the seats too.

import (
	"bytes"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// maxMergedChanges limits the calls of the handler for each change of a key.
const maxMergedChanges = 64

// Merged is the result of a table's handler.
type Merged struct {
	Value []byte
	// HasOverlap is set if both sides have changed the same place.
	HasOverlap bool
	// IsApproximate is set if another handler has stood in for the table's. The value may only be shown.
	IsApproximate bool
}

// Handler merges two edits of a key. It reports false if that gives no value.
type Handler func(Sides) (_ Merged, isMerged bool)

// Value is the handler as Save.Merge needs it.
func (h Handler) Value(sides Sides) (value []byte, isMerged bool) {
	merged, isMerged := h(sides)
	return merged.Value, isMerged
}

// NoteCopyChanged says that the copy has another entry for a key. The next call of [Queue.MergeBlocked] uses it.
func (q *Queue) NoteCopyChanged(key Key) { q.markUnmerged(key) }

// NoteCopyReplaced is [Queue.NoteCopyChanged] for all keys.
func (q *Queue) NoteCopyReplaced() {
	for w := range q.index.blocked.all() {
		q.markUnmerged(w.key())
	}
}

func (q *Queue) markUnmerged(key Key) {
	if writes := q.undelivered(key); len(writes) > 0 && writes[0].state == kv.PendingBlocked {
		q.unmerged[key] = struct{}{}
	}
}

// MergeBlocked brings what readers see of the blocked writes up to date, and combines the refused ones with the edits
// of their merges. Call it after any other change, before that is stored. It visits only the keys that have changed.
func (q *Queue) MergeBlocked(sourcesOf func(Key) (Copy, Handler)) Changes {
	var c Changes
	for _, key := range slices.Collect(maps.Keys(q.unmerged)) {
		copied, handler := sourcesOf(key)
		if q.canMergeBlocked(key, copied) {
			m := blockedMerge{q: q, changes: &c, first: q.keys[key][0], copied: copied, handler: handler}
			if !m.correct() {
				m.show()
			}
		}
		delete(q.unmerged, key)
	}
	return q.finish(c)
}

func (q *Queue) canMergeBlocked(key Key, copied Copy) bool {
	writes := q.keys[key]
	// If the first is a delivered write, the copy may lack that, and a merge would hide its edit.
	if len(writes) == 0 || writes[0].state != kv.PendingBlocked {
		return false
	}
	first := writes[0]
	isOfErasedValue := first.reason == push.BlockedErased ||
		first.Context != "" && push.CreationOf(first.Context) < push.CreationOf(copied.Context)
	hasSameHistory := first.TableID == copied.TableID && !isOfErasedValue
	return hasSameHistory && copied.Exists && !copied.IsUnresolved
}

// blockedMerge merges the writes of one key, of which the first is blocked.
type blockedMerge struct {
	q       *Queue
	changes *Changes
	first   *write
	copied  Copy
	handler Handler
}

// change is an edit of an existing value.
type change struct{ base, value []byte }

func (m *blockedMerge) show() {
	writes := m.q.shownWrites(m.first.key())
	last := writes[len(writes)-1]
	value, isMerged := m.mergeWrites(writes)
	if !isMerged || len(value) > push.MaxValueBytes || bytes.Equal(value, last.shownValue()) {
		return
	}
	var shown merge
	if !bytes.Equal(value, last.Value) {
		growth := int64(len(value) - len(last.merge.value))
		if growth > 0 && m.q.index.bytes()+growth > m.q.config.MaxBytes {
			return
		}
		shown = merge{bytes.Clone(value), m.first.position}
		m.logCopy()
	}
	m.q.update(m.changes, last, func() { last.merge = shown })
	m.changes.Keys = append(m.changes.Keys, last.key())
}

// logCopy keeps one entry in the log of versions, so that a busy key does not evict those of other keys.
func (m *blockedMerge) logCopy() {
	if m.first.copyPosition == 0 {
		m.q.header.position++
		m.first.copyPosition = m.q.header.position
	}
	m.q.logCopy(m.changes, m.first.key(), m.copied, m.first.copyPosition)
}

// mergeWrites returns the copy with the changes of some writes.
func (m *blockedMerge) mergeWrites(writes []*write) (_ []byte, isMerged bool) {
	changes := changesOf(writes)
	if len(changes) == 0 || len(changes) > maxMergedChanges {
		return nil, false
	}
	value, isMerged := m.apply(m.copied.Value, changes...)
	if mayHaveCounted := m.first.attempts != noneApplied || m.first.isDiverged(); !isMerged || !mayHaveCounted {
		return value, isMerged
	}
	// The copy may have the change from 10 to 7 already. As a sum, it would then be shown as 4.
	again, isMerged := m.apply(value, changes...)
	return value, isMerged && bytes.Equal(again, value)
}

// changesOf returns the changes of some writes, with one for each sequence of edits. There are none if a write deletes
// or creates the key, since its change is then the whole value.
func changesOf(writes []*write) (changes []change) {
	for _, w := range writes {
		switch last := len(changes) - 1; {
		case w.IsNew || w.IsDelete:
			return nil
		case last >= 0 && bytes.Equal(changes[last].value, w.Base):
			changes[last].value = w.Value
		default:
			changes = append(changes, change{w.Base, w.Value})
		}
	}
	return changes
}

func (m *blockedMerge) apply(value []byte, changes ...change) (_ []byte, isMerged bool) {
	for _, c := range changes {
		if bytes.Equal(value, c.base) {
			value = c.value
			continue
		}
		merged, isMerged := m.handler(Sides{Shown: value, Saved: c.value, Base: c.base})
		if !isMerged {
			return nil, false
		}
		value = merged.Value
	}
	return value, true
}

// correct combines a refused write with the first edit of its merge, and reports whether there was one.
func (m *blockedMerge) correct() bool {
	refused := m.first
	if changesValue := !refused.IsNew && !refused.IsDelete; !changesValue || !refused.isCorrectable() {
		return false
	}
	for edit := range m.q.dependents(refused) {
		if edit.isEditOfMerge(refused) && !m.q.awaitsMove(edit) && m.restate(edit) {
			m.q.combineRefused(m.changes, refused.key())
			return true
		}
	}
	return false
}

// restate lets the refused write make the same change with the base of an edit as its value, and reports whether it could.
func (m *blockedMerge) restate(edit *write) bool {
	w, seen := m.first, edit.Base
	current, isMerged := m.handler(Sides{Shown: m.copied.Value, Saved: w.Value, Base: w.Base})
	isCurrent := isMerged && bytes.Equal(current.Value, seen)
	var undone []byte
	if !isCurrent || current.HasOverlap {
		// If the office has set the seats to 8, the base must still have the 10. Only then does the cluster find the overlap.
		undone = m.undo(seen)
	}
	if undone == nil && !isCurrent {
		return false
	}
	m.q.update(m.changes, w, func() {
		w.Value, w.merge, w.Context = seen, merge{}, m.copied.Context
		w.isConfirmed, w.unconfirmed = false, nil
		if undone != nil {
			w.Base, w.link, w.awaitsFrom = undone, awaits, edit.awaitsFrom
		} else {
			w.Base, w.link, w.awaitsFrom = bytes.Clone(m.copied.Value), branches, 0
			w.hasDiscardedBase = false
		}
	})
	return true
}

// undo returns a merge without the change of the refused write, or nil if the handler cannot take that out exactly.
func (m *blockedMerge) undo(seen []byte) []byte {
	undone, isUndone := m.apply(seen, change{base: m.first.Value, value: m.first.Base})
	if !isUndone {
		return nil
	}
	if redone, isRedone := m.apply(undone, change{m.first.Base, m.first.Value}); !isRedone || !bytes.Equal(redone, seen) {
		return nil
	}
	return bytes.Clone(undone)
}
