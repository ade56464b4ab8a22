package engine_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// twoRounds gives k, which is 10, siblings that merge to 16, but not relative to any one base.
func twoRounds(t *testing.T, n *enginetest.Node) {
	t.Helper()
	original := get(t, n, "k")
	edit(t, n, original, 1)
	edit(t, n, get(t, n, "k"), 1)
	second := get(t, n, "k")
	edit(t, n, original, 1)
	edit(t, n, second, 1)
	edit(t, n, second, 2)
	require.Equal(t, "16", string(get(t, n, "k").Value))
}

// emptyNode returns the only node of a new cluster.
func emptyNode(t *testing.T, change ...func(*engine.Config)) *enginetest.Node {
	t.Helper()
	n := enginetest.NewCluster(t, 2).Start("a", change...)
	require.NoError(t, n.AwaitReady(t.Context()))
	return n
}

func restoreAt(t *testing.T, to, from *enginetest.Node, opts ...kv.RestoreOption) kv.RestoredTable {
	t.Helper()
	return restoreFile(t, to, backUp(t, from), opts...)
}

func restoreFile(t *testing.T, to *enginetest.Node, backup io.ReadSeeker, opts ...kv.RestoreOption) kv.RestoredTable {
	t.Helper()
	done, err := to.Restore(t.Context(), backup, opts...)
	require.NoError(t, err)
	return done.Tables[0]
}

func modeOf(t *testing.T, n *enginetest.Node) kv.MergeMode {
	t.Helper()
	return info(t, n, "carts").Active.Merge
}

// withSumBuiltIn gives a node the built-in handler "sum", which is three-way by default.
func withSumBuiltIn(cfg *engine.Config) {
	cfg.Builtin = func(name string) (engine.Builtin, bool) {
		if name != "sum" {
			return engine.Builtin{}, false
		}
		return engine.Builtin{Module: []byte("sum"), ThreeWay: true}, true
	}
}

func TestBackupHasTheResultOfAResolvedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{TTL: "1h"})
		twoRounds(t, c.Node("a"))
		was, to := get(t, c.Node("a"), "k"), emptyNode(t)
		restoreAt(t, to, c.Node("b"))
		now := get(t, to, "k")
		require.Equal(t, kv.Single, now.State)
		require.Equal(t, "16", string(now.Value))
		require.Equal(t, was.Expires, now.Expires)
		require.Equal(t, was.Siblings[2].Stamp, now.Siblings[0].Stamp)
		twice := get(t, to, "k")
		edit(t, to, twice, 1)
		edit(t, to, twice, 1)
		require.Equal(t, "18", string(get(t, to, "k").Value), "the table is three-way")
	})
}

func TestBackupOmitsAKeyThatIsMergedToADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "delete", "a").Node("a")
		_, err := a.AlterTable(t.Context(), "carts", kv.TableOptions{Merge: kv.MergeThreeWay})
		require.NoError(t, err)
		fork(t, a, "k", "1", "2")
		require.Empty(t, keysIn(t, backUp(t, a)))
	})
}

func TestBackupHasTheSiblingsOfAnUnresolvedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, to := openSums(t, kv.TableOptions{}).Node("a"), emptyNode(t)
		twoRounds(t, a)
		put(t, a, "carts", "simple", "10")
		fork(t, a, "simple", "11", "12")
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		restoreAt(t, to, a)
		_, err = to.Rollback(t.Context(), "carts")
		require.NoError(t, err)
		require.Equal(t, "13", string(get(t, to, "simple").Value))
		e := get(t, to, "k")
		require.Equal(t, "16", string(e.Value))
		require.Len(t, e.Siblings, 3)
	})
}

func TestBackupFailsRatherThanSaveAKeyThatCannotBeMergedNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "broken", "a").Node("a")
		_, err := a.AlterTable(t.Context(), "carts", kv.TableOptions{Merge: kv.MergeThreeWay})
		require.NoError(t, err)
		fork(t, a, "k", "1", "2")
		require.ErrorIs(t, a.Backup(t.Context(), new(strings.Builder)), kv.ErrNotReady)
		_, err = a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		require.Equal(t, []string{"carts/k"}, keysIn(t, backUp(t, a)))
	})
}

