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
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr()}, patience
	_, err := kvnode.Open(patient(t), cfg)
	require.ErrorIs(t, err, bus.ErrHTTP)
	require.ErrorContains(t, err, "'kvnode cluster members --addr "+a.HTTPAddr()+"' shows")
}

func TestHTTPAddressAmongTheJoinAddressesStopsNoNode(t *testing.T) {
	t.Parallel()
	a := open(t, local("a"))
	cfg := local("b")
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr(), "127.0.0.1:1"}, 4*time.Second
	log, said := captureLog()
	cfg.Logger = log
	require.NoError(t, open(t, cfg).AwaitReady(patient(t)))
	require.Contains(t, said(), "it speaks HTTP")
}

// TestNodeThatRestartsOutlivesAStrangerAtItsJoinAddress has another cluster take the address while the node runs: it has the only copy of its data.
func TestNodeThatRestartsOutlivesAStrangerAtItsJoinAddress(t *testing.T) {
	ctx := patient(t)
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
	}, patience, 10*time.Millisecond)
}

// TestFirstNodeThatStartsAgainIsReadyOnceItHasEverything is about restarts in turn: whoever is told that the first node is ready stops the next one.
func TestFirstNodeThatStartsAgainIsReadyOnceItHasEverything(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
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

	first.Route, first.ReadyWait = a.RouteAddr(), patience
	require.NoError(t, a.Close(ctx))
	a = open(t, first)
	require.NoError(t, a.AwaitReady(ctx))
	entry, err := a.Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Equal(t, "precious", string(entry.Value))
}
