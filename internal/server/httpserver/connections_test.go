package httpserver_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

func TestAnExcessConnectionIsToldSoAndClosed(t *testing.T) {
	t.Parallel()
	addr := start(t, resttest.New(t), func(c *httpserver.Config) { c.MaxConnections = 1 })
	status, _ := dialWire(t, addr).ask(t, "GET /v1/tables")
	require.Equal(t, http.StatusOK, status)
	for path, want := range map[string]string{"/v1/tables": "1 connections are open", "/healthz": `"ok"`} {
		surplus := dialWire(t, addr)
		surplus.ask(t, "GET "+path)
		require.Contains(t, toEnd(t, surplus.in), want)
	}
}

func TestHeadersHaveALimit(t *testing.T) {
	t.Parallel()
	addr := start(t, resttest.New(t))
	for size, want := range map[int]int{1023 << 10: http.StatusOK, 1029 << 10: http.StatusRequestHeaderFieldsTooLarge} {
		status, _ := dialWire(t, addr).ask(t, "GET /healthz", "Cookie", strings.Repeat("x", size))
		require.Equal(t, want, status)
	}
}

// pipeListener accepts in-memory connections, which work with the fake clock of synctest.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestSilentClientsAreCutAndFillNeitherNodeNorLog(t *testing.T) {
	t.Parallel()
	store, own := resttest.New(t), newTestCA(t).node(t, "a")
	synctest.Test(t, func(t *testing.T) {
		log, listener := &syncBuffer{}, make(pipeListener)
		server, err := httpserver.NewServer(httpserver.Config{Store: store, TLS: own, MaxConnections: 2, Logger: slog.New(slog.NewTextHandler(log, nil))})
		require.NoError(t, err)
		go func() { _ = server.Serve(listener) }()
		var clients []net.Conn
		for range 200 {
			client, accepted := net.Pipe()
			listener <- accepted
			clients = append(clients, client)
		}
		synctest.Wait()
		require.Equal(t, 2+128, server.Load().Connections)
		began := time.Now()
		_, err = clients[0].Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Equal(t, 10*time.Second, time.Since(began))
		synctest.Wait()
		require.Zero(t, server.Load().Connections)
		require.Equal(t, 20+10, strings.Count(log.String(), "\n"))
		require.Contains(t, log.String(), "omitted=")
		require.NoError(t, server.Close(t.Context()))
	})
}

func TestABodyThatNoHandlerSeesHasItsTimeLimitToo(t *testing.T) {
	t.Parallel()
	for _, request := range []string{head("PUT", "k", "Expect: more", "Content-Length: 1"), "OPTIONS * HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			w, began := newHijackServer(t, httpserver.Config{}).dial(), time.Now()
			w.say(request)
			toEnd(t, w.in)
			require.Equal(t, time.Minute, time.Since(began).Truncate(time.Second))
		})
	}
}

func TestUnusedConnectionsOfStrangersGiveWayToNewOnes(t *testing.T) {
	t.Parallel()
	app, path := issuertest.New(t), filepath.Join(t.TempDir(), "users.yaml")
	own, hash := access.NewToken()
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, "users: [{name: root, admin: ['*'], tokens: [%q]}]\n%s", hash, app.Section("write: [t]")), 0o600))
	users, err := access.Open(path)
	require.NoError(t, err)
	store := resttest.New(t)
	_, err = store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	server, err := httpserver.NewServer(httpserver.Config{Store: store, Users: users, MaxConnections: 3})
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close(t.Context()) }()

	connect := func() net.Conn {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	isServed := func(conn net.Conn, path, token string) bool {
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", path, token)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // a watch has no end
		return err == nil && resp.StatusCode == http.StatusOK
	}
	trusted, watching, idle, eve := connect(), connect(), connect(), app.Token(t, "eve", nil)
	require.True(t, isServed(trusted, "/v1/tables/t", own))
	require.True(t, isServed(watching, "/v1/tables/t/watch", eve))
	require.True(t, isServed(idle, "/v1/tables/t", eve))

	anna := app.Token(t, "anna", nil)
	require.Eventually(t, func() bool { return isServed(connect(), "/v1/tables/t", anna) }, time.Minute, 50*time.Millisecond)
	require.False(t, isServed(idle, "/v1/tables/t", eve))
	require.True(t, isServed(trusted, "/v1/tables/t", own))
	_, err = store.Put(t.Context(), "t", []kv.KV{{Key: "k"}}, kv.WriteOptions{})
	require.NoError(t, err)
	_, err = watching.Read(make([]byte, 1))
	require.NoError(t, err)
}
