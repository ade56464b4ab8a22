package bus

import (
	"crypto/subtle"
	"crypto/tls"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// gate lets in the connections that others open to the route port, and remembers them. The server
// lists only those that have become routes, but serves the others too.
type gate struct {
	password string
	guard    func() *guard

	mu       sync.Mutex // guards admitted
	admitted map[server.ClientAuthentication]time.Time
}

func newGate(password string, guard func() *guard) *gate {
	return &gate{password: password, guard: guard, admitted: make(map[server.ClientAuthentication]time.Time)}
}

// Check implements server.Authentication. The server asks at CONNECT, which may come long after the
// handshake, and again at every reload: whoever is in stays until the switch ends.
func (g *gate) Check(c server.ClientAuthentication) bool {
	state := c.GetTLSConnectionState()
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, ok := g.admitted[c]; ok {
		return true
	}
	now := time.Now() // before the guard is read, and so before any switch that replaces it
	if !g.fitsTLS(state) || !g.fitsPassword(c.GetOpts()) {
		return false
	}
	g.admitted[c] = now
	return true
}

func (g *gate) fitsTLS(state *tls.ConnectionState) bool {
	present := g.guard()
	return present.plain() || state != nil && present.verify(*state) == nil
}

func (g *gate) fitsPassword(shown *server.ClientOpts) bool {
	return g.password == "" ||
		shown.Username == routeUser && subtle.ConstantTimeCompare([]byte(shown.Password), []byte(g.password)) == 1
}

// forgetClosed drops the connections that have ended.
func (g *gate) forgetClosed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.admitted, func(c server.ClientAuthentication, _ time.Time) bool { return c.RemoteAddress() == nil })
}

// admittedUntil returns the open connections that were let in no later than at.
func (g *gate) admittedUntil(at time.Time) (old []server.ClientAuthentication) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c, since := range g.admitted {
		if !since.After(at) && c.RemoteAddress() != nil {
			old = append(old, c)
		}
	}
	return old
}

// dismiss makes the server close the connections that were let in no later than at.
func (g *gate) dismiss(at time.Time) {
	for _, c := range g.admittedUntil(at) {
		c.RegisterUser(&server.User{ConnectionDeadline: time.Now()})
	}
}
