package history

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// twoUndos stores a sale of Ben's from 100, and returns a bulk undo and a single undo of it, which two nodes have made.
// Each has seen 99, so together they give 101.
func (w *world) twoUndos(isBulkFirst bool) (earlier, later Edit) {
	created, sale := w.edit("k", "100"), w.editOfBen("k", "99")
	w.nodes[0].commit(created, sale)
	earlier, later = w.edit("k", "100"), w.edit("k", "100")
	earlier.IsUndo, later.IsUndo = true, true
	later.Base, later.Actor = sale.Value, [16]byte{2}
	at := tickOf(sale.Accepted)
	earlier.ID, later.ID = sale.ID.OfUndo(), span{author: authorHash(&sale.Head), from: at, to: at}.id("k")
	if isBulkFirst {
		earlier.ID, later.ID = later.ID, earlier.ID
	}
	w.values["k"] = []byte("101")
	return earlier, later
}

// correct checks the key k if it is marked, and returns the value that it has written, or "".
func (w *world) correct() string {
	n := w.nodes[0]
	b := n.store.newBatch()
	unchecked, isMarked := get[uncheckedUndos](b, w.table.ID.row(uncheckedTag, "k"))
	r := newCorrection(w.Context(), b.open(&w.table, "k"), unchecked.First)
	if !isMarked || r == nil {
		return ""
	}
	result, err := r.decideCorrection(Shown{Value: Value{w.values["k"], true}}, addUp)
	require.NoError(w, err)
	if result == nil {
		return ""
	}
	correction := w.edit("k", string(result.Bytes))
	correction.ID, correction.IsUndo, correction.User = r.id, true, ""
	n.commit(correction)
	return string(result.Bytes)
}

func TestEachWayInWhichTwoUndosMissEachOtherIsCorrectedOnce(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(w *world){
		"the earlier one arrives last": func(w *world) {
			earlier, later := w.twoUndos(false)
			w.nodes[0].commit(later, earlier)
		},
		"it arrives just before the write": func(w *world) {
			earlier, later := w.twoUndos(false)
			later.IsCurrent = false
			w.nodes[0].commit(earlier, later)
		},
		"it arrives after a single undo has read the history": func(w *world) {
			earlier, later := w.twoUndos(true)
			later.Base, later.Value = []byte("100"), []byte("101")
			w.nodes[0].commit(earlier, later)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			store(w)
			w.nodes[0].commit(w.edit("k", "111"))
			require.Equal(t, "110", w.correct())
			require.Empty(t, w.correct())
		})
	}
}

func TestUndosThatHaveSeenEachOtherAreNotReplayedAndLeaveNoMark(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	earlier, later := w.twoUndos(false)
	later.Base = later.Value
	n.commit(earlier, later)
	isMarked := func() bool {
		_, found := get[uncheckedUndos](n.store.newBatch(), w.table.ID.row(uncheckedTag, "k"))
		return found
	}
	require.True(t, isMarked())
	require.Empty(t, w.correct())
	require.NoError(t, n.service.correctAll(t.Context()))
	require.False(t, isMarked())
}

func TestACheckThatKeepsFailingWaitsLongerEachTime(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	earlier, later := w.twoUndos(false)
	n.commit(later, earlier)
	n.undoErr = kv.ErrNotReady
	for range 4 * 60 {
		require.NoError(t, n.service.correctAll(t.Context()))
		w.table.Now = w.table.Now.Add(time.Second)
	}
	require.Equal(t, 9, n.numUndos, "after 0, 1, 3, 7, 15, 31, 63, 123 and 183 seconds")
}

func TestAnErasureRemovesTheMarkOfAKey(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	earlier, later := w.twoUndos(false)
	n.commit(later, earlier)
	row := string(w.table.ID.row(uncheckedTag, "k"))
	require.Contains(t, string(n.contents()), row)
	w.erased["k"] = 1
	n.maintain(minTableBytes)
	require.NotContains(t, string(n.contents()), row)
}

