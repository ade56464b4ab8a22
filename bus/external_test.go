package bus_test

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

// switchableAuth admits the clients of a NATS server, or refuses and counts them.
type switchableAuth struct {
	closed  atomic.Bool
	refused atomic.Int64
}

func (d *switchableAuth) Check(server.ClientAuthentication) bool {
	if d.closed.Load() {
		d.refused.Add(1)
		return false
	}
	return true
}

// external opens a bus on an external NATS server.
func external(t *testing.T, id, url string) *node {
	t.Helper()
	return record(t, id, newNATS(t, bus.Config{ID: id, URL: url}))
}

func health(n *node) error { return n.peer.(*bus.NATS).Health() }

func TestExternalNATSThatRefusedAgainAndAgainIsUsedAgain(t *testing.T) {
	t.Parallel()
	door := &switchableAuth{}
	options := &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, CustomClientAuthentication: door}
	first := startServer(t, options)
	options.Port = first.Addr().(*net.TCPAddr).Port
	a, b := external(t, "a", first.ClientURL()), external(t, "b", first.ClientURL())
	awaitConnected(t, a, b)
	require.NoError(t, health(a))

	door.closed.Store(true)
	first.Shutdown()
	first.WaitForShutdown()
	startServer(t, options)
	require.Eventually(t, func() bool { return door.refused.Load() > 10 }, waitTimeout, 10*time.Millisecond, "two nodes have four connections")
	require.ErrorIs(t, health(a), bus.ErrRefused)
	require.ErrorContains(t, health(a), "check the user and the password")
	require.ErrorIs(t, a.Broadcast(bus.LaneControl, nil), bus.ErrUnreachable)

	door.closed.Store(false)
	requireHealthy(t, a, b)
	awaitConnected(t, a, b)
}

func requireHealthy(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		require.Eventually(t, func() bool { return health(n) == nil }, waitTimeout, 10*time.Millisecond)
	}
}

func TestDeniedPermissionIsReportedUntilGranted(t *testing.T) {
	t.Parallel()
	nothing := &server.SubjectPermission{Deny: []string{"kvnode.>"}}
	for name, permissions := range map[string]*server.Permissions{"listen": {Subscribe: nothing}, "speak": {Publish: nothing}} {
		t.Run(name, func(t *testing.T) {
			options := &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, Users: []*server.User{{Username: "u", Password: "p", Permissions: permissions}}}
			s := startServer(t, options)
			told := make(chan error, 16)
			url := "nats://u:p@" + s.Addr().String()
			a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: url, OnError: func(err error) { told <- err }}))
			if name == "speak" { // the server refuses only when the node publishes
				require.NoError(t, a.Broadcast(bus.LaneControl, []byte(hello)))
				require.Eventually(t, func() bool { return health(a) != nil }, waitTimeout, time.Millisecond)
			}
			require.ErrorIs(t, health(a), bus.ErrRefused)
			require.ErrorContains(t, <-told, "allow its user to publish and to subscribe to kvnode.kvnode.0.>")

			granted := options.Clone()
			granted.Port = s.Addr().(*net.TCPAddr).Port
			granted.Users = []*server.User{{Username: "u", Password: "p"}}
			require.NoError(t, s.ReloadOptions(granted))
			b := external(t, "b", url)
			requireHealthy(t, a, b)
			awaitConnected(t, a, b)
		})
	}
}

func TestPermanentlyClosedConnectionIsReopened(t *testing.T) {
	url := newServer(t, -1).ClientURL()
	a, b := external(t, "a", url), external(t, "b", url)
	awaitConnected(t, a, b)
	a.peer.(*bus.NATS).EndConnections()
	require.ErrorIs(t, a.Broadcast(bus.LaneControl, nil), bus.ErrUnreachable, "it is not the bus that was closed")
	requireHealthy(t, a)
	awaitConnected(t, a, b)
}

func TestDeadConnectionToAnExternalNATSIsReplaced(t *testing.T) {
	t.Parallel()
	lost, losses := signal()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	links.Attach("server", newServer(t, -1).Addr().String())
	via, err := links.Via("a", "server")
	require.NoError(t, err)
	record(t, "a", newNATS(t, bus.Config{ID: "a", URL: "nats://" + via, StaleAfter: time.Second, OnLoss: lost}))
	links.Cut([]string{"a"}, []string{"server"})
	awaitSignal(t, losses, "OnLoss when the server does not answer")
}

func TestPersistentNodeOpensWithoutItsExternalNATS(t *testing.T) {
	addr := freeAddr(t)
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: "nats://" + addr, Persist: true}))
	require.ErrorIs(t, health(a), bus.ErrUnreachable)
	_, text, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	s := newServer(t, port)
	requireHealthy(t, a)
	awaitConnected(t, a, external(t, "b", s.ClientURL()))
}
