package systemtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestADevicesPutOfTheValueThatItShowsUndoesNothing(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	for _, key := range []string{"deleted", "changed", "undone", "renewed"} {
		must(n.Put(ctx, "stock", oneKey(key, "old")))
	}
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	must(n.Delete(ctx, "stock", []string{"deleted"}))
	for _, key := range []string{"changed", "undone", "renewed"} {
		must(n.Put(ctx, "stock", oneKey(key, "new")))
	}

	must(d.client.Put(ctx, "stock", oneKey("undone", "typo")))
	for _, key := range []string{"deleted", "changed", "undone"} {
		written := must(d.client.Put(ctx, "stock", oneKey(key, "old")))
		require.False(t, written.Pending, key)
		must(d.Put(ctx, "stock", oneKey(key, "old"), kv.WithContext(written.Contexts[0])))
		require.False(t, must(d.Get(ctx, "stock", key)).Pending, key)
	}
	must(d.Put(ctx, "stock", oneKey("renewed", "old"), kv.WithTTL(time.Hour)))
	require.Equal(t, "renewed:waiting", d.pending())

	require.NoError(t, d.deliverTo(n))
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "deleted")), kv.ErrNotFound)
	for _, key := range []string{"changed", "undone", "renewed"} {
		require.Equal(t, "new", string(must(n.Get(ctx, "stock", key)).Value), key)
	}
}

func TestADevicesEditChangesTheExpiryTimeOnlyIfItsAuthorDid(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "limited", "saved", "put")
	for _, key := range []string{"shortened", "extended"} {
		must(n.Put(ctx, "stock", oneKey(key, `{"n":10}`), kv.WithTTL(2*time.Hour)))
	}
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	for _, key := range []string{"limited", "saved", "put", "shortened", "extended"} {
		must(n.Expire(ctx, "stock", key, time.Hour))
	}

	d.sell("limited", 3)
	d.sell("shortened", 3)
	must(d.Save(ctx, "stock", must(d.Get(ctx, "stock", "saved")), stockOf(7)))
	must(d.Put(ctx, "stock", oneKey("put", `{"n":7}`)))
	must(d.Put(ctx, "stock", oneKey("extended", `{"n":7}`), kv.WithTTL(3*time.Hour)))
	d.restart()
	require.NoError(t, d.deliverTo(n))
	for key, hours := range map[string]float64{"limited": 1, "saved": 1, "put": 1, "shortened": 1, "extended": 3} {
		awaitStock(t, key, 7, n)
		require.InDelta(t, hours, must(n.Get(ctx, "stock", key)).TTL.Hours(), 0.1, key)
	}
}
