package history

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// undoneInBulk returns an edit of Ben's, and a bulk undo of it.
func (w *world) undoneInBulk() []Edit {
	const key = "k"
	before := string(w.values[key])
	edit, undo := w.editOfBen(key, "-1"), w.edit(key, before)
	at := tickOf(edit.Accepted)
	undo.ID, undo.IsUndo = span{author: authorHash(&edit.Head), from: at, to: at}.id(key), true
	return []Edit{edit, undo}
}

func TestPageReadsNoMoreOfALongHistoryThanOfAShortOne(t *testing.T) {
	t.Parallel()
	const editsPerRow = 10
	var numRead [2]int
	for i, numRows := range []int{150, 600} {
		w := newSerialWorld(t, 1)
		n := w.nodes[0]
		edits := append([]Edit{w.edit("k", "0")}, w.undoneInBulk()...)
		for range numRows {
			w.table.Now = w.table.Now.Add(time.Hour)
			for j := range editsPerRow {
				edits = append(edits, w.edit("k", strconv.Itoa(j+1)))
			}
		}
		n.commit(edits...)
		n.numRead = 0
		page, err := n.service.History(t.Context(), "", "k", kv.HistoryQuery{Limit: 3, Group: true, Changes: true})
		require.NoError(t, err)
		require.Len(t, page.Edits, 3)
		for _, e := range page.Edits {
			require.Equal(t, editsPerRow, e.Group.Count)
			require.Empty(t, e.Group.Changes, "each row ends with the value that it has begun with")
		}
		numRead[i] = n.numRead
	}
	require.Equal(t, numRead[0], numRead[1])
}

func TestChangesOfARowThatTakesSeveralScans(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	for i := range 100 {
		n.commit(w.edit("k", `{"n":`+strconv.Itoa(i)+`}`))
	}
	row := n.list("k", kv.HistoryQuery{Group: true, Changes: true})[0].Group
	require.Equal(t, 99, row.Count)
	require.Equal(t, []kv.PlaceChange{{Place: "/n", Before: "0", After: "99"}}, row.Changes)
}

// requireUndoneInBulk checks a key that has only a creation, and the results of undoneInBulk.
func (n *testNode) requireUndoneInBulk(key string, numUndos int) {
	edits := n.list(key, kv.HistoryQuery{})
	require.Len(n.w, edits, 1+2*numUndos)
	for i := range numUndos {
		require.Equal(n.w, edits[2*i].ID, edits[2*i+1].UndoneBy)
	}
}

func TestBulkUndosAreFoundAlsoIfTheSummaryCannotListThem(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	n.commit(w.edit("k", "0"))
	for i := range maxListedUndos + 2 {
		n.commit(w.undoneInBulk()...)
		n.requireUndoneInBulk("k", i+1)
	}
}

func TestSampleOfListedBulkUndosOpens(t *testing.T) {
	const path = "testdata/bulk_undos.json"
	w := newWorld(t, 2)
	writer, n := w.nodes[0], w.nodes[1]
	edits := append([]Edit{w.edit("k", "0")}, w.undoneInBulk()...)
	if _, err := os.Stat(path); err != nil && *rewrite {
		writer.commit(edits...)
		rows, err := json.Marshal(writer.rows)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, append(rows, '\n'), 0o644))
	}
	rows, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(rows, &n.rows))
	writer.isDown = true
	require.Equal(t, &[]ID{edits[2].ID}, n.store.newBatch().open(&w.table, "k").BulkUndos)
	n.commit(w.undoneInBulk()...)
	n.requireUndoneInBulk("k", 2)
}

func TestFurtherBulkUndoDoesNotHideOneThatTheSummaryLacks(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	n.commit(append([]Edit{w.edit("k", "0")}, w.undoneInBulk()...)...)
	require.NoError(t, n.store.update(w.table.ID, func(b *batch) {
		k := b.open(&w.table, "k")
		k.BulkUndos = nil // as version 0.4.0 stores it
		k.save()
	}))
	n.commit(w.undoneInBulk()...)
	n.requireUndoneInBulk("k", 2)
}
