package systemtest_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestNodeThatItsNATSRefusesIsReadyWhenItIsLetIn(t *testing.T) {
	t.Parallel()
	options := server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}
	options.Users = []*server.User{{Username: "u", Password: "p", Permissions: &server.Permissions{Subscribe: &server.SubjectPermission{Deny: []string{">"}}}}}
	s := startNATS(t, &options)
	options.Port = s.Addr().(*net.TCPAddr).Port
	var nodes []*kvnode.Node
	for _, name := range []string{"a", "b"} {
		cfg := local(name)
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
	cfg := local("a")
	cfg.NATSURL, cfg.Metrics = s.ClientURL(), registry
	var logged func() string
	cfg.Logger, logged = captureLog()
	a := open(t, cfg)
	cfg = local("b")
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
	require.Eventually(t, func() bool { return valueOf(gather(t, registry)["kvnode_network_up"]) == 0 }, 10*time.Second, 10*time.Millisecond)
	status, err := a.Status(ctx)
	require.NoError(t, err)
	require.Contains(t, status.Network, "unreachable")
	require.True(t, status.Ready)
	_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("alone")}}, kvnode.WithAck("local"))
	require.NoError(t, err)

	require.Eventually(t, func() bool { return strings.Contains(logged(), "external NATS") }, 10*time.Second, 10*time.Millisecond)
	require.NotContains(t, logged(), "broadcast:", "it is logged once, not with every heartbeat")

	startNATS(t, &options)
	require.Eventually(t, func() bool {
		e, err := b.Get(ctx, "t", "k")
		return err == nil && string(e.Value) == "alone"
	}, 30*time.Second, 10*time.Millisecond)
	awaitTwoMembers(t, a)
}

// awaitTwoMembers waits until the node's network is healthy and it is connected to one other node.
func awaitTwoMembers(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.Eventually(t, func() bool {
		status, err := n.Status(t.Context())
		return err == nil && status.Network == "" && len(status.Members) == 2 && status.Members[0].Connected && status.Members[1].Connected
	}, 30*time.Second, 10*time.Millisecond)
}
