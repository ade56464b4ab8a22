package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// readyTimeout is how long a request waits for this node to become ready if there is no peer to
	// forward it to.
	readyTimeout = 5 * time.Second
	// peerDialTimeout limits connecting to a ready peer. The forwarded request itself has no
	// timeout.
	peerDialTimeout = 2 * time.Second
	// peerCheckInterval is how often a forwarded request checks that the peer is still connected to
	// the cluster.
	peerCheckInterval = time.Second
	// forwardBytes is the memory of a forwarded request: a second connection, and a buffer for each
	// direction. The bodies are streamed.
	forwardBytes = 80 << 10
)

func newPeerTransport(config Config) *http.Transport {
	dialer := &net.Dialer{Timeout: peerDialTimeout}
	transport := &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, ExpectContinueTimeout: httpwire.ContinueTimeout}
	if config.TLS == nil {
		return transport
	}
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		secured := tls.Dialer{NetDialer: dialer, Config: config.TLS.Client()}
		if !config.RequireClientCert {
			secured.Config.GetClientCertificate = nil // the node's certificate must not admit clients that showed none
		}
		return secured.DialContext(ctx, network, addr)
	}
	return transport
}

// peerFor returns a ready peer to which the request can be forwarded with the client's own
// credentials. ok is false if no peer is ready, and in three more cases:
//
//   - The request is for a local table, of which the peer has other keys.
//   - The client logged in by certificate, which cannot be forwarded.
//   - Only one of the two nodes uses TLS. A request that arrived encrypted must not continue in the
//     clear, and a node without TLS has no CA to verify the peer.
func (s *Server) peerFor(r *http.Request) (scheme, addr string, ok bool) {
	addr, ok = s.gateway.ReadyPeer()
	if !ok || s.isForLocalTable(r) {
		return "", "", false
	}
	return s.routeTo(r, addr)
}

// routeTo splits the address of a member. ok is false in the last two cases of peerFor.
func (s *Server) routeTo(r *http.Request, memberAddr string) (scheme, addr string, ok bool) {
	if s.config.Users != nil && r.Header.Get("Authorization") == "" {
		return "", "", false
	}
	if addr, ok := strings.CutPrefix(memberAddr, "https://"); ok {
		return "https", addr, s.config.TLS != nil
	}
	return "http", memberAddr, s.config.TLS == nil
}

func (s *Server) isForLocalTable(r *http.Request) bool {
	return s.node != nil && s.node.IsLocalTable(r.PathValue("table"))
}

// isMisdirected reports whether a peer that is not ready has forwarded a request for its own local
// table, because it does not know the table yet.
func (s *Server) isMisdirected(r *http.Request) bool {
	return r.Header[httpwire.HeaderProxied] != nil && // cheaper than Get, and this runs for every request
		r.Header.Get(httpwire.HeaderProxied) != "" && r.Header.Get(httpwire.HeaderReplica) == "" && s.isForLocalTable(r)
}

// forward proxies a request to a ready peer while this node is not ready. Without a suitable peer
// it serves a strong table itself, and otherwise waits briefly for this node. A request is forwarded
// at most once, so two nodes that each believe the other is ready cannot loop.
func (s *Server) forward(w *responseWriter, r *http.Request, rt route) error {
	if r.Header.Get(httpwire.HeaderProxied) != "" {
		return kv.ErrNotReady
	}
	scheme, addr, ok := s.peerFor(r)
	if !ok && s.servesWhileNotReady(r, rt) {
		return rt.handle(w, r)
	}
	if !ok {
		ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
		defer cancel()
		if err := s.gateway.AwaitReady(ctx); err != nil {
			return err
		}
		return rt.handle(w, r)
	}
	if err := w.memory.Grow(forwardBytes); err != nil {
		return err
	}
	ctx, cancel := whileConnected(r.Context(), s.gateway, addr)
	defer cancel()
	switch err := s.proxy(w, r.WithContext(ctx), url.URL{Scheme: scheme, Host: addr}, s.peers, refuseNotOwner); {
	case errors.Is(err, kv.ErrNotReady):
		return err
	case err != nil:
		s.fail(r.Context(), w, peerFailed(rt, addr, err))
	}
	return nil
}

// proxy passes a request to another node, and its response back. The URL gives the scheme and the
// host, unless the transport chooses them. inspect may be nil. If it or the transport fails, proxy
// returns that error and has written nothing.
func (s *Server) proxy(w *responseWriter, r *http.Request, to url.URL, transport http.RoundTripper, inspect func(*http.Response) error) (err error) {
	if r.Method == http.MethodPut {
		w.allowLongBody() // it may be for a content table; otherwise the peer sets a deadline
	}
	w.Header().Del("Cache-Control") // the peer sets these
	w.Header().Del("X-Accel-Buffering")
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			// Keep the path and its percent-encoding unchanged, because a key may contain anything.
			p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = to.Scheme, to.Host, ""
			p.Out.Header.Set(httpwire.HeaderProxied, "1")
			// With either header in canonical form, net/http would resend a POST whose response was
			// lost, which could apply it twice.
			p.Out.Header.Del("Idempotency-Key")
			p.Out.Header.Del("X-Idempotency-Key")
			p.Out.Header[httpwire.HeaderIdempotencyKeyLower] = p.In.Header[httpwire.HeaderIdempotencyKey]
			// The origin and the host were checked here. The peer has another host name, so it would
			// see every page as cross-origin.
			p.Out.Header.Del("Origin")
			p.Out.Header.Del("Sec-Fetch-Site")
			p.SetXForwarded()
		},
		ErrorHandler:   func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
		ModifyResponse: inspect,
		Transport:      transport,
		ErrorLog:       s.http.ErrorLog,
	}
	proxy.ServeHTTP(w, withoutChecksum(r))
	return err
}

// peerFailed is the error of a forwarded request that got no response. Only a write is left in doubt.
func peerFailed(rt route, addr string, cause error) error {
	if rt.readOnly {
		return fmt.Errorf("%w (%s: %w)", rest.ErrPeerFailed, addr, cause)
	}
	return fmt.Errorf("%w; a write may have been applied (%s: %w)", rest.ErrPeerFailed, addr, cause)
}

// whileConnected returns a context that is canceled when the member with this HTTP address
// disconnects from the cluster. The client cannot detect a frozen peer itself, because this node
// answers its health checks.
func whileConnected(ctx context.Context, g *gateway.Gateway, addr string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for wait.Sleep(ctx, peerCheckInterval) {
			if isDisconnected(ctx, g, addr) {
				cancel(errors.New("it is not connected to the cluster"))
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		polling.Wait()
	}
}

func isDisconnected(ctx context.Context, g *gateway.Gateway, addr string) bool {
	members := slices.DeleteFunc(slices.Clone(g.Members(ctx)), func(m kv.Member) bool { return strings.TrimPrefix(m.HTTP, "https://") != addr })
	return len(members) > 0 && !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Connected })
}