func TestMergingRestoreKeepsTheResultOfAResolvedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, merging := c.Node("a"), kv.RestoreAs(kv.RestoreMerge)
		old := backUp(t, a)
		twoRounds(t, a)
		require.Equal(t, kv.RestoredTable{Name: "carts", Equal: 1}, restoreAt(t, a, a, merging))
		everywhere(t, c, "k", "16")

		require.Equal(t, kv.RestoredTable{Name: "carts", Kept: 1}, restoreFile(t, a, old, merging))
		c.Pass(10 * time.Second)
		everywhere(t, c, "k", "16")
	})
}

func TestMergingRestoreBringsBackOnlyTheMissingKeysOfAThreeWayTable(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		for _, pause := range []time.Duration{0, 10 * time.Second} { // before and after the history is collected
			synctest.Test(t, func(t *testing.T) {
				c := openSums(t, kv.TableOptions{Deletes: deletes})
				a, b := c.Node("a"), c.Node("b")
				put(t, a, "carts", "same", "10")
				put(t, a, "carts", "deleted", "10")
				old, early := backUp(t, a), get(t, b, "k")
				add(t, a, 1)
				deleteCart(t, a, "deleted")
				c.Pass(pause)

				require.Equal(t, kv.RestoredTable{Name: "carts", Written: 1, Equal: 1, Kept: 1}, restoreFile(t, a, old, kv.RestoreAs(kv.RestoreMerge)))
				everywhere(t, c, "k", "11")
				everywhere(t, c, "deleted", "10")
				edit(t, b, early, 5)
				requireEditsMerge(t, c, "k", "18")
				requireEditsMerge(t, c, "deleted", "12")
			})
		}
	}
}

// requireEditsMerge adds 1 to a key at two nodes concurrently.
func requireEditsMerge(t *testing.T, c *enginetest.Cluster, key, want string) {
	t.Helper()
	read := get(t, c.Node("a"), key)
	edit(t, c.Node("a"), read, 1)
	edit(t, c.Node("b"), read, 1)
	everywhere(t, c, key, want)
	require.Equal(t, kv.Resolved, get(t, c.Node("c"), key).State)
}

func TestMergingRestoreKeepsTheKeysOfATableThatItMakesThreeWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := openSums(t, kv.TableOptions{}).Node("a"), emptyNode(t)
		create(t, to, "carts", "")
		put(t, to, "carts", "k", "7")
		require.Equal(t, kv.RestoredTable{Name: "carts", Kept: 1}, restoreAt(t, to, from, kv.RestoreAs(kv.RestoreMerge)))
		require.Equal(t, kv.MergeThreeWay, modeOf(t, to))
		require.Equal(t, kv.Single, get(t, to, "k").State)
	})
}

func TestImportOverLaterEditsLeavesAKeyThatCanBeMerged(t *testing.T) {
	for name, exported := range map[string]kv.KV{
		"a value":  {Key: "k", Value: []byte("13")},
		"siblings": {Key: "k", Siblings: []kv.Version{{Value: []byte("11")}, {Value: []byte("12")}}, Base: &kv.Version{Value: []byte("10")}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openSums(t, kv.TableOptions{})
				twoRounds(t, c.Node("a"))
				_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{exported})
				require.NoError(t, err)
				everywhere(t, c, "k", "13")
				requireEditsMerge(t, c, "k", "15")
			})
		})
	}
}

func TestRestoreKeepsTheModesOfAllHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, to := emptyNode(t, withSumBuiltIn), emptyNode(t, withSumBuiltIn)
		create(t, a, "carts", "union")
		for _, mode := range []kv.MergeMode{kv.MergeThreeWay, kv.MergeSiblings} {
			_, err := a.ActivateAs(t.Context(), "carts", "sum", mode)
			require.NoError(t, err)
		}
		restoreAt(t, to, a)
		<-time.After(5 * time.Second)
		require.Equal(t, kv.MergeSiblings, modeOf(t, to), "the default does not override a choice")
		for _, want := range []kv.MergeMode{kv.MergeThreeWay, kv.MergeSiblings} {
			h, err := to.Rollback(t.Context(), "carts")
			require.NoError(t, err)
			require.Equal(t, want, h.Merge)
		}
	})
}

// withoutModes gives handlers no merge mode, as in a backup from before 0.1.0.
type withoutModes struct{ enginetest.Handlers }

func (r withoutModes) Check(ctx context.Context, module []byte, l kv.Limits) (engine.ModuleInfo, error) {
	info, err := r.Handlers.Check(ctx, module, l)
	info.ThreeWay = false
	return info, err
}

func TestBackupOfAnEarlierReleaseChangesOnlyTheModeOfABuiltinHandler(t *testing.T) {
	for name, want := range map[string]kv.MergeMode{"sum": kv.MergeThreeWay, "mine": kv.MergeSiblings} {
		synctest.Test(t, func(t *testing.T) {
			c := enginetest.NewCluster(t, 2)
			c.UseResolver(withoutModes{})
			a, to := c.Start("a"), emptyNode(t, withSumBuiltIn)
			create(t, a, "carts", "")
			activateAs(t, a, name, "sum")
			require.Equal(t, kv.MergeSiblings, modeOf(t, a))
			put(t, a, "carts", "k", "10")
			fork(t, a, "k", "11", "12", "13")
			restoreAt(t, to, a)
			require.Equal(t, want, modeOf(t, to))
			require.Equal(t, held(t, a, "carts"), held(t, to, "carts"))
			require.Equal(t, "16", string(get(t, to, "k").Value))
		})
	}
}

func TestEntryOfAResolvedKeyIsCopiedAsItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		twoRounds(t, c.Node("a"))
		item := get(t, c.Node("a"), "k").KV()
		item.Key = "copy"
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{item})
		require.NoError(t, err)
		everywhere(t, c, "copy", "16")
	})
}

func TestExpireKeepsEveryEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		twoRounds(t, a)
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		_, err = a.Expire(t.Context(), "carts", "k", time.Hour)
		require.ErrorIs(t, err, kv.ErrConflict)
		_, err = a.Rollback(t.Context(), "carts")
		require.NoError(t, err)
		read := get(t, a, "k")
		_, err = a.Expire(t.Context(), "carts", "k", time.Hour)
		require.NoError(t, err)
		everywhere(t, c, "k", "16")
		edit(t, c.Node("b"), read, 1)
		everywhere(t, c, "k", "17")
	})
}

func TestRenamedTableKeepsItsResultsAndItsMode(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{Deletes: deletes})
			a, ctx := c.Node("a"), t.Context()
			twoRounds(t, a)
			require.NoError(t, a.NoteCensus(ctx, tableDirectory(1, "carts")))
			require.NoError(t, a.Displace(ctx, "carts", confirmed))
			require.NoError(t, a.MoveDisplaced(ctx))
			require.Equal(t, "16", c.Node("b").Value(ctx, "carts.a", "k"))
			require.Equal(t, kv.MergeThreeWay, info(t, a, "carts.a").Active.Merge)
			_, err := a.Delete(ctx, "carts.a", []string{"k"})
			require.NoError(t, err)
			require.NoError(t, a.Vacate(ctx, "carts"))
			require.Zero(t, info(t, a, "carts.a").Keys, "nothing is moved twice")
		})
	}
}

func TestStandaloneNodeReplaysTheResultOfAResolvedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		a := startAlone(t, c)
		create(t, a, "carts", "sum")
		put(t, a, "carts", "k", "10")
		twoRounds(t, a)
		c.Converge()
		require.Equal(t, 1, c.Count(engine.EventWritesReplayed))
		everywhere(t, c, "k", "16")
	})
}
