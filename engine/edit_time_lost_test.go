package engine_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func createSumsWith(t *testing.T, n *enginetest.Node, o kv.TableOptions) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "carts", o)
	require.NoError(t, err)
	activateAs(t, n, "sum", "sum")
}

func TestEditOfAKeyThatTheClusterHasLostIsNewerThanItsAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a"})
		a := c.Node("a")
		shop := openShop(t, a)
		sale := shop.adds(get(t, a, "k"), -1)
		sale.EditTime = time.Now()
		c.Pass(5 * time.Second)
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		createSumsWith(t, a, kv.TableOptions{Deletes: kv.VisibleDeletes, AcceptOldWrites: true})
		shop.pushes(a, sale)
		siblings := get(t, a, "k").Siblings
		require.Len(t, siblings, 2)
		deleted := slices.IndexFunc(siblings, func(v kv.Version) bool { return v.Deleted })
		require.Less(t, siblings[deleted].Stamp, siblings[1-deleted].Stamp)
	})
}

func TestWriteAtASlowNodeIsNewerThanWhatWasReadElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		slow := c.Start("b", func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(-time.Minute) } })
		require.NoError(t, slow.AwaitReady(t.Context()))
		createSumsWith(t, c.Node("a"), kv.TableOptions{Schema: kv.AnyJSON})
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(10 * time.Second)
		put(t, c.Node("a"), "carts", "k", "100")
		seen := get(t, c.Node("a"), "k")
		_, err := slow.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("99")}}, kv.WithContext(seen.Context))
		require.NoError(t, err)
		require.Greater(t, get(t, slow, "k").Siblings[0].Stamp, seen.Siblings[0].Stamp)
	})
}
