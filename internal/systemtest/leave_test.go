package systemtest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
)

// leaving returns the configuration of a node that leaves the cluster when it is closed.
func leaving(name string, join ...string) kvnode.Config {
	cfg := local(name)
	cfg.ForgetOnLeave, cfg.Join = true, join
	return cfg
}

func TestNodesThatAreReplacedUnderNewNamesLeaveNobodyBehind(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a := open(t, leaving("a"))
	require.NoError(t, a.AwaitReady(ctx))
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{Ack: engine.AckQuorum})
	require.NoError(t, err)
	for _, name := range []string{"b", "c", "d", "e"} {
		n, err := kvnode.Open(ctx, leaving(name, a.RouteAddr()))
		require.NoError(t, err)
		require.NoError(t, n.AwaitReady(ctx))
		_, err = n.Put(ctx, "t", []kvnode.KV{{Key: name, Value: []byte("v")}}, engine.WithAck(engine.AckLocal))
		require.NoError(t, err)
		require.NoError(t, n.Close(ctx))
		_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte(name)}})
		require.NoError(t, err, "the quorum is right at once")
		_, err = a.Get(ctx, "t", name)
		require.NoError(t, err, "the node handed over its data before it left")
	}
}

func TestNodeThatRestartsForATrapStaysAMember(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	log, logged := captureLog()
	cfg := leaving("a")
	cfg.Logger = log
	a, err := kvnode.Open(ctx, cfg)
	require.NoError(t, err)
	b := open(t, leaving("b", a.RouteAddr()))
	require.NoError(t, b.AwaitReady(ctx))
	_, err = b.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	trapOn(t, a)
	restarts := func(n *kvnode.Node) int {
		s, err := n.Status(ctx)
		require.NoError(t, err)
		return s.Restarts
	}
	require.Eventually(t, func() bool { return restarts(a)+restarts(b) == 1 && a.Ready() && b.Ready() }, testTimeout, 10*time.Millisecond)
	for _, n := range []*kvnode.Node{a, b} {
		members, err := n.Members(ctx)
		require.NoError(t, err)
		require.Len(t, members, 2)
	}
	require.NotContains(t, logged(), "left the cluster")
	require.NoError(t, a.Close(context.WithoutCancel(ctx)))
	require.Contains(t, logged(), "left the cluster")
}
