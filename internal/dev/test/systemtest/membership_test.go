package systemtest_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/kv"
)

func TestJoinThatNamesTheHTTPAddressOfANodeIsRefusedAndSaysSo(t *testing.T) {
	t.Parallel()
	a := open(t, local(t, "a"))
	cfg := local(t, "b")
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr()}, testTimeout
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, bus.ErrHTTP)
	require.ErrorContains(t, err, "'kvnode cluster members --addr "+a.HTTPAddr()+"' shows")
}

func TestHTTPAddressAmongTheJoinAddressesStopsNoNode(t *testing.T) {
	t.Parallel()
	a := open(t, local(t, "a"))
	cfg := local(t, "b")
	cfg.Join, cfg.ReadyWait = []string{a.HTTPAddr(), porttest.Reserve(t)}, 4*time.Second
	log, logged := captureLog()
	cfg.Logger = log
	require.NoError(t, open(t, cfg).AwaitReady(testContext(t)))
	require.Contains(t, logged(), "it speaks HTTP")
}

// Another cluster takes the join address while the node runs. The restart must not fail on that,
// because the node has the only copy of its data.
func TestRestartSucceedsThoughAnotherClusterHasTakenTheJoinAddress(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	addr := porttest.Reserve(t)
	cfg := local(t, "a")
	cfg.Join, cfg.ReadyWait = []string{addr}, time.Second
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(ctx))
	stranger := local(t, "stranger")
	stranger.Cluster, stranger.Route = "other", addr
	open(t, stranger)
	trapOn(t, n)
	await(t, func() bool {
		s, err := n.Status(ctx)
		return err == nil && s.Restarts == 1 && s.Ready
	})
}

func TestASingleServerWaitsForOthersOnlyIfItMayHaveLostItsDisk(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
	cfg.AwaitOthers, cfg.ReadyWait = true, time.Hour
	empty := must(kvnode.Open(ctx, cfg))
	brief, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, empty.AwaitReady(brief), kvnode.ErrNotReady)
	closeNode(t, empty)

	for _, cfg.BootstrapExpect = range []int{1, 0} { // the second start has the data of the first
		n := must(kvnode.Open(ctx, cfg))
		require.NoError(t, n.AwaitReady(ctx))
		must(n.CreateTable(ctx, "t", kvnode.TableOptions{}))
		closeNode(t, n)
	}
}

// This matters for rolling restarts: as soon as the first node reports ready, the operator stops
// the next.
func TestFirstNodeThatStartsAgainIsReadyOnceItHasEverything(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	first := local(t, "a")
	first.AwaitOthers, first.ReadyWait = true, 100*time.Millisecond
	a, err := kvnode.Open(ctx, first)
	require.NoError(t, err)
	require.NoError(t, a.AwaitReady(ctx))
	second := local(t, "b")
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

// leaving returns the configuration of a node that leaves the cluster when it is closed.
func leaving(t *testing.T, name string, join ...string) kvnode.Config {
	t.Helper()
	cfg := local(t, name)
	cfg.ForgetOnLeave, cfg.Join = true, join
	return cfg
}

func TestNodesThatAreReplacedUnderNewNamesLeaveNobodyBehind(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a := open(t, leaving(t, "a"))
	require.NoError(t, a.AwaitReady(ctx))
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{Ack: kv.AckQuorum})
	require.NoError(t, err)
	for _, name := range []string{"b", "c", "d", "e"} {
		n, err := kvnode.Open(ctx, leaving(t, name, a.RouteAddr()))
		require.NoError(t, err)
		require.NoError(t, n.AwaitReady(ctx))
		_, err = n.Put(ctx, "t", []kvnode.KV{{Key: name, Value: []byte("v")}}, kv.WithAck(kv.AckLocal))
		require.NoError(t, err)
		require.NoError(t, n.Close(ctx))
		_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte(name)}})
		require.NoError(t, err, "the quorum is right at once")
		_, err = a.Get(ctx, "t", name)
		require.NoError(t, err, "the node handed over its data before it left")
	}
}

func TestNodeThatCannotHandOverInTimeStaysAMemberAndNamesTheSetting(t *testing.T) {
	t.Parallel()
	ctx, value := testContext(t), noise("film", 1000)
	log, logged := captureLog()
	cfg := leaving(t, "a")
	cfg.Logger, cfg.LeaveTimeout, cfg.Content.Slots = log, time.Nanosecond, "0-255" // so b gets the chunk only when a leaves
	a := open(t, cfg)
	createContent(t, a, "media", 1)
	setKey(t, a, "media", "k", string(value))
	b := open(t, configWithDir(t, "b", "", a.RouteAddr()))
	awaitConverged(t, a, b)
	closeNode(t, a)
	require.Contains(t, logged(), "a higher --leave-timeout")
	require.Len(t, must(b.Members(ctx)), 2)
}