// correctDocument stores edits of Anna, then one of Ben, then more of Anna, and two concurrent undos of Ben's.
func (w *world) correctDocument(before, ofBen string, after []string, shown string, handler Handler) (*Result, error) {
	n := w.nodes[0]
	created, sale := w.edit("k", before), w.editOfBen("k", ofBen)
	n.commit(created, sale)
	for _, value := range after {
		n.commit(w.edit("k", value))
	}
	single, bulk := w.edit("k", before), w.edit("k", shown)
	single.ID, single.IsUndo, bulk.IsUndo, bulk.Actor = sale.ID.OfUndo(), true, true, [16]byte{2}
	bulk.ID = span{author: authorHash(&sale.Head), from: tickOf(sale.Accepted), to: tickOf(sale.Accepted)}.id("k")
	n.commit(bulk, single)
	r := newCorrection(w.Context(), n.store.newBatch().open(&w.table, "k"), 0)
	return r.decideCorrection(Shown{Value: Value{[]byte(shown), true}}, handler)
}

// mergeStock adds up the member n, and lets the newer side win in the others.
func mergeStock(older, newer, base Value) (Value, []string, error) {
	var sides [3]map[string]int
	for i, v := range []Value{older, newer, base} {
		if err := json.Unmarshal(v.Bytes, &sides[i]); err != nil {
			return Value{}, nil, err
		}
	}
	for name, value := range sides[1] {
		if name == "n" {
			sides[0][name] += value - sides[2][name]
		} else if value != sides[2][name] {
			sides[0][name] = value
		}
	}
	merged, err := json.Marshal(sides[0])
	return Value{merged, true}, nil, err
}

func TestACorrectionDoesNotReviveAPriceThatHasLost(t *testing.T) {
	// The price of 7 is from an offline device. It was accepted last, but field stamps have kept the 5.
	after := []string{`{"n":99,"price":5}`, `{"n":99,"price":7}`}
	result, err := newWorld(t, 1).correctDocument(`{"n":100,"price":1}`, `{"n":99,"price":1}`, after, `{"n":101,"price":5}`, mergeStock)
	require.NoError(t, err)
	require.JSONEq(t, `{"n":100,"price":5}`, string(result.Bytes))
}

func TestACorrectionRefusesASumThatNoSharedEditHasChanged(t *testing.T) {
	_, err := newWorld(t, 1).correctDocument(`{"n":100,"price":1}`, `{"n":100,"price":2}`, nil, `{"n":101,"price":1}`, mergeStock)
	require.ErrorContains(t, err, `["/n"]`)
}

func TestACorrectionRefusesAnEditThatABulkUndoMayHaveTakenForARepair(t *testing.T) {
	_, err := newWorld(t, 1).correctDocument(`{"n":100}`, `{"n":99}`, []string{`{"n":100}`}, `{"n":101}`, mergeStock)
	require.ErrorContains(t, err, `["/n"]`)
}

func TestARedoBringsBackTheEditAtWhichACorrectionHasBegun(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	created, first, second := w.edit("k", "100"), w.editOfBen("k", "99"), w.editOfBen("k", "89")
	single, bulk := w.edit("k", "99"), w.edit("k", "100")
	single.ID, single.IsUndo = second.ID.OfUndo(), true
	bulk.ID = span{author: authorHash(&first.Head), from: tickOf(first.Accepted), to: tickOf(second.Accepted)}.id("k")
	bulk.IsUndo, bulk.Base, bulk.Actor = true, second.Value, [16]byte{2}
	n.commit(created, first, second, bulk, single)
	w.values["k"] = []byte("110")
	require.Equal(t, "100", w.correct())

	r := newReplay(t.Context(), n.store.newBatch().open(&w.table, "k"), kv.UndoQuery{Group: bulk.ID.String()}, bulk.ID)
	r.isRedo = true
	result, err := r.decideRedo(&bulk, Shown{Value: Value{w.values["k"], true}}, addUp)
	require.NoError(t, err)
	require.Equal(t, "99", string(result.Bytes))
}
