package httpserver_test

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

// silent returns an address that neither accepts nor refuses connections, because its backlog is
// full.
func silent(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	require.NoError(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	require.NoError(t, syscall.Listen(fd, 0))
	name, err := syscall.Getsockname(fd)
	require.NoError(t, err)
	addr := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: name.(*syscall.SockaddrInet4).Port}).String()
	for dialer := (&net.Dialer{Timeout: 300 * time.Millisecond}); err == nil; {
		var conn net.Conn
		if conn, err = dialer.DialContext(t.Context(), "tcp", addr); err == nil {
			t.Cleanup(func() { _ = conn.Close() })
		}
	}
	return addr
}

func TestPeerThatCannotBeReachedIsNotWaitedForLong(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	store.SetReady(false, silent(t))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	_, err := newPlainClient(t, addr).Tables(ctx)
	require.ErrorIs(t, err, rest.ErrPeerFailed)
}
