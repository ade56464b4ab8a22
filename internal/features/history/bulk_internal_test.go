package history

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// undoingNode is a node whose undos can run concurrently.
type undoingNode struct {
	*testNode

	// write is called for each key that is written, and may fail that.
	write func(key string) error
	mu    sync.Mutex // guards the disk
}

// newUndoingNode returns a node at which Ben has edited each of some keys.
func newUndoingNode(w *world, numKeys int) *undoingNode {
	n := &undoingNode{testNode: w.nodes[0]}
	for _, created := range w.creations(numKeys) {
		n.commit(created, w.editOfBen(created.Key, "2"))
	}
	n.store.SetDisk(n)
	n.service.engine = n
	return n
}

func (n *undoingNode) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.testNode.Scan(from, until, yield)
}

func (n *undoingNode) Lookups(use func(Lookup)) {
	use(func(key []byte) ([]byte, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.lookUp(key)
	})
}

func (n *undoingNode) Undo(_ context.Context, _ *Table, u *Undo) (int, error) {
	result, err := u.Decide(Shown{Value: Value{n.w.values[u.Edit.Key], true}}, addUp)
	if result == nil {
		return 0, err
	}
	return 1, n.write(u.Edit.Key)
}

func (n *undoingNode) undoBen(after string) (keys []string, next string, _ error) {
	page, err := n.service.UndoAll(n.w.Context(), "", kv.UndoQuery{User: "app:ben", Since: time.Unix(1, 0), After: after})
	for _, done := range page.Keys {
		keys = append(keys, done.Key)
	}
	return keys, page.Next, err
}

// writeTogether makes each write wait for some others. In a synctest bubble, the test fails if they do not come.
func (n *undoingNode) writeTogether(numWrites int, errs map[string]error) {
	var arrived sync.WaitGroup
	arrived.Add(numWrites)
	n.write = func(key string) error {
		arrived.Done()
		arrived.Wait()
		return errs[key]
	}
}

func TestBulkUndoWritesKeysTogetherAndListsThemInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUndoingNode(newSerialWorld(t, 1), maxWorkers)
		n.writeTogether(maxWorkers, nil)
		keys, next, err := n.undoBen("")
		require.NoError(t, err)
		require.Len(t, keys, maxWorkers)
		require.IsIncreasing(t, keys)
		require.Empty(t, next)
	})
}

func TestBulkUndoListsWhatItHasWrittenBeyondAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUndoingNode(newSerialWorld(t, 1), 3)
		n.writeTogether(3, map[string]error{"doc/0000": kv.ErrOverloaded})
		keys, next, err := n.undoBen("")
		require.NoError(t, err)
		require.Equal(t, []string{"doc/0001", "doc/0002"}, keys)
		require.NotEmpty(t, next)

		n.write = func(string) error { return kv.ErrOverloaded }
		_, _, err = n.undoBen(next)
		require.ErrorIs(t, err, kv.ErrOverloaded)

		n.write = func(string) error { return nil }
		keys, _, err = n.undoBen(next)
		require.NoError(t, err)
		require.Contains(t, keys, "doc/0000")
	})
}

func TestLargeHistoriesAreUndoneOneAtATime(t *testing.T) {
	require.Equal(t, 1, numWorkers(t.Context(), []summary{{Bytes: 500}, {Bytes: maxKeyBytes}, {Bytes: 500}}))
}

func TestAPanicOfAWorkerReachesTheRequest(t *testing.T) {
	t.Parallel()
	defer func() { require.Contains(t, recover(), "a damaged entry") }()
	runWorkers(3, func() { panic("a damaged entry") })
}
