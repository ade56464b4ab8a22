package bus_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

// members returns three nodes that keep routes to each other, as those of an engine do.
func members(t *testing.T, setting bus.RouteTLS) (a, b, c *tapped) {
	t.Helper()
	a, b, c = trio(t, setting)
	for _, n := range []*tapped{a, b, c} {
		require.NoError(t, n.SetRoutes([]string{a.RouteAddr(), b.RouteAddr(), c.RouteAddr()}))
	}
	return a, b, c
}

func setTLS(t *testing.T, setting bus.RouteTLS, nodes ...*tapped) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.bus.SetTLS(setting))
	}
}

func awaitTLS(t *testing.T, nodes ...*tapped) {
	t.Helper()
	eventually(t, "no outdated route is open", func() bool {
		return !slices.ContainsFunc(nodes, func(n *tapped) bool { return n.bus.Security() != bus.SecurityTLS })
	})
}

func TestPlainRoutesStayOpenUntilAllHaveSwitched(t *testing.T) {
	t.Parallel()
	a, b, c := members(t, bus.RouteTLS{})
	setTLS(t, secrets(oldSecret), a)
	setTLS(t, secrets(newSecret), b) // by mistake
	a.awaitError(t, b.RouteAddr()+": TLS mismatch on routes: the cluster secrets differ")
	setTLS(t, secrets(oldSecret), b)
	require.NotContains(t, a.errs.String(), c.RouteAddr())
	eventually(t, "a says whom it waits for", func() bool { return strings.Contains(a.log.String(), "awaited="+c.RouteAddr()+"\n") })
	require.Contains(t, captureTraffic(t, "half way", a, b, c), "half way")
	require.Equal(t, bus.SecuritySwitching, a.bus.Security())

	setTLS(t, secrets(oldSecret), c)
	awaitTLS(t, a, b, c)
	require.NotContains(t, captureTraffic(t, "confidential", a, b, c), "confidential")
}

func TestPlainRoutesCloseAfterTheGracePeriod(t *testing.T) {
	t.Parallel()
	a, b, c := trio(t, bus.RouteTLS{})
	setTLS(t, secrets(oldSecret), a, b)
	a.bus.EndGrace()
	b.bus.EndGrace()
	eventually(t, "c is out", func() bool { return c.bus.NumRoutes() == 0 })
	awaitTLS(t, a, b)
	require.NotContains(t, captureTraffic(t, "confidential", a, b), "confidential")
}

func TestNewSecretIsAcceptedBesideTheOldUntilThatIsRemoved(t *testing.T) {
	t.Parallel()
	a, b, c := members(t, secrets(oldSecret))
	setTLS(t, secrets(oldSecret, newSecret), a, b)
	require.Equal(t, bus.SecurityTLS, a.bus.Security(), "an added secret makes no route outdated")
	for _, secret := range []string{oldSecret, newSecret} {
		n := newTapped(t, secret, secrets(secret), a.RouteAddr())
		require.NoError(t, n.join(t))
		require.NoError(t, n.Close())
	}

	setTLS(t, secrets(newSecret), a, b)
	eventually(t, "c is out", func() bool { return c.bus.NumRoutes() == 0 })
	c.awaitError(t, "the cluster secrets differ")
	awaitConnected(t, a.node, b.node)
}

func TestClusterMovesFromASecretToCertificates(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ours")
	a, b, c := members(t, secrets(oldSecret))
	setTLS(t, ca.presenting(ca.issue(t)), a, b)
	a.awaitError(t, c.RouteAddr())
	awaitConnected(t, a.node, b.node, c.node)
	setTLS(t, ca.presenting(ca.issue(t)), c)
	awaitTLS(t, a, b, c)
	awaitConnected(t, a.node, b.node, c.node)
}

func TestSettingThatIsRefusedChangesNothing(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ours")
	both := ca.presenting(ca.issue(t))
	both.Secrets = []string{newSecret}
	a := newTapped(t, "a", secrets(oldSecret))
	for _, setting := range []bus.RouteTLS{{}, secrets("short"), {CA: ca.pool}, both} {
		require.ErrorIs(t, a.bus.SetTLS(setting), bus.ErrConfig)
	}
	require.ErrorIs(t, a.bus.SetTLS(ca.presenting(ca.issue(t, expired))), bus.ErrTLS)
	require.NoError(t, newTapped(t, "b", secrets(oldSecret), a.RouteAddr()).join(t))
	require.NoError(t, a.Close())
	require.ErrorIs(t, a.bus.SetTLS(secrets(newSecret)), bus.ErrClosed)
}

func TestRouteThatBeginsDuringTheSwitchFindsTLSInItsOptions(t *testing.T) {
	t.Parallel()
	a := newTapped(t, "a", bus.RouteTLS{})
	earlier, err := a.bus.Reload()
	require.NoError(t, err)
	last, err := a.bus.Reload()
	require.NoError(t, err)
	setTLS(t, secrets(oldSecret), a)
	require.NotNil(t, earlier.Cluster.TLSConfig)
	require.NotNil(t, last.Cluster.TLSConfig)
	require.NoError(t, newTapped(t, "b", secrets(oldSecret), a.RouteAddr()).join(t), "the reload has seen a change")
}

// caller is a connection to a route port that answers pings, and never becomes a route.
type caller struct {
	conn  net.Conn
	lines *bufio.Scanner
}

func newCaller(t *testing.T, n *bus.NATS, setting bus.RouteTLS) caller {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.ListenAddr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	if setting.Enabled() {
		own, _, err := setting.Trust()
		require.NoError(t, err)
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}})
	}
	c := caller{conn, bufio.NewScanner(conn)}
	require.True(t, c.lines.Scan(), "the greeting")
	return c
}

// isServedAfter sends text and reports whether a ping is still answered.
func (c caller) isServedAfter(text string) bool {
	_, _ = io.WriteString(c.conn, text+"PONG\r\nPING\r\n")
	for c.lines.Scan() {
		if strings.HasPrefix(c.lines.Text(), "PONG") {
			return true
		}
	}
	return false
}

func TestUnfinishedRoutesDoNotOutliveASwitch(t *testing.T) {
	t.Parallel()
	const connect = `CONNECT {"name":"x","cluster":"c"}` + "\r\n"
	for name, before := range map[string]bus.RouteTLS{"plain": {}, "removed secret": secrets(oldSecret)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNATS(t, bus.Config{ID: "a", Cluster: "c", TLS: before})
			t.Cleanup(func() { require.NoError(t, n.Close()) })
			early, late := newCaller(t, n, before), newCaller(t, n, before)
			require.True(t, early.isServedAfter(connect))
			require.NoError(t, n.SetTLS(secrets(newSecret)))
			fitting := newCaller(t, n, secrets(newSecret))
			require.True(t, fitting.isServedAfter(connect))
			require.False(t, late.isServedAfter(connect))
			eventually(t, "the switch is over", func() bool { return n.Security() == bus.SecurityTLS })
			require.False(t, early.isServedAfter(""))
			require.True(t, fitting.isServedAfter(""))
		})
	}
}
