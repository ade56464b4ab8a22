package history

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// typeTogether has three people edit a key in random order, with some pauses and deletes.
func (w *world) typeTogether(key string, numEdits int) {
	pauses := append(make([]time.Duration, 20), 30*time.Second, 2*maxInterleavedPause, 2*maxPause)
	for i := range numEdits {
		w.table.Now = w.table.Now.Add(pauses[w.rng.IntN(len(pauses))])
		value := strconv.Itoa(i)
		if w.values[key] != nil && w.rng.IntN(50) == 0 {
			value = ""
		}
		e := w.edit(key, value)
		e.User = fmt.Sprint("app:", w.rng.IntN(3))
		w.nodes[0].commit(e)
	}
}

func TestEachEditIsInOneRowWhateverThePagesAndAnUndoSelectsThatRow(t *testing.T) {
	const numEdits = 200
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.typeTogether("page", numEdits)
	all := n.list("page", kv.HistoryQuery{Group: true, Limit: kv.MaxHistoryLimit})
	require.Less(t, len(all), numEdits/2)
	for _, limit := range []int{1, 2, 7} {
		require.Equal(t, all, n.list("page", kv.HistoryQuery{Group: true, Limit: limit}))
	}

	r, isInRow := emptyReplay(t.Context(), n.store.newBatch().open(&w.table, "page")), map[string]bool{}
	for _, row := range all {
		shown := []string{row.ID}
		if row.Group != nil {
			page, err := n.service.History(t.Context(), "", "page", kv.HistoryQuery{After: row.Group.After, Limit: row.Group.Count - 1})
			require.NoError(t, err)
			for _, e := range page.Edits {
				require.Equal(t, row.User, e.User)
				shown = append(shown, e.ID)
			}
		}
		newest := r.heads[slices.IndexFunc(r.heads, func(h *Head) bool { return h.ID.String() == row.ID })]
		var selected []string
		for _, h := range slices.Backward(r.groupOf(newest.ID)) {
			selected = append(selected, h.ID.String())
			require.False(t, isInRow[h.ID.String()])
			isInRow[h.ID.String()] = true
		}
		require.Equal(t, shown, selected)
	}
	require.Len(t, isInRow, numEdits)
}
