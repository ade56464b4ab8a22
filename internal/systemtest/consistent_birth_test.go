package systemtest_test

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/strong"
)

func labOnDiscs(t *testing.T, names ...string) (l *kvnode.Lab, dir string) {
	t.Helper()
	dir = t.TempDir()
	return lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, names...), dir
}

func TestClusterOpensNothingForConsistentTablesBeforeTheFirst(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	l, dir := labOnDiscs(t, "a", "b")
	a := l.Node("a")
	require.ErrorIs(t, a.Set(ctx, "bank", "k", nil), kvnode.ErrNoTable)
	require.ErrorIs(t, a.Transact(ctx, nil), kvnode.ErrUnsupported)
	require.NoError(t, a.Backup(ctx, io.Discard))
	require.Empty(t, must(a.Tables(ctx)))
	require.Empty(t, must(a.Voters(ctx)).Seats)
	require.Nil(t, must(a.Status(ctx)).Consistent)
	require.False(t, a.HasConsistentTables())
	require.Empty(t, must(filepath.Glob(filepath.Join(dir, "*", "consistent"))))

	awaitEnd(t, nil, func() error { return createBank(ctx, a) })
	require.Len(t, must(filepath.Glob(filepath.Join(dir, "*", "consistent"))), 2)
}

func TestBirthAmongNodesWithoutDiscsAsksForThese(t *testing.T) {
	t.Parallel()
	ctx, l := patient(t), lab(t, func(*kvnode.Config) {}, "a", "b", "c")
	awaitEnd(t, strong.ErrNoDisk, func() error { return createBank(ctx, l.Node("a")) })
	require.ErrorIs(t, createBank(ctx, l.Node("a")), kvnode.ErrUnsupported)
	for _, name := range []string{"a", "b"} {
		require.ErrorIs(t, l.Node(name).Set(t.Context(), "bank", "k", nil), kvnode.ErrNoTable)
		require.False(t, l.Node(name).HasConsistentTables())
	}
}

func TestBirthNeedsEachJoinedAddressUnlessItIsForgotten(t *testing.T) {
	t.Parallel()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	ctx, a := patient(t), open(t, consistentAt("a", t.TempDir()))
	_, port, err := net.SplitHostPort(a.RouteAddr())
	require.NoError(t, err)
	absent := links.Addr("absent")
	b := open(t, consistentAt("b", t.TempDir(), net.JoinHostPort("localhost", port), absent))
	require.NoError(t, b.AwaitReady(ctx))

	require.Eventually(t, func() bool {
		err := createBank(ctx, b)
		require.ErrorIs(t, err, kvnode.ErrNoQuorum)
		return strings.Contains(err.Error(), "kvnode cluster forget "+absent)
	}, patience, 20*time.Millisecond)
	require.NoError(t, clientOf(t, b).Forget(ctx, absent))
	awaitEnd(t, nil, func() error { return createBank(ctx, b) })
	require.Len(t, must(b.Voters(ctx)).Seats, 2, "a has promised, though it was joined by another address than its own")
}

func TestBirthNamesTheMemberThatGivesNoPromise(t *testing.T) {
	t.Parallel()
	ctx, a := patient(t), open(t, consistentAt("a", t.TempDir()))
	require.NoError(t, a.AwaitReady(ctx))
	b := open(t, consistentAt("b", t.TempDir(), a.RouteAddr()))
	require.NoError(t, b.AwaitReady(ctx))
	must(b.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	closed(t, a)
	awaitGone(t, b, "a")
	err := createBank(ctx, b)
	require.ErrorIs(t, err, kvnode.ErrNoQuorum)
	require.ErrorContains(t, err, "kvnode cluster forget ")
	awaitEnd(t, nil, func() error { return b.Forget(ctx, "a") })
	awaitEnd(t, nil, func() error { return createBank(ctx, b) })
}
