package systemtest_test

import (
	"bytes"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestVotersShardsAndChunksSurviveTheLossOfTheLargestSite(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	root, ctx := t.TempDir(), testContext(t)
	siteOf := map[string]string{"a": "eu", "b": "eu", "c": "eu", "d": "us"} // e is in the default site
	l := lab(t, func(c *kvnode.Config) {
		c.DataDir, c.Site = filepath.Join(root, c.Name), siteOf[c.Name]
	}, "a", "b", "c", "d", "e")
	a, d, e := l.Node("a"), l.Node("d"), l.Node("e")
	awaitConverged(t, a, l.Node("b"), l.Node("c"), d, e)
	retryUntil(t, nil, func() error {
		return errOf(a.CreateTable(ctx, "orders", kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 2}}))
	})
	require.Equal(t, []string{"a", "d", "e"}, must(a.Voters(ctx)).Names())
	await(t, func() bool {
		copies := must(a.Shards(ctx, "orders"))[0].Copies
		return len(copies) == 3 && copies[1].Node == "d" && copies[1].Votes && copies[2].Node == "e" && copies[2].Votes
	})
	createContent(t, a, "media", 2)
	const numValues = 8
	for i := range numValues {
		retryUntil(t, nil, func() error {
			return errOf(a.PutFrom(ctx, "media", strconv.Itoa(i), bytes.NewReader(noise("film", 200+i)), kv.WithAck(kv.AckRemote)))
		})
	}
	if testsize.Pick(false, true) { // noticing the loss takes most of the time
		awaitConverged(t, a, d)
		loseLargestSite(t, l, numValues)
	}
}

func loseLargestSite(t *testing.T, l *kvnode.Lab, numValues int) {
	t.Helper()
	a, d, ctx := l.Node("a"), l.Node("d"), testContext(t)
	l.Cut([]string{"a", "b", "c"}, []string{"d", "e"})
	for _, name := range []string{"a", "b", "c"} {
		awaitGone(t, d, name)
	}
	awaitGone(t, a, "d")
	awaitGone(t, a, "e")
	retryUntil(t, nil, func() error { return d.Set(ctx, "orders", "17", []byte("paid")) })
	for i := range numValues {
		requireContent(t, d, "media", strconv.Itoa(i), noise("film", 200+i))
	}
	require.ErrorIs(t, errOf(a.PutFrom(ctx, "media", "late", bytes.NewReader(noise("late", 200)), kv.WithAck(kv.AckRemote))), kv.ErrNoQuorum)
	require.ErrorIs(t, errOf(a.Get(ctx, "media", "late")), kv.ErrNotFound)
}

func TestChunksArePlacedBySite(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Site = "eu"
	a := open(t, cfg)
	isPlacedBySite := func() bool { return engine.ContentSource(nodetest.Engine(a)).Members()[0].Site == "eu" }
	must(a.CreateTable(testContext(t), "other", kv.TableOptions{}))
	await(t, isPlacedBySite)
}
