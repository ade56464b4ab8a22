package httpserver_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// page is a client that speaks HTTP/2, and logs in as root unless a request has a token.
type page struct {
	*guarded

	addr      string
	tls       *tls.Config
	transport *http.Transport
	numDials  atomic.Int64
}

func openPage(t *testing.T, change ...func(*httpserver.Config)) *page {
	t.Helper()
	g, ca := newGuarded(t, "write: [t]"), newTestCA(t)
	p := &page{guarded: g, tls: ca.trusting(t, "root", ca.client(t, "root", time.Hour)).Client()}
	p.addr = start(t, g, append(change, g.users, func(c *httpserver.Config) { c.TLS = ca.node(t, "a") })...)
	p.transport = &http.Transport{
		TLSClientConfig: p.tls, ForceAttemptHTTP2: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			p.numDials.Add(1)
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err == nil {
				t.Cleanup(func() { _ = conn.Close() })
			}
			return conn, err
		},
	}
	return p
}

func (p *page) send(t *testing.T, method, target string, body io.Reader, headers ...string) (status int, _ *bufio.Reader) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "https://"+p.addr+target, body)
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}
	resp, err := p.transport.RoundTrip(req) //nolint:bodyclose // the connection is closed
	require.NoError(t, err)
	require.Equal(t, 2, resp.ProtoMajor)
	return resp.StatusCode, bufio.NewReader(resp.Body)
}

func (p *page) watch(t *testing.T, headers ...string) *bufio.Reader {
	t.Helper()
	status, lines := p.send(t, http.MethodGet, "/v1/tables/t/watch", nil, headers...)
	require.Equal(t, http.StatusOK, status)
	awaitLine(t, lines, "ready")
	return lines
}

func awaitLine(t *testing.T, lines *bufio.Reader, part string) {
	t.Helper()
	for line := ""; !strings.Contains(line, part); {
		var err error
		line, err = lines.ReadString('\n')
		require.NoError(t, err)
	}
}

func TestOneConnectionCarriesWatchesAndRequests(t *testing.T) {
	t.Parallel()
	p := openPage(t)
	var watches []*bufio.Reader
	for range 10 {
		watches = append(watches, p.watch(t))
	}
	for range 2 * httpserver.HijackAfter {
		status, _ := p.send(t, http.MethodPut, "/v1/tables/t/keys/news", strings.NewReader("v"))
		require.Equal(t, http.StatusOK, status)
	}
	for _, lines := range watches {
		awaitLine(t, lines, "news")
	}
	large := strings.Repeat("x", 3<<20)
	p.send(t, http.MethodPut, "/v1/tables/payroll/keys/large", strings.NewReader(large))
	_, body := p.send(t, http.MethodGet, "/v1/tables/payroll/keys/large", nil)
	require.Len(t, toEnd(t, body), len(large))
	require.EqualValues(t, 1, p.numDials.Load())
}

func TestTheLossOfARightEndsOnlyItsStreams(t *testing.T) {
	t.Parallel()
	p := openPage(t)
	ofRoot, ofAnna := p.watch(t), p.watch(t, p.bearer()...)
	p.hash = "sha256:" + strings.Repeat("0", 64)
	p.give(t, "write: [t]")
	require.Contains(t, toEnd(t, ofAnna), "unauthenticated")
	p.send(t, http.MethodPut, "/v1/tables/t/keys/news", strings.NewReader("v"))
	awaitLine(t, ofRoot, "news")
	require.EqualValues(t, 1, p.numDials.Load())
}

func TestAnIdleStreamOutlastsItsWriteTimeout(t *testing.T) {
	t.Parallel()
	p := openPage(t, func(c *httpserver.Config) { c.RequestTimeout, c.Heartbeat = 400*time.Millisecond, time.Second })
	awaitLine(t, p.watch(t), "heartbeat")
}

func TestStreamsCountAsConnections(t *testing.T) {
	t.Parallel()
	p := openPage(t, func(c *httpserver.Config) { c.MaxConnections = 2 })
	ofRoot, ofAnna := p.watch(t), p.watch(t, p.bearer()...)
	status, body := p.send(t, http.MethodGet, "/v1/tables/t/keys/k", nil)
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Contains(t, toEnd(t, body), "2 connections")

	p.give(t, "read: []")
	toEnd(t, ofAnna)
	status, _ = p.send(t, http.MethodPut, "/v1/tables/t/keys/news", strings.NewReader("v"))
	require.Equal(t, http.StatusOK, status)
	awaitLine(t, ofRoot, "news")
	require.EqualValues(t, 1, p.numDials.Load())
}

