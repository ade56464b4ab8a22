package engine_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/kv"
)

// startOwner runs the repair and the cleanup of a node's current incarnation, and registers the key
// NAME/k in the table carts.
func startOwner(t *testing.T, n *enginetest.Node, grace kv.Grace) *owned.Owner {
	t.Helper()
	e := n.Engine
	_, err := e.CreateTable(t.Context(), "carts", kv.TableOptions{Owned: grace})
	require.NoError(t, err)
	store := engine.OwnedStore(func() *engine.Engine { return e })
	cleaner := owned.Cleaner{Store: store, Logger: slog.New(slog.DiscardHandler), Cluster: func(ctx context.Context, _ string) (owned.Cluster, error) {
		members, err := e.Members(ctx)
		return owned.Cluster{Members: members}, err
	}}
	t.Cleanup(cleaner.Start())
	owner := owned.StartOwner(n.Name, store, func(error) {})
	t.Cleanup(owner.Close)
	_, err = owner.Write(t.Context(), "carts", owned.Put([]kv.KV{{Key: n.Name + "/k", Value: []byte("v")}}))
	require.NoError(t, err)
	return owner
}

// requireCarts checks the keys of the table carts at some nodes, and that none has a conflict.
func requireCarts(t *testing.T, c *enginetest.Cluster, want string, names ...string) {
	t.Helper()
	for _, name := range names {
		var keys []string
		for e, err := range c.Node(name).Scan(t.Context(), "carts", kv.Query{}) {
			require.NoError(t, err)
			require.Len(t, e.Siblings, 1)
			keys = append(keys, e.Key)
		}
		require.Equal(t, want, strings.Join(keys, " "), "at %s", name)
	}
}

func TestOwnedRowsAreDeletedAfterTheGracePeriodAndRepaired(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const all = "a/k b/k c/k"
	for grace, withoutA := range map[kv.Grace]string{"10s": "b/k c/k", kv.GraceForever: all} {
		synctest.Test(t, func(t *testing.T) {
			c := enginetest.NewCluster(t, 1)
			c.StartAll("a", "b", "c")
			a := startOwner(t, c.Node("a"), grace)
			startOwner(t, c.Node("b"), grace)
			startOwner(t, c.Node("c"), grace)
			c.Net().Cut([]string{"a"}, []string{"b", "c"})
			c.Pass(10 * time.Second)
			requireCarts(t, c, all, "a", "b", "c")
			c.Pass(5 * time.Second)
			requireCarts(t, c, withoutA, "b", "c")
			requireCarts(t, c, all, "a")
			c.Converge()
			c.Pass(time.Second)
			requireCarts(t, c, all, "a", "b", "c")
			a.Close()
			requireCarts(t, c, withoutA, "a", "b", "c")
		})
	}
}

func TestOwnedRowsReturnAfterAClearAndAfterADrop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		a, owner := c.Node("a"), startOwner(t, c.Node("a"), "1s")
		var writers sync.WaitGroup
		errs := make([]error, 8)
		for i := range errs {
			writers.Go(func() {
				_, errs[i] = owner.Write(t.Context(), "carts", owned.Put([]kv.KV{{Key: "a/k", Value: []byte{byte(i)}}}))
			})
		}
		writers.Wait()
		require.Equal(t, make([]error, 8), errs)
		last := a.Value(t.Context(), "carts", "a/k")
		require.NoError(t, c.Node("b").ClearTable(t.Context(), "carts"))
		c.Pass(2 * time.Second)
		require.Equal(t, last, a.Value(t.Context(), "carts", "a/k"))
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		startOwner(t, c.Node("b"), "1s")
		c.Pass(2 * time.Second)
		requireCarts(t, c, "a/k b/k", "a", "b")
	})
}

func TestOwnedTableThatMeetsAnOrdinaryOneBecomesOrdinary(t *testing.T) {
	t.Parallel()
	for name, isolate := range map[string]func(*testing.T, *enginetest.Cluster){
		"network split": func(_ *testing.T, c *enginetest.Cluster) { c.Net().Cut([]string{"a"}, []string{"b", "c"}) },
		"standalone":    func(t *testing.T, c *enginetest.Cluster) { t.Helper(); startAlone(t, c) },
	} {
		for owner, user := range map[string]string{"a": "b", "b": "a"} {
			t.Run(name+", owned at "+owner, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := enginetest.NewCluster(t, 1)
					c.StartAll("a", "b", "c")
					isolate(t, c)
					c.Pass(3 * time.Second)
					startOwner(t, c.Node(owner), "1s")
					c.Pass(time.Second) // the owned table is the earlier one
					create(t, c.Node(user), "carts", "")
					put(t, c.Node(user), "carts", owner+"/user", "v")
					put(t, c.Node(user), "carts", "users/1", "v")
					c.Converge()
					c.Pass(5 * time.Second)
					put(t, c.Node(owner), "carts", "x", "v")
					requireCarts(t, c, owner+"/k "+owner+"/user users/1 x", "a", "b", "c")
				})
			})
		}
	}
}

func TestOwnedTableSparesTheOrdinaryOneOfAForgottenMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		require.NoError(t, c.Node("a").DropTable(t.Context(), "carts"))
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		c.Pass(5 * time.Second)
		startOwner(t, c.Node("b"), "1s")
		create(t, c.Node("a"), "carts", "")
		put(t, c.Node("a"), "carts", "users/1", "v")
		require.NoError(t, c.Node("b").Forget(t.Context(), "a"))
		c.Pass(2 * time.Minute)
		require.NotZero(t, c.Count(engine.EventRetired))
		c.Net().Heal()
		c.Restarted("a")
		c.Converge()
		c.Pass(5 * time.Second)
		requireCarts(t, c, "b/k users/1", "a", "b", "c")
	})
}
