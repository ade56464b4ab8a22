package history

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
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
	require.LessOrEqual(n.w, bytes, leastCachedBytes)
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

// creations returns the edits of an import.
func (w *world) creations(numKeys int) (edits []Edit) {
	for i := range numKeys {
		edits = append(edits, w.edit(fmt.Sprintf("doc/%04d", i), "1"))
	}
	return edits
}

func TestEditTakesOneLookupAndNoScan(t *testing.T) {
	w := newWorld(t, 1)
	n, typing := w.nodes[0], w.typing("lamp", 50)
	n.commit(typing[0])
	n.numScans, n.numLookups = 0, 0
	n.commit(w.creations(2 * maxCachedKeys)...)
	require.Equal(t, 2*maxCachedKeys, n.numLookups)
	require.Equal(t, 2, n.store.cache.rows.Len(), "an import is not cached")

	n.numLookups = 0
	for _, e := range typing[1:] {
		n.commit(e)
	}
	require.Equal(t, len(typing)-1, n.numLookups)
	require.Zero(t, n.numScans)
}

func TestImportUpdatesTheCachedRows(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	n.commit(w.edit("lamp", "1"))
	n.commit(append(w.creations(2*maxCachedKeys), w.edit("lamp", "2"))...)
	n.requireCacheOfDisk()
}

func TestRowIsScannedIfItsLookupFails(t *testing.T) {
	w := newWorld(t, 1)
	n, edits := w.nodes[0], w.typing("lamp", 3)
	n.lookupErr = errors.New("the filter is damaged")
	for _, e := range edits {
		n.restart()
		n.commit(e, edits[0])
	}
	require.Empty(t, n.errs)
	require.Len(t, n.list("lamp", kv.HistoryQuery{}), len(edits))
	n.requireHas(edits...)
}

func TestCachesAreCountedAndScaleWithTheMemory(t *testing.T) {
	w := newWorld(t, 1)
	n, large := w.nodes[0], w.text(100<<10)
	n.store.memory = memlimit.New(memlimit.MinBytes)
	maxAttempts := n.store.memory.Scale(maxAttemptBytes)
	n.commit(w.creations(int(maxAttempts/attemptBytes) + 100)...)
	require.Positive(t, n.store.CachedBytes())
	require.LessOrEqual(t, n.store.CachedBytes(), maxAttempts)

	for i := range 30 {
		n.commit(w.edit(strconv.Itoa(i), large))
	}
	require.Greater(t, n.store.CachedBytes(), int64(leastCachedBytes/2))
	require.LessOrEqual(t, n.store.CachedBytes(), leastCachedBytes+maxAttempts)
	n.store.Discard()
	require.Zero(t, n.store.CachedBytes())
}

func TestRowCacheFollowsTheDisk(t *testing.T) {
	w := newWorld(t, 1)
	n, large := w.nodes[0], w.text(leastCachedBytes/4)
	n.store.memory = memlimit.New(memlimit.MinBytes)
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
