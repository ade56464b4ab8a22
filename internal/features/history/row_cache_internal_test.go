package history

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireCacheOfDisk checks the cache's invariant and its bound.
func (n *testNode) requireCacheOfDisk() {
	bytes := 0
	for row, value := range n.store.cache.rows.All() {
		at := n.find([]byte(row))
		require.Less(n.w, at, len(n.rows))
		require.Equal(n.w, row, string(n.rows[at].Key))
		require.Equal(n.w, string(value), string(n.rows[at].Value))
		bytes += recentBytes(row, value)
	}
	require.EqualValues(n.w, bytes, n.store.cache.rows.Bytes())
	require.LessOrEqual(n.w, bytes, maxCachedBytes)
}

func TestTypingReadsNoRowFromDisk(t *testing.T) {
	w := newWorld(t, 1)
	n, edits := w.nodes[0], w.typing("lamp", 50)
	n.commit(edits[0])
	n.numRead = 0
	for _, e := range edits[1:] {
		n.commit(e)
		n.requireCacheOfDisk()
	}
	require.Zero(t, n.numRead)
}

func TestRowCacheFollowsTheDisk(t *testing.T) {
	w := newWorld(t, 1)
	n, large := w.nodes[0], w.text(maxCachedBytes/4)
	for i := range 6 {
		n.commit(w.edit(strconv.Itoa(i), large))
		n.requireCacheOfDisk()
	}

	n.commit(w.edit("erased", "secret"))
	w.erased["erased"] = 5
	n.maintain(minTableBytes)
	n.requireCacheOfDisk()

	for _, empty := range []func(){
		func() { require.NoError(t, n.store.drop(w.table.ID)) },
		n.store.Discard,
		func() { n.store.SetDisk(nil) },
	} {
		n.commit(w.edit("lamp", w.text(100)))
		require.Positive(t, n.store.cache.rows.Bytes())
		empty()
		require.Empty(t, n.store.cache.rows)
	}
}