func TestNodeThatRestartsForATrapStaysAMember(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	log, logged := captureLog()
	cfg := leaving(t, "a")
	cfg.Logger = log
	a, err := kvnode.Open(ctx, cfg)
	require.NoError(t, err)
	b := open(t, leaving(t, "b", a.RouteAddr()))
	awaitConverged(t, a, b)
	_, err = b.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	trapOn(t, a)
	restarts := func(n *kvnode.Node) int {
		s, err := n.Status(ctx)
		require.NoError(t, err)
		return s.Restarts
	}
	await(t, func() bool { return restarts(a)+restarts(b) == 1 && a.Ready() && b.Ready() })
	for _, n := range []*kvnode.Node{a, b} {
		members, err := n.Members(ctx)
		require.NoError(t, err)
		require.Len(t, members, 2)
	}
	require.NotContains(t, logged(), "left the cluster")
	require.NoError(t, a.Close(context.WithoutCancel(ctx)))
	require.Contains(t, logged(), "left the cluster")
}

func TestNodeThatItsNATSRefusesIsReadyWhenItIsLetIn(t *testing.T) {
	t.Parallel()
	options := server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}
	options.Users = []*server.User{{Username: "u", Password: "p", Permissions: &server.Permissions{Subscribe: &server.SubjectPermission{Deny: []string{">"}}}}}
	s := startNATS(t, &options)
	options.Port = s.Addr().(*net.TCPAddr).Port
	var nodes []*kvnode.Node
	for _, name := range []string{"a", "b"} {
		cfg := local(t, name)
		cfg.NATSURL, cfg.ReadyWait = "nats://u:p@"+s.Addr().String(), time.Millisecond
		nodes = append(nodes, open(t, cfg))
	}
	require.Never(t, func() bool { return nodes[0].Ready() || nodes[1].Ready() }, time.Second, 10*time.Millisecond)
	status, err := nodes[0].Status(testContext(t))
	require.NoError(t, err)
	require.Contains(t, status.Network, "refused")
	require.NotContains(t, status.Network, "u:p")

	options.Users = []*server.User{{Username: "u", Password: "p"}}
	require.NoError(t, s.ReloadOptions(&options))
	for _, n := range nodes {
		require.NoError(t, n.AwaitReady(testContext(t)))
	}
	awaitTwoMembers(t, nodes[0])
}

func TestNodeKeepsServingWithoutItsExternalNATSAndRejoinsWhenItIsBack(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	options := server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}
	s := startNATS(t, &options)
	options.Port = s.Addr().(*net.TCPAddr).Port
	registry := prometheus.NewRegistry()
	cfg := local(t, "a")
	cfg.NATSURL, cfg.Metrics = s.ClientURL(), registry
	var logged func() string
	cfg.Logger, logged = captureLog()
	a := open(t, cfg)
	cfg = local(t, "b")
	cfg.NATSURL = s.ClientURL()
	b := open(t, cfg)
	require.NoError(t, a.AwaitReady(ctx))
	require.NoError(t, b.AwaitReady(ctx))
	awaitTwoMembers(t, a)
	require.InDelta(t, 1, valueOf(gather(t, registry)["kvnode_network_up"]), 0)
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)

	s.Shutdown()
	s.WaitForShutdown()
	await(t, func() bool { return valueOf(gather(t, registry)["kvnode_network_up"]) == 0 })
	status, err := a.Status(ctx)
	require.NoError(t, err)
	require.Contains(t, status.Network, "unreachable")
	require.True(t, status.Ready)
	_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("alone")}}, kvnode.WithAck("local"))
	require.NoError(t, err)

	await(t, func() bool { return strings.Contains(logged(), "external NATS") })
	require.NotContains(t, logged(), "broadcast:", "it is logged once, not with every heartbeat")

	startNATS(t, &options)
	await(t, func() bool {
		e, err := b.Get(ctx, "t", "k")
		return err == nil && string(e.Value) == "alone"
	})
	awaitTwoMembers(t, a)
}

// awaitTwoMembers waits until the node's network is healthy and it is connected to one other node, which is ready.
func awaitTwoMembers(t *testing.T, n *kvnode.Node) {
	t.Helper()
	await(t, func() bool {
		status, err := n.Status(t.Context())
		return err == nil && status.Network == "" && len(status.Members) == 2 &&
			!slices.ContainsFunc(status.Members, func(m kvnode.Member) bool { return !m.Connected || !m.Ready })
	})
}
