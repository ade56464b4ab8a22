package engine

import (
	"bytes"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/history"
)

// A write that brings a deleted key back is checked as an edit of the deleted value. As a creation, a started task could never
// leave the trash of a table in which tasks must begin open. The deleted value always comes from the history. If a client
// could name it, a customer could create a paid order by claiming that she had deleted one.

// noteReturn says where the value of an undo's write comes from.
func noteReturn(w *replica.Write, u *history.Undo) {
	// The history refuses to undo any delete but the last. It may have got that from another member, so this node may lack it.
	undoesDelete := u.Edit.Kind == history.Deleted && u.ID == u.Edit.ID.OfUndo()
	w.IsDeletedValue = undoesDelete && bytes.Equal(w.Value, u.Edit.Base)
	w.BringsBack = true
}

// valueBeforeReturn returns the value before a write to an absent key, for its check. It is nil for a creation, and if
// the history lacks the deleted value.
func (sh *sharedState) valueBeforeReturn(t *table, w *replica.Write) []byte {
	bringsBack := w.BringsBack || w.Edit != nil && w.Edit.PutsBack
	switch {
	case !bringsBack, w.Delete, !t.keepsHistory():
		return nil
	case w.IsDeletedValue:
		return valueOrNil(w.Value, false)
	}
	last, _ := sh.lastValue(t, w.Key)
	return last
}
