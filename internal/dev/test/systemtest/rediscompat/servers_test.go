package rediscompat_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// testTimeout bounds every wait. It is not a measure of speed.
const testTimeout = 2 * time.Minute

// server is the address of a node or of Redis.
type server struct{ network, address string }

func (s server) dial(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, s.network, s.address)
}

func forEachConsistency(t *testing.T, test func(*testing.T, kv.Consistency)) {
	t.Helper()
	for _, consistency := range []kv.Consistency{kv.Eventual, kv.Strong} {
		t.Run(string(consistency), func(t *testing.T) {
			t.Parallel()
			test(t, consistency)
		})
	}
}

// startNode starts a node whose database 0 has a given consistency.
func startNode(t *testing.T, consistency kv.Consistency) server {
	t.Helper()
	const anyPort = "127.0.0.1:0"
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	n, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: anyPort, Route: anyPort, RESP: anyPort, DataDir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(ctx))) })
	require.Eventually(t, func() bool {
		_, err := n.CreateTable(ctx, "0", kv.TableOptions{Type: kv.Redis, Consistency: consistency})
		return err == nil || errors.Is(err, kv.ErrTableExists)
	}, testTimeout, 5*time.Millisecond)
	return server{"tcp", n.RESPAddr()}
}

// startRedis starts Redis on a Unix socket. Other versions than 7.0 have other error texts.
func startRedis(t *testing.T) server {
	t.Helper()
	version, err := exec.CommandContext(t.Context(), "redis-server", "--version").Output()
	if !strings.Contains(string(version), "v=7.0.") {
		testsize.Pick(t.Skipf, t.Fatalf)("this test needs redis-server 7.0, as in Debian 12; found %q, error: %v", version, err)
	}
	dir, err := os.MkdirTemp("", "redis") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	s := server{"unix", filepath.Join(dir, "socket")}
	process := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", s.address, "--dir", dir, "--save", "")
	require.NoError(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() }) // the end of the context has killed it
	require.Eventually(t, func() bool {
		socket, err := s.dial(t.Context())
		return err == nil && socket.Close() == nil
	}, testTimeout, 5*time.Millisecond)
	return s
}
