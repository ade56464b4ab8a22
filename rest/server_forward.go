package rest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/kv"
)

const (
	// readyTimeout is how long a request waits for a node that is not ready and knows nobody who is.
	readyTimeout = 5 * time.Second
	// peerDialTimeout is how long a ready peer may take to be reached. From then on the request ends when its work is done or its client is gone.
	peerDialTimeout = 2 * time.Second
	// peerCheckInterval is how often a request that was passed on checks that the peer is still connected.
	peerCheckInterval = time.Second
)

func newPeerTransport(config Config) *http.Transport {
	dialer := &net.Dialer{Timeout: peerDialTimeout}
	transport := &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute}
	if config.TLS == nil {
		return transport
	}
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		secured := tls.Dialer{NetDialer: dialer, Config: config.TLS.Client()}
		if !config.RequireClientCert {
			secured.Config.GetClientCertificate = nil // it must not open a peer to clients who have shown none
		}
		return secured.DialContext(ctx, network, addr)
	}
	return transport
}

// peerFor returns the ready peer to which a request can go with its client's own credentials. A certificate cannot be passed on, what came
// with TLS does not go on without, and a node without TLS has no authority to verify a peer by.
func (s *Server) peerFor(r *http.Request) (scheme, addr string, ok bool) {
	addr, ok = s.gateway.ReadyPeer()
	if !ok || s.config.Users != nil && r.Header.Get("Authorization") == "" {
		return "", "", false
	}
	if addr, ok := strings.CutPrefix(addr, "https://"); ok {
		return "https", addr, s.config.TLS != nil
	}
	return "http", addr, s.config.TLS == nil
}

// forward lets a ready peer answer while this node is not ready. Without one the request waits for a moment until this node is. A request that was passed
// on once already ends here: two nodes that each take the other for ready must not play ball with it.
func (s *Server) forward(w *responseWriter, r *http.Request, rt route) error {
	if r.Header.Get(headerProxied) != "" {
		return kv.ErrNotReady
	}
	scheme, addr, ok := s.peerFor(r)
	if !ok {
		ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
		defer cancel()
		if err := s.gateway.AwaitReady(ctx); err != nil {
			return err
		}
		return rt.handle(w, r)
	}
	w.Header().Del("Cache-Control") // the peer says it
	w.Header().Del("X-Accel-Buffering")
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			// The path stays as it is, percent-encoding included: keys may hold anything.
			p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = scheme, addr, ""
			p.Out.Header.Set(headerProxied, "1")
			// With one of these net/http would send a POST again whose answer was lost, and so count twice.
			p.Out.Header.Del("Idempotency-Key")
			p.Out.Header.Del("X-Idempotency-Key")
			p.Out.Header[headerIdempotencyKeyLower] = p.In.Header[headerIdempotencyKey]
			// The page was judged here; to the peer, which has another name, every page is foreign.
			p.Out.Header.Del("Origin")
			p.Out.Header.Del("Sec-Fetch-Site")
			p.SetXForwarded()
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) {
			s.fail(w, peerFailed(rt, addr, err))
		},
		Transport: s.peers,
		ErrorLog:  s.http.ErrorLog,
	}
	ctx, cancel := whileConnected(r.Context(), w.store(), addr)
	defer cancel()
	proxy.ServeHTTP(w, r.WithContext(ctx))
	return nil
}

// peerFailed is the error of a forwarded request that got no response. Only a write is left in doubt.
func peerFailed(rt route, addr string, cause error) error {
	if rt.readOnly {
		return fmt.Errorf("%w (%s: %w)", ErrPeerFailed, addr, cause)
	}
	return fmt.Errorf("%w; a write may have been applied (%s: %w)", ErrPeerFailed, addr, cause)
}

// whileConnected returns a context that ends when the cluster loses the member with this HTTP address. The
// client cannot notice that the member is frozen, since this node answers its health checks.
func whileConnected(ctx context.Context, store gateway.View, addr string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(peerCheckInterval):
				if isDisconnected(ctx, store, addr) {
					cancel(errors.New("it is not connected to the cluster"))
				}
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		polling.Wait()
	}
}

func isDisconnected(ctx context.Context, store gateway.View, addr string) bool {
	members, _ := store.Members(ctx) // without them the request goes on
	members = slices.DeleteFunc(slices.Clone(members), func(m kv.Member) bool { return strings.TrimPrefix(m.HTTP, "https://") != addr })
	return len(members) > 0 && !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Connected })
}
