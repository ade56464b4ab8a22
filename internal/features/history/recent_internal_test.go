package history

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/archived"
)

// followedNode is a node whose history is in a continuous backup.
type followedNode struct {
	*testNode

	after    uint64
	numScans int
}

func newFollowedNode(w *world) *followedNode {
	n := &followedNode{testNode: w.nodes[0], after: 1}
	n.store.SetDisk(n)
	n.increment()
	return n
}

func (n *followedNode) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	n.numScans++
	return n.testNode.Scan(from, until, yield)
}

func (n *followedNode) Lookups(use func(Lookup)) {
	use(func(key []byte) ([]byte, error) {
		n.numScans++
		return n.lookUp(key)
	})
}

// increment checks that the next increment is the same with and without the cache, and returns its scans with the cache.
func (n *followedNode) increment() (numScans int) {
	until := n.store.LastNumber(n.w.table.ID)
	export := func() (all []*archived.History) {
		x := Export{Store: n.store, Table: &n.w.table, After: n.after, Until: until, LatestErasure: func(string) int64 { return 0 }}
		x.Write = func(h *archived.History) error {
			all = append(all, h)
			return nil
		}
		require.NoError(n.w, x.Run(n.w.Context()))
		return all
	}
	n.numScans = 0
	cached := export()
	numScans = n.numScans
	require.Zero(n.w, n.store.recent.bytes)
	require.Equal(n.w, export(), cached)
	n.after = max(n.after, until)
	return numScans
}

func TestAnIncrementReadsOnlyTheLogFromDisk(t *testing.T) {
	w := newWorld(t, 1)
	n := newFollowedNode(w)
	for _, e := range w.typing("lamp", 3) { // the later ones use the snapshot of an earlier increment
		n.commit(e, w.edit("desk", w.text(100)))
		require.Equal(t, 1, n.increment())
	}
}

func TestErasedValuesLeaveTheCache(t *testing.T) {
	w := newWorld(t, 1)
	n := newFollowedNode(w)
	n.commit(w.edit("erased", "secret"))
	require.Positive(t, n.store.recent.bytes)
	w.erased["erased"] = 5
	n.maintain(minTableBytes)
	require.Empty(t, n.store.recent.tables[w.table.ID])

	n.commit(w.edit("dropped", "secret"))
	require.NoError(t, n.store.drop(w.table.ID))
	require.Zero(t, n.store.recent.bytes)
}

func TestAFullCacheLeavesTheRestToTheDisk(t *testing.T) {
	w := newWorld(t, 1)
	n, large := newFollowedNode(w), w.text(maxRecentBytes/16)
	for i := range 17 {
		n.commit(w.edit(strconv.Itoa(i), large))
	}
	require.LessOrEqual(t, n.store.recent.bytes, maxRecentBytes)
	require.Greater(t, n.increment(), 1)
}
