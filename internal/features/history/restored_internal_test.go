package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEditsSinceARestoreAreCompleteOrRefused(t *testing.T) {
	for name, spoil := range map[string]func(*world, *testNode){
		"a member is down":  func(_ *world, n *testNode) { n.isDown = true },
		"the key is full":   func(w *world, n *testNode) { n.commit(w.typing("k", 200)...) },
		"the table is full": func(_ *world, n *testNode) { n.maintain(1) },
		"an edit is large":  func(w *world, n *testNode) { n.commit(w.edit("k", w.text(20_000))) },
		"the period ends":   func(w *world, _ *testNode) { w.table.Now = w.table.Now.Add(w.table.Period) },
		"the disk is lost":  func(_ *world, n *testNode) { n.store.Discard() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			a, b := w.nodes[0], w.nodes[1]
			b.store.keyBytes = 16 << 10
			saved, first, second := w.edit("k", "1"), w.edit("k", "2"), w.edit("k", "3")
			saved.Counter = 0
			require.NoError(t, b.store.NoteRestore(w.table.ID))
			a.commit(first)
			first.Delivery = "{}"
			b.commit(saved, first, second)

			edits, newest, err := a.service.SinceRestore(t.Context(), "stock", "k", saved.Time)
			require.NoError(t, err)
			require.Equal(t, saved.Time, newest)
			require.Len(t, edits, 2)
			require.Equal(t, []string{"{}", "3"}, []string{edits[0].Delivery, string(edits[1].Value)})

			spoil(w, b)
			_, _, err = a.service.SinceRestore(t.Context(), "stock", "k", saved.Time)
			require.ErrorIs(t, err, ErrIncomplete)
		})
	}
}
