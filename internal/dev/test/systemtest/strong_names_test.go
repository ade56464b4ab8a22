package systemtest_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func tableNamesAt(t *testing.T, n *kvnode.Node) (names []string) {
	t.Helper()
	for _, table := range must(n.Tables(t.Context())) {
		names = append(names, table.Name)
	}
	return names
}

// voterAndLearner returns two nodes with a replica of the table bank, and the learner's
// configuration.
func voterAndLearner(t *testing.T) (a, b *kvnode.Node, cfg kvnode.Config) {
	t.Helper()
	a = open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(testContext(t), a))
	cfg = configWithDir(t, "b", t.TempDir(), a.RouteAddr())
	b = open(t, cfg)
	setEventually(t, b, "bank", "1")
	return a, b, cfg
}

func TestEventualTableIsRenamedWhenASplitGaveItsNameToAStrongOne(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l, _ := labOnDisks(t, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	retryUntil(t, nil, func() error {
		return errOf(a.CreateTable(ctx, "first", kvnode.TableOptions{Consistency: kvnode.Strong}))
	})
	l.Cut([]string{"a"}, []string{"b"})
	require.NoError(t, l.AwaitPeers(ctx, "b", 0))
	require.NoError(t, createBank(ctx, a))
	setEventually(t, a, "bank", "agreed")
	must(b.CreateTable(ctx, "bank", kvnode.TableOptions{}))
	setEventually(t, b, "bank", "apart")

	l.Heal()
	for _, n := range []*kvnode.Node{a, b} {
		awaitValue(t, n, "bank", "agreed")
		awaitValue(t, n, "bank.b", "apart")
		require.Equal(t, []string{"bank", "bank.b", "first"}, tableNamesAt(t, n))
	}
	require.NoError(t, b.DropTable(ctx, "bank"))
	require.ErrorIs(t, errOf(a.Get(ctx, "bank", "k")), kvnode.ErrNoTable)
	must(a.CreateTable(ctx, "bank", kvnode.TableOptions{}))
	setEventually(t, b, "bank", "again")
	awaitValue(t, a, "bank", "again")
	awaitValue(t, a, "bank.b", "apart")
}

func TestNodeThatNoVoterReachesKnowsTheNamesUntilTheLostTablesAreDropped(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a, b, cfg := voterAndLearner(t)
	must(b.CreateTable(ctx, "carts", kvnode.TableOptions{Storage: kvnode.OnDisk}))
	closeNode(t, a)
	closeNode(t, b)
	require.NoError(t, os.RemoveAll(filepath.Join(cfg.DataDir, "consistent")))

	cfg.Join, cfg.ReadyWait = nil, time.Millisecond
	b = open(t, cfg)
	require.Equal(t, []string{"bank", "carts"}, tableNamesAt(t, b))
	require.ErrorIs(t, errOf(b.CreateTable(ctx, "bank", kvnode.TableOptions{})), kvnode.ErrTableExists)
	set := func() error {
		soon, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		return b.Set(soon, "bank", "k", nil)
	}
	err := set()
	require.Error(t, err)
	require.NotErrorIs(t, err, kvnode.ErrNoTable)
	require.Contains(t, must(b.Status(ctx)).Consistent.Problem, "no copy")

	retryUntil(t, nil, func() error { return b.Forget(ctx, "a") })
	require.ErrorIs(t, set(), kvnode.ErrNotReady)
	retryUntil(t, nil, func() error { return b.DropTable(ctx, "bank") })
	retryUntil(t, kvnode.ErrNoTable, set)
	retryUntil(t, nil, func() error { return createBank(ctx, b) })
}

func TestSmallerGroupRefusesASharedNameAlsoAfterARestartAlone(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	b := open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	cfg := configWithDir(t, "x", t.TempDir())
	x := open(t, cfg)
	require.NoError(t, createBank(ctx, x))
	closeNode(t, x)

	cfg.Join = []string{a.RouteAddr()}
	x = open(t, cfg)
	retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(x.Get(ctx, "bank", "k")) })
	await(t, func() bool { return votersInDirectory(x) == 2 })
	for _, n := range []*kvnode.Node{x, a, b} {
		closeNode(t, n)
	}
	cfg.Join, cfg.ReadyWait = nil, time.Millisecond
	x = open(t, cfg)
	require.ErrorIs(t, errOf(x.Get(ctx, "bank", "k")), kv.ErrTwoGroups)
}

func TestSmallerGroupServesAgainOnceTheNodesOfTheLargerAreForgotten(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx := testContext(t)
	a, b, _ := voterAndLearner(t)
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	cfg := configWithDir(t, "x", t.TempDir())
	x := open(t, cfg)
	require.NoError(t, createBank(ctx, x))
	setEventually(t, x, "bank", "restored")
	closeNode(t, x)
	// Without b, there is no leader to publish the table directory.
	await(t, func() bool { return votersInDirectory(a) == 2 })
	closeNode(t, b)

	cfg.Join, cfg.ReadyWait = []string{a.RouteAddr()}, time.Millisecond
	x = open(t, cfg)
	retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(x.Get(ctx, "bank", "k")) })
	await(t, func() bool { return strings.Contains(must(x.Status(ctx)).Consistent.Problem, "(a) has no majority") })
	await(t, func() bool { return votersInDirectory(x) == 2 })
	closeNode(t, a)
	retryUntil(t, nil, func() error { return x.Forget(ctx, "a") })
	if err := x.Forget(ctx, "b"); err != nil {
		require.ErrorIs(t, err, kvnode.ErrNoMember)
	}
	awaitValue(t, x, "bank", "restored")
}

func TestNodeWithAStaleReplicaWaitsForTheTableThatHasTheNameNow(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a, b, cfg := voterAndLearner(t)
	closeNode(t, b)
	awaitGone(t, a, "b")
	require.NoError(t, a.DropTable(ctx, "bank"))
	must(a.CreateTable(ctx, "bank", kvnode.TableOptions{}))
	setEventually(t, a, "bank", "2")
	require.NotErrorIs(t, errOf(open(t, cfg).Get(ctx, "bank", "k")), kvnode.ErrNoTable)
}

func TestStrongTableKeepsItsNameWhenItsStoreHasStopped(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	must(n.CreateTable(t.Context(), "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
	require.NoError(t, nodetest.Strong(n).Close())
	_, err := n.CreateTable(t.Context(), "bank", kvnode.TableOptions{})
	require.ErrorIs(t, err, kvnode.ErrTableExists)
}
