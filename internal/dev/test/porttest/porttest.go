// Package porttest gives a test a loopback address that no other test is given meanwhile.
package porttest

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Reserve returns an address that refuses connections until the test listens on it.
//
// A port that was merely free could go to the next listener that asks for port 0. This one belongs
// to an open connection until the test ends. The system does not hand out such a port, but lets a
// listener have it by number.
func Reserve(tb testing.TB) string {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	defer func() { require.NoError(tb, l.Close()) }()
	dialed, err := new(net.Dialer).DialContext(tb.Context(), "tcp", l.Addr().String())
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, dialed.Close()) })
	accepted, err := l.Accept()
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, accepted.Close()) })
	return l.Addr().String()
}
