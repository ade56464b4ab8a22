package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/kv"
)

// openUnresolved returns a node whose key k has the siblings of twoRounds, and a disabled handler.
func openUnresolved(t *testing.T, o kv.TableOptions) *enginetest.Node {
	t.Helper()
	a := openSums(t, o).Node("a")
	twoRounds(t, a)
	_, err := a.Disable(t.Context(), "carts")
	require.NoError(t, err)
	return a
}

func enableHandler(t *testing.T, n *enginetest.Node) {
	t.Helper()
	_, err := n.Rollback(t.Context(), "carts")
	require.NoError(t, err)
}

func emptyCluster(t *testing.T) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 2)
	c.StartAll("a", "b", "c")
	return c
}

func TestRestoredSiblingsAreMergedLaterAtEveryMember(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		synctest.Test(t, func(t *testing.T) {
			from, c := openUnresolved(t, kv.TableOptions{Deletes: deletes}), emptyCluster(t)
			require.Equal(t, kv.RestoredTable{Name: "carts", Written: 1, Conflicts: 1}, restoreAt(t, c.Node("a"), from))
			require.NoError(t, c.Start("late").AwaitReady(t.Context()))
			c.Pass(time.Minute) // collection must keep the records
			require.Equal(t, held(t, from, "carts"), held(t, c.Node("b"), "carts"))
			enableHandler(t, c.Node("b"))
			everywhere(t, c, "k", "16")
			requireEditsMerge(t, c, "k", "18")
			add(t, c.Node("a"), 1)
			requireNoHistory(t, c)
		})
	}
}

func TestEditBeforeAHiddenDeleteCountsAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := openSums(t, kv.TableOptions{Deletes: kv.HiddenDeletes}).Node("a"), emptyCluster(t)
		original := get(t, a, "k")
		edit(t, a, original, 1)
		edit(t, a, original, 2)
		own := edit(t, a, original, 4)
		_, err := a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(own.Contexts[0]))
		require.NoError(t, err)
		require.Equal(t, "17", string(get(t, a, "k").Value))
		_, err = a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		restoreAt(t, c.Node("a"), a)
		enableHandler(t, c.Node("a"))
		everywhere(t, c, "k", "17")
		require.Len(t, get(t, c.Node("b"), "k").Siblings, 2)
	})
}

func TestRestoredSiblingsCanBeBackedUpAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := emptyNode(t), emptyNode(t)
		restoreAt(t, first, openUnresolved(t, kv.TableOptions{}))
		restoreAt(t, second, first)
		enableHandler(t, second)
		require.Equal(t, "16", string(get(t, second, "k").Value))
	})
}

func TestEditOfOneRestoredSiblingCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := emptyCluster(t)
		restoreAt(t, c.Node("a"), openUnresolved(t, kv.TableOptions{}))
		newest := get(t, c.Node("b"), "k")
		newest.Context = partial.Context(newest)
		enableHandler(t, c.Node("a"))
		merged := get(t, c.Node("a"), "k")
		require.Equal(t, kv.Disabled, newest.State)
		edit(t, c.Node("b"), newest, 100)
		edit(t, c.Node("a"), merged, 1000)
		everywhere(t, c, "k", "1116")
	})
}

func TestRestoredSiblingsKeepTheirEditsOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := openUnresolved(t, kv.TableOptions{})
		c, diskA, diskB := onTwoDisks(t)
		restoreAt(t, c.Node("a"), from, kv.RestoreStorage(kv.OnDisk))
		c.Crash("a")
		c.Crash("b")
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Pass(time.Minute)
		enableHandler(t, c.Node("a"))
		everywhere(t, c, "k", "16")
	})
}

func TestMergingRestoreBringsBackADeletedKeyWithItsEdits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backup, c := backUp(t, openUnresolved(t, kv.TableOptions{})), openSums(t, kv.TableOptions{})
		deleteCart(t, c.Node("a"), "k")
		merging := kv.RestoreAs(kv.RestoreMerge)
		require.Equal(t, kv.RestoredTable{Name: "carts", Written: 1, Conflicts: 1}, restoreFile(t, c.Node("a"), backup, merging))
		everywhere(t, c, "k", "16")
		require.Equal(t, kv.RestoredTable{Name: "carts", Equal: 1}, restoreFile(t, c.Node("b"), backup, merging))
		c.Pass(time.Minute)
		everywhere(t, c, "k", "16")
	})
}

func TestRestoredEditsAreNotNewEntriesOfTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backup := backUp(t, openUnresolved(t, kv.TableOptions{Deletes: kv.VisibleDeletes}))
		c, _, _ := onTwoDisks(t)
		require.NoError(t, createWithHistory(t, c.Node("a"), "1d"))
		restoreFile(t, c.Node("a"), backup, kv.RestoreAs(kv.RestoreMerge))
		c.Pass(time.Second)
		everywhere(t, c, "k", "16")
		requireEntries(t, c.Node("b"), 0)
	})
}

func TestRestoreCountsTheConflictsOfEveryEventualTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openWith(t, kv.TableOptions{}).Node("a")
		fork(t, a, "k", "1", "2")
		put(t, a, "carts", "single", "1")
		require.Equal(t, kv.RestoredTable{Name: "carts", Written: 2, Conflicts: 1}, restoreAt(t, emptyNode(t), a))
	})
}
