package systemtest_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestASaleSurvivesTheDiskOfTheCutOffNodeThatTookIt(t *testing.T) {
	testsize.SkipUnlessFull(t) // the members need a minute to agree that the writes are lost
	t.Parallel()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	startEmpty := func(name string) *kvnode.Node {
		cfg := onDisk(t, name, t.TempDir())
		cfg.Join, cfg.BootstrapExpect = []string{links.Addr("a"), links.Addr("b"), links.Addr("c")}, 3
		cfg.WrapBus = func(c bus.Config) bus.Config { return links.Wrap(name, c) }
		return open(t, cfg)
	}
	a, b, c := startEmpty("a"), startEmpty("b"), startEmpty("c")
	awaitConverged(t, a, b, c)
	ctx := testContext(t)
	createStock(t, a, "tea", "rice", "salt", "large")
	d := openDevice(t, a, kvnode.ReplicaConfig{})

	links.Cut([]string{"a"}, []string{"b", "c"})
	awaitGone(t, a, "b")
	awaitGone(t, a, "c")
	must(d.Put(ctx, "stock", oneKey("large", `{"n":9,"text":"`+strings.Repeat("x", 100_000)+`"}`)))
	for range 2 {
		d.sell("tea", 1)
		d.sell("salt", 1)
		require.NoError(t, d.deliverTo(a))
	}
	d.sell("rice", 3)
	must(d.Delete(ctx, "stock", []string{"salt"}))
	require.NoError(t, d.deliverTo(a))
	require.Empty(t, d.pending())
	awaitStock(t, "tea", 8, a, d)

	d.disconnect()
	d.sell("tea", 1)
	d.restart()
	closeNode(t, a)
	a = startEmpty("a")
	links.Heal()
	must(b.Modify(ctx, "stock", "tea", addStock(100)))
	d.link.core.Store(b)

	await(t, func() bool {
		require.JSONEq(t, `{"n":7}`, string(must(d.Get(t.Context(), "stock", "rice")).Value), "the device keeps showing its sale")
		require.ErrorIs(t, errOf(d.Get(t.Context(), "stock", "salt")), kv.ErrNotFound)
		return string(must(b.Get(t.Context(), "stock", "rice")).Value) == `{"n":7}`
	})
	for key, want := range map[string]int{"tea": 107, "rice": 7, "large": 9} {
		awaitStock(t, key, want, b, c, a, d)
	}
	retryUntil(t, kv.ErrNotFound, func() error { return errOf(b.Get(t.Context(), "stock", "salt")) })
	require.NoError(t, d.deliverTo(b))
	require.Empty(t, d.pending(), "nothing is left to recover by hand")
	awaitStock(t, "tea", 107, a, b, c, d)
}
