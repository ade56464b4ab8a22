package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFollowingALogLooksUpNoRecentEntry(t *testing.T) {
	w := newWorld(t, 2)
	a, b, edits := w.nodes[0], w.nodes[1], w.creations(300)
	a.commit(edits...)
	b.commit(edits...)
	a.numLookups, b.numLookups = 0, 0
	require.NoError(t, b.service.copyTable(t.Context(), &w.table))
	require.LessOrEqual(t, a.numLookups+b.numLookups, 2)
	require.Equal(t, a.store.LastNumber(w.table.ID), b.store.loadTotals(b.store.newBatch(), w.table.ID).Copied[a.name])
}

func TestCachedAttemptsEqualThoseOnDisk(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	created, stored, erased := w.edit("k", "1"), w.edit("k", "2"), w.edit("erased", "secret")
	first, repeated := w.edit("k", "3"), w.edit("k", "3")
	repeated.ID, repeated.Base = first.ID, first.Base
	check := func() {
		cached, uncached := n.store.newBatch(), n.store.newBatch()
		uncached.attempts = nil
		for _, e := range []Edit{created, stored, erased, first} {
			it := logItem{Key: []byte(e.Key), ID: e.ID}
			want, isStored := uncached.attemptOf(w.table.ID, it)
			got, found := cached.attemptOf(w.table.ID, it)
			require.Equal(t, want, got)
			require.Equal(t, isStored, found)
		}
	}
	for _, change := range []func(){
		func() { n.commit(created, stored, erased, repeated) },
		func() { n.commit(rebased(stored, "5", "6")) },
		func() { n.commit(first) },
		func() {
			w.erased["erased"] = 5
			n.maintain(minTableBytes)
		},
		func() { require.NoError(t, n.store.drop(w.table.ID)) },
	} {
		change()
		check()
	}
}
