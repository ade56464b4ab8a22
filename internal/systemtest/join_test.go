package systemtest_test

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
)

func TestJoinThatNamesTheHTTPAddressOfANodeIsRefusedAndSaysSo(t *testing.T) {
	a := open(t, local("a"))
	cfg := local("b")
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr()}, testTimeout
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, bus.ErrHTTP)
	require.ErrorContains(t, err, "'kvnode cluster members --addr "+a.HTTPAddr()+"' shows")
}

func TestHTTPAddressAmongTheJoinAddressesStopsNoNode(t *testing.T) {
	t.Parallel()
	a := open(t, local("a"))
	cfg := local("b")
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr(), "127.0.0.1:1"}, 4*time.Second
	log, logged := captureLog()
	cfg.Logger = log
	require.NoError(t, open(t, cfg).AwaitReady(testContext(t)))
	require.Contains(t, logged(), "it speaks HTTP")
}

// Another cluster takes the join address while the node runs. The restart must not fail on that,
// because the node has the only copy of its data.
func TestRestartSucceedsThoughAnotherClusterHasTakenTheJoinAddress(t *testing.T) {
	ctx := testContext(t)
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := l.Addr().String()
	require.NoError(t, l.Close())
	cfg := local("a")
	cfg.Join, cfg.ReadyWait = []string{addr}, time.Second
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(ctx))
	stranger := local("stranger")
	stranger.Cluster, stranger.Route = "other", addr
	open(t, stranger)
	trapOn(t, n)
	require.Eventually(t, func() bool {
		s, err := n.Status(ctx)
		return err == nil && s.Restarts == 1 && s.Ready
	}, testTimeout, 10*time.Millisecond)
}

// This matters for rolling restarts: as soon as the first node reports ready, the operator stops
// the next.
func TestFirstNodeThatStartsAgainIsReadyOnceItHasEverything(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	first := local("a")
	first.AwaitOthers, first.ReadyWait = true, 100*time.Millisecond
	a, err := kvnode.Open(ctx, first)
	require.NoError(t, err)
	require.NoError(t, a.AwaitReady(ctx))
	second := local("b")
	second.Join = []string{a.RouteAddr()}
	b := open(t, second)
	require.NoError(t, b.AwaitReady(ctx))
	_, err = b.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = b.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("precious")}})
	require.NoError(t, err)

	first.Route, first.ReadyWait = a.RouteAddr(), testTimeout
	require.NoError(t, a.Close(ctx))
	a = open(t, first)
	require.NoError(t, a.AwaitReady(ctx))
	entry, err := a.Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Equal(t, "precious", string(entry.Value))
}
