package systemtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func awaitPairs(t *testing.T, n *kvnode.Node, table, want string) {
	t.Helper()
	await(t, func() bool { return pairsOf(n.Scan(t.Context(), table, kv.Query{})) == want })
}

func TestOneCutLinkHealsWithoutARestartWhileAnotherNodeIsDown(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b", "c")
	must(l.Node("a").CreateTable(ctx, "t", kv.TableOptions{Ack: kv.AckLocal}))
	l.Cut([]string{"a"}, []string{"b"})
	require.NoError(t, l.AwaitPeers(ctx, "a", 1))
	closeNode(t, l.Node("c"))
	for _, name := range []string{"a", "b"} {
		must(l.Node(name).Put(ctx, "t", oneKey(name, "v")))
	}
	l.Heal()
	for _, name := range []string{"a", "b"} {
		awaitPairs(t, l.Node(name), "t", "a=v b=v")
		require.Zero(t, must(l.Node(name).Status(ctx)).Restarts)
	}
}

func TestNodeStartsWithoutTheOneThatStoppedLastAndForgetsItInTime(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	ctx, ofA, ofB := testContext(t), onDisk(t, "a", t.TempDir()), onDisk(t, "b", t.TempDir())
	a := open(t, ofA)
	ofB.Join = []string{a.RouteAddr()}
	b := open(t, ofB)
	awaitConverged(t, a, b)
	must(a.CreateTable(ctx, "t", kv.TableOptions{}))
	must(a.Put(ctx, "t", oneKey("both", "v")))
	closeNode(t, a)
	must(b.Put(ctx, "t", oneKey("last", "v")))
	stopped := time.Now()
	closeNode(t, b)

	ofA.ReadyWait, ofA.ForgetAfter = 100*time.Millisecond, 2*time.Second
	a = open(t, ofA)
	awaitPairs(t, a, "t", "both=v")
	awaitStatus(t, a, func(s kv.Status) bool { return len(s.Members) == 1 })
	require.GreaterOrEqual(t, time.Since(stopped), ofA.ForgetAfter)
	ofB.Join = []string{a.RouteAddr()}
	open(t, ofB)
	awaitPairs(t, a, "t", "both=v last=v")
}
