package systemtest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

func awaitValue(t *testing.T, n *kvnode.Node, table, want string) {
	t.Helper()
	retryUntil(t, nil, func() error {
		e, err := n.Get(t.Context(), table, "k")
		if err == nil && string(e.Value) != want {
			return fmt.Errorf("%s has %q, not %q", table, e.Value, want)
		}
		return err
	})
}

func setEventually(t *testing.T, n *kvnode.Node, table, value string) {
	t.Helper()
	retryUntil(t, nil, func() error { return n.Set(t.Context(), table, "k", []byte(value)) })
}

func TestRecoveryWhileTheLostVotersStillRunLosesNoneOfTheirData(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	l := lab(t, func(c *kvnode.Config) { c.DataDir = filepath.Join(dir, c.Name) }, "a", "b", "c", "learner")
	a, b, c, learner := l.Node("a"), l.Node("b"), l.Node("c"), l.Node("learner")
	retryUntil(t, nil, func() error { return createBank(ctx, a) })
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b", "c"}) })
	setEventually(t, a, "bank", "before")
	awaitValue(t, learner, "bank", "before")
	retryUntil(t, strong.ErrHasMajority, func() error { return errOf(a.Recover(ctx, []string{"x"})) })

	l.Cut([]string{"a", "learner"}, []string{"b", "c"})
	asked := clientOf(t, learner)
	await(t, func() bool {
		plan, err := asked.Recover(ctx, nil)
		return err == nil && !plan.Done && len(plan.Lost) == 2
	})
	require.ErrorContains(t, errOf(asked.Recover(ctx, []string{"b"})), "the unreachable voters are")
	retryUntil(t, nil, func() error { return errOf(asked.Recover(ctx, []string{"b", "c"})) })
	awaitValue(t, a, "bank", "before")
	setEventually(t, learner, "bank", "recovered")
	setEventually(t, b, "bank", "lost")
	awaitValue(t, c, "bank", "lost")

	l.Heal()
	for _, lost := range []*kvnode.Node{b, c} {
		retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(lost.Get(ctx, "bank", "k")) })
	}
	retryUntil(t, nil, func() error { return errOf(b.Get(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), "bank", "k")) })
	await(t, func() bool { return strings.Contains(must(b.Status(ctx)).Consistent.Problem, "cluster adopt") })
	adopted := adopt(t, b)
	require.Regexp(t, `^bank\.[0-9a-f]{8}$`, adopted[0].Name)
	for began := time.Now(); errors.Is(errOf(c.Get(ctx, "bank", "k")), kv.ErrTwoGroups); <-time.After(20 * time.Millisecond) {
		if time.Since(began) > testTimeout/4 {
			require.NotEqual(t, adopted[0].Name, adopt(t, c)[0].Name, "only a node that stopped at another entry needs its own adoption")
		}
	}
	for _, n := range []*kvnode.Node{a, b, c, learner} {
		awaitValue(t, n, "bank", "recovered")
		awaitValue(t, n, adopted[0].Name, "lost")
	}
	require.Len(t, must(filepath.Glob(filepath.Join(dir, "c", "consistent.until-*"))), 1)
}

// adopt retries an adoption until it succeeds, as an operator would after an interruption.
func adopt(t *testing.T, n *kvnode.Node) (tables []kv.RestoredTable) {
	t.Helper()
	client := clientOf(t, n)
	retryUntil(t, nil, func() (err error) {
		tables, err = client.Adopt(t.Context())
		return err
	})
	return tables
}

func TestSmallerOfTwoGroupsRefusesSharedNamesUntilItIsAdopted(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	setEventually(t, a, "bank", "larger")
	open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })

	cfg := configWithDir(t, "x", t.TempDir())
	x := open(t, cfg)
	require.NoError(t, createBank(ctx, x))
	retryUntil(t, nil, func() error { return errOf(x.CreateTable(ctx, "own", watchingPrevious())) })
	setEventually(t, x, "bank", "smaller")
	yCfg := configWithDir(t, "y", t.TempDir(), x.RouteAddr())
	y := open(t, yCfg)
	awaitValue(t, y, "bank", "smaller")
	require.ErrorContains(t, errOf(x.Adopt(ctx)), "nothing to adopt")
	require.NoError(t, errors.Join(y.Close(ctx), x.Close(ctx)))

	cfg.Join, yCfg.Join = []string{a.RouteAddr()}, []string{a.RouteAddr()}
	x, y = open(t, cfg), open(t, yCfg)
	retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(x.Get(ctx, "bank", "k")) })
	retryUntil(t, kv.ErrTwoGroups, func() error { return x.Transact(ctx, func(tx *kvnode.Tx) error { return errOf(tx.Get("bank", "k")) }) })
	setEventually(t, y, "own", "late")
	awaitValue(t, a, "bank", "larger")
	require.ErrorContains(t, errOf(a.Adopt(ctx)), "this node")

	adopted := adopt(t, y)
	require.Len(t, adopted, 2)
	for _, n := range []*kvnode.Node{a, x, y} {
		awaitValue(t, n, "bank", "larger")
		awaitValue(t, n, adopted[0].Name, "smaller")
		awaitValue(t, n, adopted[1].Name, "late")
	}
	require.True(t, must(a.Table(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), adopted[1].Name)).Options.WatchPrevious)
	require.Empty(t, must(filepath.Glob(filepath.Join(yCfg.DataDir, "*.adopt*"))))

	require.NoError(t, os.WriteFile(filepath.Join(yCfg.DataDir, "0123abcd.adopt"), nil, 0o600))
	require.Contains(t, must(y.Status(ctx)).Consistent.Problem, "an adoption is unfinished")
}

func TestNodeWithAnOldCopyOfItsDiskJoinsAsANewOne(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	cfg, old := configWithDir(t, "b", t.TempDir(), a.RouteAddr()), filepath.Join(t.TempDir(), "old")
	store := filepath.Join(cfg.DataDir, "consistent")
	run := func(value string) {
		b := open(t, cfg)
		setEventually(t, b, "bank", value)
		require.NoError(t, b.Close(ctx))
	}
	run("first")
	require.NoError(t, os.CopyFS(old, os.DirFS(store)))
	run("second")
	require.NoError(t, errors.Join(os.RemoveAll(store), os.Rename(old, store)))
	awaitValue(t, open(t, cfg), "bank", "second")
	require.Len(t, must(filepath.Glob(store+".until-*")), 1)
}

func TestNodeWithADamagedReplicaServesItsOtherTablesAndJoinsOnceThatIsRemoved(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	must(a.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	cfg := configWithDir(t, "b", t.TempDir(), a.RouteAddr())
	b, store := open(t, cfg), filepath.Join(cfg.DataDir, "consistent")
	setEventually(t, b, "bank", "1")
	closeNode(t, b)
	for _, file := range must(filepath.Glob(filepath.Join(store, "*", "MANIFEST*"))) {
		require.NoError(t, os.WriteFile(file, []byte(strings.Repeat("x", 200)), 0o600))
	}
	b = open(t, cfg)
	setEventually(t, b, "carts", "1")
	require.ErrorIs(t, errOf(b.Get(ctx, "bank", "k")), kvnode.ErrNotReady)
	require.Contains(t, must(b.Status(ctx)).Consistent.Problem, "remove the directory")
	require.NoError(t, os.RemoveAll(store))
	awaitValue(t, b, "bank", "1")
}
