package httpserver_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// guarded is a store with the tables t and payroll, and the users root, by certificate, and anna,
// by token.
type guarded struct {
	*resttest.Store

	guard             *access.Guard
	path, token, hash string
}

func newGuarded(tb testing.TB, rights string) *guarded {
	tb.Helper()
	g := &guarded{Store: resttest.New(tb), path: filepath.Join(tb.TempDir(), "users.yaml")}
	g.token, g.hash = access.NewToken()
	g.give(tb, rights)
	var err error
	g.guard, err = access.Open(g.path)
	require.NoError(tb, err)
	for _, name := range []string{"t", "payroll"} {
		_, err := g.CreateTable(tb.Context(), name, kv.TableOptions{})
		require.NoError(tb, err)
		g.put(tb, name, "k")
	}
	return g
}

// give replaces anna's rights.
func (g *guarded) give(tb testing.TB, rights string) {
	tb.Helper()
	text := fmt.Appendf(nil, "users: [{name: root, certificate: true, admin: ['*']}, {name: anna, tokens: [%q], %s}]", g.hash, rights)
	require.NoError(tb, os.WriteFile(g.path, text, 0o600))
	require.NoError(tb, g.guard.Reload())
}

func (g *guarded) put(tb testing.TB, table, key string) {
	tb.Helper()
	_, err := g.Put(tb.Context(), table, []kv.KV{{Key: key, Value: []byte("v")}}, kv.WriteOptions{})
	require.NoError(tb, err)
}

func (g *guarded) users(c *httpserver.Config) { c.Users = g.guard }

func (g *guarded) bearer() []string { return []string{"Authorization", "Bearer " + g.token} }

// wire is one connection.
type wire struct {
	net.Conn

	in *bufio.Reader
}

func dialWire(t *testing.T, addr string) wire {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(50*time.Second)))
	return wire{conn, bufio.NewReader(conn)}
}

// ask sends the head of a request, whose headers are pairs.
func (w wire) ask(t *testing.T, request string, headers ...string) (status int, body io.Reader) {
	t.Helper()
	lines := []string{request + " HTTP/1.1", "Host: localhost"}
	for i := 0; i < len(headers); i += 2 {
		lines = append(lines, headers[i]+": "+headers[i+1])
	}
	_, err := io.WriteString(w, strings.Join(lines, "\r\n")+"\r\n\r\n")
	require.NoError(t, err)
	resp, err := http.ReadResponse(w.in, nil) //nolint:bodyclose // the connection is closed
	require.NoError(t, err)
	return resp.StatusCode, resp.Body
}

func toEnd(t *testing.T, r io.Reader) string {
	t.Helper()
	all, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(all)
}

