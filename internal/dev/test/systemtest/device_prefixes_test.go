package systemtest_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

func TestADeviceUsesOnlyThePrefixesThatItFollows(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), lab(t, nil, "a").Node("a")
	createStock(t, a, "a/tea", "b/tea", "c/tea")
	d := openDevice(t, a, kvnode.ReplicaConfig{Prefixes: []string{"a/"}})
	require.Equal(t, 1, must(d.Status(ctx)).Keys)
	require.Equal(t, 1, must(d.Count(ctx, "stock", kv.Query{Prefix: "a/"})))
	d.refuses("b/tea", kvnode.ErrNotFollowed)
	_, err := d.client.Get(ctx, "stock", "b/tea")
	require.ErrorIs(t, err, kv.ErrUnsupported)
	require.ErrorIs(t, d.Unfollow(ctx, "a/"), kv.ErrUnsupported)

	require.NoError(t, d.Follow(ctx, "b/"))
	d.disconnect()
	first := d.observed
	d.restart()
	require.Len(t, first.eventsOf(readreplica.FullCopy, "stock"), 1, "only the first copy needs a comparison")
	d.sell("b/tea", 3)
	require.NoError(t, d.Unfollow(ctx, "b/"))
	d.refuses("b/tea", kvnode.ErrNotFollowed)
	done, cancel := context.WithCancel(ctx)
	cancel()
	require.ErrorIs(t, d.Follow(done, "c/"), kv.ErrNotReady)
	d.refuses("c/tea", kv.ErrNotReady)

	require.NoError(t, d.deliverTo(a))
	awaitStock(t, "b/tea", 7, a)
	awaitStock(t, "c/tea", 10, d)
	require.Empty(t, d.pending())
	await(t, func() bool { return must(d.Status(ctx)).Keys == 2 })

	d.cfg.Prefixes = []string{"b/"}
	d.restart()
	awaitStock(t, "b/tea", 7, d)
	d.refuses("a/tea", kvnode.ErrNotFollowed)
	require.Empty(t, d.observed.eventsOf(readreplica.FullCopy, "stock"))
}

// refuses expects an error from each way to use a key of the copy.
func (d *shopDevice) refuses(key string, want error) {
	d.t.Helper()
	ctx := testContext(d.t)
	var errs [6]error
	_, errs[0] = d.Get(ctx, "stock", key)
	_, errs[1] = d.GetMany(ctx, "stock", []string{key})
	_, errs[2] = d.Count(ctx, "stock", kv.Query{Prefix: key})
	_, errs[3] = d.Put(ctx, "stock", oneKey(key, "{}"))
	_, errs[4] = d.WatchSince(ctx, "stock", kv.Pattern{Key: key}, "")
	errs[5] = d.Move(ctx, "stock", "a/tea", key)
	for i, err := range errs {
		require.ErrorIs(d.t, err, want, "call %d", i)
	}
}
