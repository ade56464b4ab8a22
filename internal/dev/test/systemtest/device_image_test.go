package systemtest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// awaitReceipts waits until a core has exactly so many receipts.
func awaitReceipts(t *testing.T, n *kvnode.Node, want int) {
	t.Helper()
	client := clientOf(t, n)
	await(t, func() bool {
		count := 0
		for _, r := range must(client.ReadReplicas(testContext(t))) {
			count += r.Device.Receipts
		}
		return count == want
	})
}

func TestSalesAfterARestoredDirectoryCountOnce(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	original := openDevice(t, n, kvnode.ReplicaConfig{})
	original.disconnect()
	original.sell("tea", 1)
	require.NoError(t, original.Close(ctx))
	images := []string{filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")}
	for _, image := range images {
		require.NoError(t, os.CopyFS(image, os.DirFS(original.cfg.DataDir)))
	}
	original.restart()
	require.NoError(t, original.deliverTo(n))
	require.NoError(t, original.Close(ctx))

	restored := openDevice(t, nil, kvnode.ReplicaConfig{DataDir: images[0]})
	restored.sell("tea", 2)
	require.NoError(t, restored.deliverTo(n), "the first sale matches its receipt")
	awaitStock(t, "tea", 7, n, restored)
	require.NoError(t, restored.Close(ctx))

	awaitReceipts(t, n, 1)
	restored = openDevice(t, nil, kvnode.ReplicaConfig{DataDir: images[1]})
	restored.sell("tea", 4)
	require.ErrorIs(t, restored.deliverTo(n), kv.ErrBlocked, "that receipt is gone")
	require.Equal(t, "tea:diverged tea:waiting", restored.pending())
	require.Equal(t, 1, must(restored.client.DiscardPending(ctx, kv.PendingKeys{All: true})))
	require.NoError(t, restored.deliverTo(n))
	awaitStock(t, "tea", 3, n, restored)
}

func TestADiscardedEditDoesNotComeBackWithTheNextOne(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	letEditsWin(t, n, "stock") // so that the last delete shows that it has not seen the sale
	original := openDevice(t, n, kvnode.ReplicaConfig{})
	original.disconnect()
	original.sell("tea", 5)
	original.sell("jam", 5)
	require.NoError(t, original.Close(ctx))
	image := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.CopyFS(image, os.DirFS(original.cfg.DataDir)))
	original.restart()
	must(original.client.DiscardPending(ctx, kv.PendingKeys{All: true}))
	original.sell("rice", 1) // its watermark passes the writes of the image
	require.NoError(t, original.deliverTo(n))
	seen := must(n.Get(ctx, "stock", "tea"))

	restored := openDevice(t, nil, kvnode.ReplicaConfig{DataDir: image})
	restored.sell("tea", 1)
	restored.sell("jam", 1)
	require.ErrorIs(t, restored.deliverTo(n), kv.ErrBlocked)
	restored.disconnect()
	require.Equal(t, 2, must(restored.client.DiscardPending(ctx, kv.PendingKeys{All: true})))
	require.ErrorIs(t, restored.deliverTo(n), kv.ErrBlocked)
	awaitStock(t, "tea", 9, n, restored)
	require.Equal(t, "jam:discarded_base", restored.pending())
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "jam")), kv.ErrNotFound)

	must(n.Delete(ctx, "stock", []string{"tea"}, kv.WithContext(seen.Context)))
	awaitStock(t, "tea", 9, n)
}