func TestARefusedLoginSaysHowToLogInAndRepeatsNoSecret(t *testing.T) {
	t.Parallel()
	g, log := newGuarded(t, "read: [t]"), &syncBuffer{}
	addr := start(t, g, g.users, func(c *httpserver.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
	basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }
	for _, header := range []string{"", "Bearer", "Bearer hunter2", "hunter2", "Basic hunter2", basic("anna:hunter2"), basic("hunter2:")} {
		got := do(t, addr, "GET", "/v1/tables/t/keys/k", "", "Authorization", header, "Kvnode-Proxied", "1", "X-Forwarded-User", "root")
		require.Equal(t, "unauthenticated", got.code(t), header)
		require.Len(t, got.header.Values("WWW-Authenticate"), 2)
		require.NotContains(t, got.body+log.String(), "hunter2")
	}
	require.Contains(t, log.String(), `msg="login refused" from=127.0.0.1`)
	for _, header := range []string{"bearer  " + g.token, basic("anna:" + g.token)} {
		require.Equal(t, "v", do(t, addr, "GET", "/v1/tables/t/keys/k", "", "Authorization", header).body)
	}
	require.Equal(t, "v", do(t, start(t, g), "GET", "/v1/tables/t/keys/k", "", "Authorization", "for a proxy").body, "without users")
}

func TestAReloadEndsWhatHasLostItsRight(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: ['*']")
	addr := start(t, g, g.users)
	_, stays := dialWire(t, addr).ask(t, "GET /v1/tables/t/watch", g.bearer()...)
	_, watch := dialWire(t, addr).ask(t, "GET /v1/tables/payroll/watch", g.bearer()...)
	_, logs := dialWire(t, addr).ask(t, "GET /v1/logs?follow=true", g.bearer()...)
	idle, upload := dialWire(t, addr), dialWire(t, addr)
	idle.ask(t, "GET /v1/tables/t/keys/k", g.bearer()...)
	status, _ := upload.ask(t, "PUT /v1/tables/t/keys/late", append(g.bearer(), "Content-Length", "1", "Expect", "100-continue")...)
	require.Equal(t, http.StatusContinue, status)

	g.give(t, "read: [t]")
	g.put(t, "payroll", "after")
	g.put(t, "t", "after")
	last := toEnd(t, watch)
	require.Contains(t, last, `"code":"forbidden"`)
	require.NotContains(t, last, "after")
	require.Contains(t, toEnd(t, logs), `"code":"forbidden"`)
	require.Contains(t, toEnd(t, upload.in), `"code":"forbidden"`)
	for lines := bufio.NewScanner(stays); !strings.Contains(lines.Text(), "after"); {
		require.True(t, lines.Scan())
	}

	_, g.hash = access.NewToken()
	g.give(t, "read: [t]")
	require.Contains(t, toEnd(t, stays), `"code":"unauthenticated"`)
	require.Equal(t, "v", toEnd(t, idle.in))
}

func TestWhatIsHiddenIsAnsweredAsWhatIsNotThere(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "admin: [t]")
	bare := resttest.New(t)
	_, err := g.InstallPlugin(t.Context(), "payroll", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	g.AddConflict(kv.Conflict{ID: "a1", Table: "payroll", Key: "k", Open: true})
	for _, store := range []*resttest.Store{g.Store, bare} {
		store.AddConflict(kv.Conflict{ID: "a2", Table: "t", Key: "k"})
	}
	with, without := start(t, g, g.users), start(t, bare, g.users)
	for request, status := range map[string]int{
		"GET /v1/conflicts?limit=1": 200, "GET /v1/conflicts/a": 200, "GET /v1/plugins": 200,
		"GET /v1/conflicts/a1": 404, `POST /v1/conflicts/a1/resolve {"delete":true}`: 404, `POST /v1/replay {"id":"a1","table":"t"}`: 404, "GET /v1/plugins/payroll": 404,
		"GET /v1/conflicts?table=payroll": 403, "POST /v1/replay {}": 403, "GET /v1/backup?tables=t,payroll": 403, "GET /v1/backup?tables=,": 403,
		"GET /v1/tables/payroll": 403, "HEAD /v1/tables/%70ayroll/keys/k": 403, "GET /v1/backup?tables=t&tables=payroll": 400,
	} {
		words := strings.Split(request+" ", " ")
		got := do(t, with, words[0], words[1], words[2], g.bearer()...)
		require.Equal(t, status, got.status, request)
		require.Equal(t, do(t, without, words[0], words[1], words[2], g.bearer()...).body, got.body, request)
	}
	require.Contains(t, do(t, with, "GET", "/v1/cluster/status", "", g.bearer()...).body, `"tables":1,"keys":1,`)

	_, err = g.Activate(t.Context(), "t", "payroll")
	require.NoError(t, err)
	require.Contains(t, do(t, with, "GET", "/v1/plugins", "", g.bearer()...).body, `"tables":["t"]`)
}

func TestRefusalsAreCountedAndMetricsCanBeOpen(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "requests_per_second: 1")
	server, err := httpserver.NewServer(httpserver.Config{Store: g, Users: g.guard, OpenMetrics: true, Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})})
	require.NoError(t, err)
	ask := func(path, token string) (int, string) {
		w, r := newRecorder(), newRequest(t, "GET", path)
		r.Header.Set("Authorization", "Bearer "+token)
		server.ServeHTTP(w, r)
		return w.Code, w.Header().Get("Retry-After")
	}
	status, retry := ask("/metrics", "")
	require.Equal(t, http.StatusOK, status)
	ask("/v1/tables", "")
	ask("/v1/tables/t", g.token)
	for i := 0; status == http.StatusOK && i < 100; i++ {
		status, retry = ask("/v1/tables", g.token)
	}
	require.Equal(t, http.StatusTooManyRequests, status)
	require.Equal(t, "1", retry)
	require.Equal(t, httpserver.Load{Unauthenticated: 1, Forbidden: 1, Throttled: 1}, server.Load())
}
