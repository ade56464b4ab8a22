package httpserver_test

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/rest"
)

// It is not parallel, since it lowers a limit of the whole process for a moment.
func TestConnectionsLeaveHalfOfALowFileLimitToTheStore(t *testing.T) {
	const files = 128
	store := resttest.New(t)
	var before syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: files, Max: before.Max}))
	server, addr := serve(t, httpserver.Config{Store: store})
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before))

	for range files {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
	}
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.Connections >= files/2 })
	_, err := newPlainClient(t, addr).Tables(t.Context())
	require.ErrorIs(t, err, rest.ErrUnreachable, "one more is closed at once")
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.Connections == files/2 })
}
