package systemtest_test

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/strong"
)

func labOnDisks(t *testing.T, names ...string) (l *kvnode.Lab, dir string) {
	t.Helper()
	dir = t.TempDir()
	return lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, names...), dir
}

func TestClusterOpensNothingForStrongTablesBeforeTheFirst(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l, dir := labOnDisks(t, "a", "b")
	a := l.Node("a")
	require.ErrorIs(t, a.Set(ctx, "bank", "k", nil), kvnode.ErrNoTable)
	require.ErrorIs(t, a.Transact(ctx, nil), kvnode.ErrUnsupported)
	require.NoError(t, a.Backup(ctx, io.Discard))
	require.Empty(t, must(a.Tables(ctx)))
	require.Empty(t, must(a.Voters(ctx)).Seats)
	require.Nil(t, must(a.Status(ctx)).Consistent)
	require.False(t, a.HasConsistentTables())
	require.Empty(t, must(filepath.Glob(filepath.Join(dir, "*", "consistent"))))

	retryUntil(t, nil, func() error { return createBank(ctx, a) })
	require.Len(t, must(filepath.Glob(filepath.Join(dir, "*", "consistent"))), 2)
}

func TestBootstrapAmongNodesWithoutDisksIsRefused(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, func(*kvnode.Config) {}, "a", "b", "c")
	retryUntil(t, strong.ErrNoDisk, func() error { return createBank(ctx, l.Node("a")) })
	require.ErrorIs(t, createBank(ctx, l.Node("a")), kvnode.ErrUnsupported)
	for _, name := range []string{"a", "b"} {
		require.ErrorIs(t, l.Node(name).Set(t.Context(), "bank", "k", nil), kvnode.ErrNoTable)
		require.False(t, l.Node(name).HasConsistentTables())
	}
}

func TestBootstrapNeedsEachJoinAddressUnlessItIsForgotten(t *testing.T) {
	t.Parallel()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	_, port, err := net.SplitHostPort(a.RouteAddr())
	require.NoError(t, err)
	absent := links.Addr("absent")
	b := open(t, configWithDir(t, "b", t.TempDir(), net.JoinHostPort("localhost", port), absent))
	require.NoError(t, b.AwaitReady(ctx))

	await(t, func() bool {
		err := createBank(ctx, b)
		require.ErrorIs(t, err, kvnode.ErrNoQuorum)
		return strings.Contains(err.Error(), "kvnode cluster forget "+absent)
	})
	require.NoError(t, clientOf(t, b).Forget(ctx, absent))
	retryUntil(t, nil, func() error { return createBank(ctx, b) })
	require.Len(t, must(b.Voters(ctx)).Seats, 2, "a has promised, though it was joined by another address than its own")
}

func TestBootstrapNamesTheMemberThatGivesNoPromise(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, a.AwaitReady(ctx))
	b := open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	awaitConverged(t, a, b)
	must(b.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	closeNode(t, a)
	awaitGone(t, b, "a")
	err := createBank(ctx, b)
	require.ErrorIs(t, err, kvnode.ErrNoQuorum)
	require.ErrorContains(t, err, "kvnode cluster forget ")
	retryUntil(t, nil, func() error { return b.Forget(ctx, "a") })
	retryUntil(t, nil, func() error { return createBank(ctx, b) })
}
