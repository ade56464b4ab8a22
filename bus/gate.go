package bus

import (
	"crypto/subtle"
	"crypto/tls"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// routeAuth authenticates inbound connections to the route port and tracks the ones it admitted.
// The server lists only connections that have become routes, but it serves the others too, so a TLS
// switch needs this list to close them.
type routeAuth struct {
	password string
	policy   func() *tlsPolicy

	mu       sync.Mutex // guards admitted
	admitted map[server.ClientAuthentication]time.Time
}

func newRouteAuth(password string, policy func() *tlsPolicy) *routeAuth {
	return &routeAuth{password: password, policy: policy, admitted: make(map[server.ClientAuthentication]time.Time)}
}

// Check implements server.Authentication. The server calls it at CONNECT, which may come long after
// the TLS handshake, and again at every reload. A connection that was admitted once stays admitted
// until a TLS switch closes it.
func (g *routeAuth) Check(c server.ClientAuthentication) bool {
	state := c.GetTLSConnectionState()
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, ok := g.admitted[c]; ok {
		return true
	}
	now := time.Now() // read before the policy, so it precedes any switch that replaces the policy
	if !g.acceptsTLS(state) || !g.acceptsPassword(c.GetOpts()) {
		return false
	}
	g.admitted[c] = now
	return true
}

func (g *routeAuth) acceptsTLS(state *tls.ConnectionState) bool {
	present := g.policy()
	return present.plain() || state != nil && present.verify(*state) == nil
}

func (g *routeAuth) acceptsPassword(presented *server.ClientOpts) bool {
	return g.password == "" ||
		presented.Username == routeUser && subtle.ConstantTimeCompare([]byte(presented.Password), []byte(g.password)) == 1
}

// forgetClosed drops the connections that have closed.
func (g *routeAuth) forgetClosed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.admitted, func(c server.ClientAuthentication, _ time.Time) bool { return c.RemoteAddress() == nil })
}

// admittedUntil returns the open connections that were admitted at or before at.
func (g *routeAuth) admittedUntil(at time.Time) (old []server.ClientAuthentication) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c, since := range g.admitted {
		if !since.After(at) && c.RemoteAddress() != nil {
			old = append(old, c)
		}
	}
	return old
}

// closeAdmitted makes the server close the connections that were admitted at or before at.
func (g *routeAuth) closeAdmitted(at time.Time) {
	for _, c := range g.admittedUntil(at) {
		c.RegisterUser(&server.User{ConnectionDeadline: time.Now()})
	}
}
