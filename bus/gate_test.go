package bus_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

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