func TestAWatchProtectsNoStreamsWithoutALogin(t *testing.T) {
	t.Parallel()
	app, path, ca := issuertest.New(t), filepath.Join(t.TempDir(), "users.yaml"), newTestCA(t)
	_, hash := access.NewToken()
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, "users: [{name: root, admin: ['*'], tokens: [%q]}]\n%s", hash, app.Section("write: [t]")), 0o600))
	users, err := access.Open(path)
	require.NoError(t, err)
	const numConnections = 10
	addr := start(t, newGuarded(t, "read: []"), func(c *httpserver.Config) {
		c.Users, c.TLS, c.MaxConnections = users, ca.node(t, "a"), numConnections
		c.Console = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) })
	})
	connect := func() *page {
		return &page{addr: addr, transport: &http.Transport{
			TLSClientConfig: ca.trusting(t, "client", certs.Pair{}).Client(), ForceAttemptHTTP2: true,
			HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		}}
	}
	eve := connect()
	eve.watch(t, "Authorization", "Bearer "+app.Token(t, "eve", nil))
	for range numConnections - 1 {
		eve.send(t, http.MethodGet, "/ui/unread", nil)
	}
	status, _ := connect().send(t, http.MethodGet, "/v1/tables/t", nil, "Authorization", "Bearer "+app.Token(t, "anna", nil))
	require.Equal(t, http.StatusOK, status)
}

func TestARefusedStreamKeepsNoMemoryForItsBody(t *testing.T) {
	t.Parallel()
	memory := memlimit.New(64 << 20)
	p := openPage(t, func(c *httpserver.Config) {
		c.Memory = memory
		c.Console = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) })
	})
	for range 100 {
		unsent, _ := io.Pipe()
		p.send(t, http.MethodGet, "/ui/unread", unsent)
	}
	status, _ := p.send(t, http.MethodPut, "/v1/tables/t/keys/k", strings.NewReader(strings.Repeat("x", 100_000)))
	require.Equal(t, http.StatusOK, status)
}

func TestAStalledStreamIsEndedAlone(t *testing.T) {
	t.Parallel()
	p := openPage(t, func(c *httpserver.Config) { c.RequestTimeout, c.MaxRequests = 400*time.Millisecond, 1 })
	_, err := p.Put(t.Context(), "payroll", []kv.KV{{Key: "large", Value: make([]byte, 1<<20)}}, kv.WriteOptions{})
	require.NoError(t, err)
	lines := p.watch(t)
	_, unread := p.send(t, http.MethodGet, "/v1/tables/payroll/keys/large", nil)
	unsent, _ := io.Pipe()
	status := http.StatusServiceUnavailable
	for status == http.StatusServiceUnavailable { // until the download has lost the only slot
		status, _ = p.send(t, http.MethodGet, "/v1/tables/t/keys/k", nil)
	}
	_, err = io.ReadAll(unread)
	require.ErrorContains(t, err, "stream error")
	status, _ = p.send(t, http.MethodPut, "/v1/tables/t/keys/k", unsent)
	require.Equal(t, http.StatusBadRequest, status)
	p.put(t, "t", "news")
	awaitLine(t, lines, "news")
}

func TestTheGoClientKeepsHTTP1(t *testing.T) {
	t.Parallel()
	p := openPage(t)
	p.watch(t) // the transport adds HTTP/2 to the configuration
	require.Contains(t, p.tls.NextProtos, "h2")
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{p.addr}, TLS: p.tls})
	require.NoError(t, err)
	defer client.Close()
	for _, ctx := range []context.Context{t.Context(), httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{})} {
		_, err = client.Get(ctx, "t", "k")
		require.NoError(t, err)
	}
}

func TestCloseEndsTheStreamsOfHTTP2(t *testing.T) {
	t.Parallel()
	g, ca := newGuarded(t, "read: [t]"), newTestCA(t)
	server, err := httpserver.NewServer(httpserver.Config{Store: g, TLS: ca.node(t, "a")})
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = server.Serve(listener) })
	transport := &http.Transport{TLSClientConfig: ca.trusting(t, "client", certs.Pair{}).Client(), ForceAttemptHTTP2: true}
	lines := (&page{addr: listener.Addr().String(), transport: transport}).watch(t)
	require.Equal(t, 1, server.Load().Connections)
	require.NoError(t, server.Close(t.Context()))
	require.Contains(t, toEnd(t, lines), "closed")
}
