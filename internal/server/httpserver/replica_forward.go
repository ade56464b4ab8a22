package httpserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// maxCoreClients bounds the cached clients, since the addresses of cores change over time.
const maxCoreClients = 64

var errCertificateLogin = fmt.Errorf("%w: a read replica cannot pass on a login by certificate, so that can only read its copy: "+
	"use a token or a password, or connect to a node", access.ErrForbidden)

var errLoginForCore = fmt.Errorf("%w: this request is forwarded to the cluster, which needs the client's own token or password: "+
	"a read replica or device does not lend its login", access.ErrUnauthenticated)

// forwardedRequest is one request on its way from a replica to a core. It is the transport of its
// proxy.
type forwardedRequest struct {
	replica *replicaServer
	verb    gateway.Verb
	// replicaHeader is the value of httpwire.HeaderReplica.
	replicaHeader string
	// isRead says that the request changes nothing, and so needs no sync.
	isRead bool
	// awaitsCopy is that of the route.
	awaitsCopy bool
	// table is the one that a write changes, or empty for any.
	table string
	// core is where the request was sent. If it is set beforehand, no other core is tried.
	core follower.Core
	// inspect, if not nil, sees the response before the client does.
	inspect func(*http.Response) error
}

// forwarding returns a handler that forwards a route's requests.
func (s *replicaServer) forwarding(verb gateway.Verb, rt route) handler {
	return func(w *responseWriter, r *http.Request) error {
		return s.forward(w, r, &forwardedRequest{verb: verb, isRead: rt.readOnly, awaitsCopy: rt.awaitsCopy, table: r.PathValue("table")})
	}
}

// forward proxies a request with the client's own credentials. Before it passes on the response to a
// write, it waits until the copy has the write. It also waits after an error: the write may have been
// applied, and after a conflict the client's retry would read the same old version.
func (s *replicaServer) forward(w *responseWriter, r *http.Request, f *forwardedRequest) error {
	wantsSync, err := boolParam(r, httpwire.ParamSync)
	switch {
	case err != nil:
		return err
	case s.server.config.Users != nil && r.Header.Get("Authorization") == "":
		return errCertificateLogin
	}
	f.replica, f.replicaHeader = s, s.replicaHeaderFor(w, r, f.verb)
	return s.server.proxy(w, r, url.URL{}, f, func(resp *http.Response) error {
		if resp.StatusCode == http.StatusUnauthorized && r.Header.Get("Authorization") == "" {
			return errLoginForCore // the core's "this node has users" would seem to be about the replica
		}
		if !f.isRead && (wantsSync || !hasParam(r, httpwire.ParamSync)) && !s.follower.SyncWrite(r.Context(), f.core, f.table) {
			resp.Header.Set(httpwire.HeaderLate, "true")
		}
		if f.awaitsCopy && resp.StatusCode == http.StatusOK {
			return s.follower.SyncEdits(r.Context(), f.core, f.table)
		}
		if f.inspect == nil {
			return nil
		}
		return f.inspect(resp)
	})
}

// replicaHeaderFor returns the value of httpwire.HeaderReplica. The core has to check the client's login if the replica
// cannot enforce its own users for the verb, or if it has none and presents its certificate.
func (s *replicaServer) replicaHeaderFor(w *responseWriter, r *http.Request, verb gateway.Verb) string {
	isLimited := verb.NeedsView() && w.user.Check(access.Everywhere(access.Admin)) != nil ||
		w.user.IsEndUser() || verb.TakesPrefixes() && w.user.Check(verb.Right(r.PathValue("table"))) != nil
	isUnchecked := s.server.config.Users == nil && r.Header.Get("Authorization") != "" && s.hasCertificate
	if isLimited || isUnchecked {
		return httpwire.ReplicaNeedsUsers
	}
	return httpwire.ReplicaForwards
}

// RoundTrip implements http.RoundTripper. After a failure it waits for the replica's next core and
// tries that, but only if the request was never sent, or is a read without a body.
func (f *forwardedRequest) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set(httpwire.HeaderReplica, f.replicaHeader) // the request is the proxy's own copy
	if f.core != (follower.Core{}) {
		resp, _, err := f.send(r)
		return resp, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	var err error
	if d := f.replica.device; d != nil {
		f.core, err = d.AwaitCore(ctx, f.table)
		err = f.replica.explainOffline(r, f.table, err)
	} else {
		f.core, err = f.replica.follower.AwaitCore(ctx)
	}
	if err != nil {
		return nil, withoutCause(err)
	}
	for {
		resp, wasSent, failure := f.send(r)
		if mayRepeat := !wasSent || f.isRead && r.Body == nil; failure == nil || !mayRepeat {
			return resp, failure
		}
		if f.core, err = f.replica.follower.AwaitOtherCore(ctx, f.core); err != nil {
			return nil, failure
		}
	}
}

// send makes one attempt.
func (f *forwardedRequest) send(r *http.Request) (_ *http.Response, wasSent bool, _ error) {
	client, err := f.replica.clients.get(f.core.Addr, r.Header.Get("Authorization") != "")
	if err != nil {
		return nil, false, err
	}
	var hasConnection atomic.Bool
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { hasConnection.Store(true) }})
	switch resp, err := client.Relay(ctx, r); {
	case err == nil:
		return resp, true, nil
	case !hasConnection.Load():
		return nil, false, reword.As("replica not ready: it cannot connect to its node, so nothing was sent: "+err.Error(), kv.ErrNotReady)
	case f.isRead:
		return nil, true, reword.As("the replica's node did not answer: "+err.Error(), rest.ErrPeerFailed)
	default:
		return nil, true, reword.As("the replica's node did not answer, and the write may have been applied: "+err.Error(), rest.ErrPeerFailed)
	}
}

// coreClients caches the clients that carry forwarded requests. They have no login of their own. It is
// safe for concurrent use.
type coreClients struct {
	currentTLS func() *tls.Config
	proxy      string

	mu      sync.Mutex  // guards the fields below
	tls     *tls.Config // with which the clients were made
	clients map[coreClientKey]*rest.Client
}

type coreClientKey struct {
	addr     string
	hasLogin bool
}

// get returns a client of a core. The one for requests without a login does not present the replica's
// certificate, because the core would admit them as the replica.
func (c *coreClients) get(addr string, hasLogin bool) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if current := c.currentTLS(); c.clients == nil || current != c.tls || len(c.clients) > maxCoreClients {
		c.closeLocked()
		c.tls, c.clients = current, map[coreClientKey]*rest.Client{}
	}
	key := coreClientKey{addr, hasLogin}
	if client := c.clients[key]; client != nil {
		return client, nil
	}
	config := rest.ClientConfig{Addrs: []string{addr}, TLS: c.tls.Clone(), Proxy: c.proxy}
	if config.TLS != nil && !hasLogin {
		config.TLS.Certificates, config.TLS.GetClientCertificate = nil, nil
	}
	client, err := rest.NewClientWith(config)
	if err == nil {
		c.clients[key] = client
	}
	return client, err
}

func (c *coreClients) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

func (c *coreClients) closeLocked() {
	for _, client := range c.clients {
		client.Close()
	}
}
