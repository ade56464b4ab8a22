package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestValueThatWasCarriedToARebuiltClusterIsNotDoubledWhenTheOldOneReturns(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, way := range []string{"push", "save", "import"} {
		for kind, rebuilt := range map[string][]string{"cluster": {"c", "d"}, "standalone node": {"c"}} {
			t.Run(way+" at a "+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { carryToRebuiltCluster(t, way, rebuilt) })
			})
		}
	}
}

func carryToRebuiltCluster(t *testing.T, way string, rebuilt []string) {
	t.Helper()
	c := openForgetting(t, []string{"a", "b"})
	a := c.Node("a")
	countTwo := func(n *enginetest.Node) {
		put(t, n, "carts", "untouched", "1")
		edit(t, n, get(t, n, "untouched"), 1)
	}
	add(t, a, 10)
	countTwo(a)
	shop, seen := openShop(t, a), get(t, a, "k")
	sale := shop.adds(seen, -1)
	requireNoHistory(t, c)

	c.Net().Cut([]string{"a", "b"}, rebuilt)
	if len(rebuilt) == 1 {
		startOn(t, c, "c", &enginetest.Disk{}, func(cfg *engine.Config) { cfg.ExpectPeers = false })
	} else {
		c.StartAll(rebuilt...)
	}
	n := c.Node("c")
	create(t, n, "carts", "sum")
	if way == "import" {
		put(t, n, "carts", "k", "109")
	}
	require.NoError(t, n.AcceptCluster(t.Context()))
	c.Pass(5 * time.Second)
	switch way {
	case "push":
		shop.pushes(n, sale)
	case "save":
		save(t, n, seen, -1)
	}
	add(t, n, 2)
	countTwo(n)
	c.Pass(5 * time.Second)
	healRestarting(c)

	everywhere(t, c, "untouched", "4")
	conflict := get(t, c.Node("a"), "k")
	require.Equal(t, kv.Failed, conflict.State, "the value is %s", conflict.Value)
	require.Len(t, conflict.Siblings, 2)
	require.Equal(t, "111", string(conflict.Value))
	put(t, c.Node("a"), "carts", "k", "111")
	everywhere(t, c, "k", "111")
}

// The contexts of one cluster are then valid in the other, so no table has to accept old writes.
func TestValueIsNotDoubledBetweenClustersWithOneSecret(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		withSecret := func(cfg *engine.Config) { cfg.Secret = []byte("known to all from the start") }
		c := openForgetting(t, []string{"a", "b"}, withSecret)
		shop := openShop(t, c.Node("a"))
		sale := shop.adds(get(t, c.Node("a"), "k"), -1)
		c.Net().Cut([]string{"a", "b"}, []string{"c"})
		startOn(t, c, "c", &enginetest.Disk{}, withSecret, func(cfg *engine.Config) { cfg.ExpectPeers = false })
		create(t, c.Node("c"), "carts", "sum")
		shop.delivers(c.Node("c"), sale)
		c.Pass(5 * time.Second)
		healRestarting(c)
		require.Equal(t, "99", string(get(t, c.Node("a"), "k").Value))
	})
}
