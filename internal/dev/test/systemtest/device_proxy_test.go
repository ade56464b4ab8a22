package systemtest_test

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// webProxy is a forward proxy that wants a password.
type webProxy struct {
	*httptest.Server

	// numUses counts the tunnels and the puts.
	numUses atomic.Int64

	mu      sync.Mutex // guards the fields below
	isDown  bool
	tunnels []net.Conn
}

func newWebProxy(t *testing.T) *webProxy {
	t.Helper()
	p := new(webProxy)
	transport := new(http.Transport)
	forward := &httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, Transport: transport,
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect || r.Method == http.MethodPut {
			p.numUses.Add(1)
		}
		switch {
		case r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("shop:secret")):
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Method == http.MethodConnect:
			p.tunnel(w, r)
		default:
			_ = http.NewResponseController(w).EnableFullDuplex()
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() {
		p.setDown(true)
		p.Close()
		transport.CloseIdleConnections()
	})
	return p
}

func (p *webProxy) url() string { return "http://shop:secret@" + p.Listener.Addr().String() }

// setDown closes all tunnels, and says whether to refuse new ones.
func (p *webProxy) setDown(isDown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.tunnels {
		_ = conn.Close()
	}
	p.isDown, p.tunnels = isDown, nil
}

func (p *webProxy) tunnel(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isDown {
		panic(http.ErrAbortHandler)
	}
	server, err := new(net.Dialer).DialContext(r.Context(), "tcp", r.Host)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	client, _, _ := http.NewResponseController(w).Hijack() // HTTP/1.1 supports it
	p.tunnels = append(p.tunnels, client, server)
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go relay(client, server)
	go relay(server, client)
}

func TestADeviceReachesItsClusterOnlyThroughItsWebProxy(t *testing.T) {
	t.Parallel()
	for _, hasTLS := range []bool{false, true} {
		ctx, proxy, cfg := testContext(t), newWebProxy(t), local(t, "a")
		if hasTLS {
			cfg.TLS = nodeCertificate(t)
		}
		n := open(t, cfg)
		createStock(t, n, "tea")
		following := kvnode.ReplicaConfig{
			Follow: []string{n.HTTPAddr()}, FollowTLS: kvnode.TLSFiles{CA: cfg.TLS.CA}, FollowProxy: proxy.url(), DataDir: t.TempDir(),
		}
		d := serveReplica(t, following)
		must(d.client.Modify(ctx, "stock", "tea", addStock(-3)))
		require.NoError(t, d.AwaitPending(ctx))
		awaitStock(t, "tea", 7, n, d)
		before := proxy.numUses.Load()
		must(d.client.Put(ctx, "stock", oneKey("rice", "{}"), rest.WithAck(kv.AckAll)))
		require.Greater(t, proxy.numUses.Load(), before, "forwarded requests use it too")
		require.NoError(t, d.Close(ctx))

		following.HTTP, following.FollowProxy = "127.0.0.1:0", strings.Replace(proxy.url(), "secret", "wrong", 1)
		refused := must(kvnode.OpenReplica(ctx, following))
		err := refused.AwaitPending(ctx)
		require.ErrorIs(t, err, kv.ErrBlocked)
		require.ErrorContains(t, err, "--follow-proxy")
		require.NotContains(t, err.Error(), "wrong")
		require.NoError(t, refused.Close(ctx))
	}
}
