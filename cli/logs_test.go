package cli_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// serveAt serves the store at an address until end is called.
func serveAt(t *testing.T, store *resttest.Store, addr string) (at string, end func()) {
	t.Helper()
	server, err := httpserver.NewServer(httpserver.Config{Store: store})
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	return listener.Addr().String(), func() {
		require.NoError(t, server.Close(context.Background()))
		require.NoError(t, <-served)
	}
}

// awaitLine awaits a line.
func awaitLine(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	line, err := r.ReadString('\n')
	require.NoError(t, err)
	return line
}

func TestALogIsFollowedAcrossRestartsAndNoLineIsPrintedTwice(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	addr, end := serveAt(t, store, porttest.Reserve(t))
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, stdout := io.Pipe()
	errOut, stderr := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		code := cli.Run(ctx, []string{"kvnode", "plugin", "logs", "-f", "--addr", addr}, strings.NewReader(""), stdout, stderr)
		_, _ = stdout.Close(), stderr.Close()
		ended <- code
	}()
	lines, said := bufio.NewReader(out), bufio.NewReader(errOut)
	notef := func(text string) {
		store.Say(kv.LogLine{Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), SHA256: "ab", Level: "info", Text: text})
	}
	for _, text := range []string{"before", "before"} { // identical lines are not duplicates
		notef(text)
		require.Contains(t, awaitLine(t, lines), text)
	}
	for _, text := range []string{"once", "twice"} {
		end()
		require.Equal(t, "kvnode: the log stream was interrupted (closed); it resumes when the node responds again, or press Ctrl-C to stop\n", awaitLine(t, said))
		notef("while it was away")
		_, end = serveAt(t, store, addr)
		require.Contains(t, awaitLine(t, lines), "while it was away")
		notef(text)
		require.Contains(t, awaitLine(t, lines), text)
	}
	interrupt()
	rest, err := io.ReadAll(lines)
	require.NoError(t, err)
	require.Empty(t, rest)
	require.Zero(t, <-ended)
	end()
}

func TestTrapIsLoggedWithItsLocation(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	addr, end := serveAt(t, store, porttest.Reserve(t))
	defer end()
	store.Say(kv.LogLine{Node: "b", SHA256: "ab", Level: kv.LevelTrap, Text: "unreachable", Table: "carts", Key: "anna"})
	store.Say(kv.LogLine{SHA256: "ab", Level: kv.LevelTrap, Text: "unreachable", Table: "carts", Key: "bert"}) // of an earlier release
	out, _, code := run(t, []string{"plugin", "logs", "--addr", addr})
	require.Zero(t, code)
	require.Contains(t, out, "unreachable (table carts, key anna, at node b)\n")
	require.Contains(t, out, "unreachable (table carts, key bert)\n")
}

func TestFollowingALogStopsOnAPermanentError(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	_, err := store.InstallPlugin(t.Context(), "h", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	addr, end := serveAt(t, store, porttest.Reserve(t))
	errOut, stderr := io.Pipe()
	ended := make(chan int, 1)
	out, stdout := io.Pipe()
	go func() {
		code := cli.Run(t.Context(), []string{"kvnode", "plugin", "logs", "--follow", "h", "--addr", addr}, strings.NewReader(""), stdout, stderr)
		_, _ = stdout.Close(), stderr.Close()
		ended <- code
	}()
	all, err := store.Plugins(t.Context())
	require.NoError(t, err)
	store.Say(kv.LogLine{SHA256: all[0].SHA256, Level: "info", Text: "here"})
	require.Contains(t, awaitLine(t, bufio.NewReader(out)), "here")
	said := bufio.NewReader(errOut)
	end()
	require.Contains(t, awaitLine(t, said), "the log stream was interrupted (closed)")
	_, end = serveAt(t, resttest.New(t), addr) // another node: the plugin is not there
	defer end()
	require.Contains(t, awaitLine(t, said), "no such plugin")
	_, err = io.Copy(io.Discard, said)
	require.NoError(t, err)
	require.Equal(t, 3, <-ended)

	_, refused, code := run(t, []string{"plugin", "logs", "-f", "--addr", porttest.Reserve(t)})
	require.Equal(t, 5, code, "what has never answered is not waited for")
	require.NotContains(t, refused, "was interrupted")
}
