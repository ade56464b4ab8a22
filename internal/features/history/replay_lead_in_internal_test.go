package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// overlapAndUndo stores two edits of Ben's that the nodes have not added up, unlike a replay, and Anna's undo of both.
func (w *world) overlapAndUndo() {
	since := w.table.Now
	created, first, late := w.edit("k", "100"), w.editOfBen("k", "50"), w.editOfBen("k", "70")
	late.Base, late.IsCurrent, late.Actor = created.Value, false, [16]byte{2}
	w.nodes[0].commit(created, first, late)
	w.requireUndo(since, "100")
}

func TestAnErrorOfTheLeadInEndsAtAnUndoOfItsCause(t *testing.T) {
	w := newWorld(t, 1)
	w.overlapAndUndo()
	since := w.table.Now.Add(time.Second)
	w.nodes[0].commit(w.editOfBen("k", "99"))
	w.requireUndo(since, "100")
}

func TestACorrectionLeavesARightSumAloneAfterAnEarlierUndo(t *testing.T) {
	w := newWorld(t, 1)
	since := w.table.Now
	w.overlapAndUndo()
	sale, own := w.editOfBen("k", "99"), w.editOfBen("k", "100")
	own.ID, own.IsUndo, own.Actor = sale.ID.OfUndo(), true, [16]byte{2}
	w.nodes[0].commit(sale, own)
	w.requireUndo(since, "100")
	require.Empty(t, w.correct())
}

func TestTheLeadInKeepsAnEditThatAnUndoHasMissed(t *testing.T) {
	w := newWorld(t, 1)
	created, sale, missed, undo := w.edit("k", "100"), w.editOfBen("k", "99"), w.edit("k", "109"), w.edit("k", "100")
	at := tickOf(sale.Accepted)
	missed.Actor = [16]byte{2} // its entry was copied from its node, where it was current
	undo.ID, undo.IsUndo, undo.Base = span{author: authorHash(&sale.Head), from: at, to: at}.id("k"), true, sale.Value
	since := w.table.Now.Add(time.Second)
	w.nodes[0].commit(created, sale, missed, undo, w.editOfBen("k", "95"))
	w.values["k"] = []byte("105")
	w.requireUndo(since, "110")
}
