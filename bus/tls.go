package bus

import (
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// routeProtocol is the ALPN name of a route port, which distinguishes it from HTTPS.
const routeProtocol = "kvnode-route"

// RouteTLS configures how nodes authenticate each other: by Secrets, or by Certificate and CA.
// Either enables mutual TLS 1.3 on all routes. With the zero value, routes are unencrypted and open
// to anyone who can reach them.
type RouteTLS struct {
	// Secrets are up to 8 random strings of 24 to 1024 bytes. Two nodes trust each other if they
	// share one. Secrets are never sent.
	Secrets []string
	// Certificate returns this node's certificate. It is called for every handshake, possibly
	// concurrently, so a renewal needs no reload.
	Certificate func() (*tls.Certificate, error)
	// CA verifies the certificates of all nodes. Any certificate from it with the usages serverAuth
	// and clientAuth is accepted as a node's, whatever names it contains.
	CA *x509.CertPool
}

// Enabled reports whether t asks for TLS.
func (t RouteTLS) Enabled() bool { return len(t.Secrets) > 0 || t.Certificate != nil || t.CA != nil }

// Validate returns [ErrConfig] if the fields conflict or a secret is invalid.
func (t RouteTLS) Validate() error {
	switch {
	case len(t.Secrets) > 0 && (t.Certificate != nil || t.CA != nil):
		return fmt.Errorf("%w: TLS on routes takes a cluster secret or certificates, not both", ErrConfig)
	case (t.Certificate == nil) != (t.CA == nil):
		return fmt.Errorf("%w: TLS on routes needs both a certificate and a CA", ErrConfig)
	case len(t.Secrets) > maxSecrets:
		return fmt.Errorf("%w: TLS on routes takes at most %d cluster secrets", ErrConfig, maxSecrets)
	}
	for _, secret := range t.Secrets {
		if err := checkSecret(secret); err != nil {
			return fmt.Errorf("%w: %w", ErrConfig, err)
		}
	}
	return nil
}

// sameKind reports whether both are plain, both have secrets, or both have certificates.
func (t RouteTLS) sameKind(other RouteTLS) bool {
	return t.Enabled() == other.Enabled() && (t.CA == nil) == (other.CA == nil)
}

// covers reports whether t is certain to accept every peer that an earlier setting of the same kind
// accepted.
func (t RouteTLS) covers(earlier RouteTLS) bool {
	gone := func(secret string) bool { return !slices.Contains(t.Secrets, secret) }
	return t.CA.Equal(earlier.CA) && !slices.ContainsFunc(earlier.Secrets, gone)
}

// trust is a method of authenticating the cluster's nodes. All its errors wrap [ErrTLS].
type trust interface {
	// certificate returns the certificate that this node presents.
	certificate() (*tls.Certificate, error)
	// check validates this node's own certificate.
	check() error
	// verify validates the peer's chain, which is not empty.
	verify(chain []*x509.Certificate) error
	// whyRefused guesses why the peer refused this node, since TLS alerts carry no reason.
	whyRefused() error
}

// tlsPolicy is a RouteTLS prepared for use. It is immutable.
type tlsPolicy struct {
	setting RouteTLS
	trust   trust // nil if routes have no TLS
}

func newTLSPolicy(t RouteTLS) (*tlsPolicy, error) {
	t.Secrets = slices.Clone(t.Secrets)
	switch {
	case !t.Enabled():
		return &tlsPolicy{}, nil
	case t.CA != nil:
		t.CA = t.CA.Clone()
		return &tlsPolicy{setting: t, trust: caTrust{roots: t.CA, load: t.Certificate}}, nil
	}
	secrets, err := newSecretTrust(t.Secrets)
	if err != nil {
		return nil, err
	}
	return &tlsPolicy{setting: t, trust: secrets}, nil
}

func (p *tlsPolicy) plain() bool { return p.trust == nil }

// check returns why nodes with the same setting would refuse this one, or nil.
func (p *tlsPolicy) check() error {
	if p.plain() {
		return nil
	}
	return p.trust.check()
}

// config returns the TLS configuration for both ends of a route, or nil if routes have no TLS.
func (p *tlsPolicy) config() *tls.Config {
	if p.plain() {
		return nil
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{routeProtocol},
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.trust.certificate() },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return p.trust.certificate() },
		// VerifyConnection replaces the built-in checks at both ends.
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true,
		VerifyConnection:   p.verify,
	}
}

func (p *tlsPolicy) verify(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return tlsError("it presents no certificate")
	}
	return p.trust.verify(state.PeerCertificates)
}

// explain returns the [ErrTLS] behind a connection error, or nil if the cause was something else.
func (p *tlsPolicy) explain(err error) error {
	header, _ := errors.AsType[tls.RecordHeaderError](err)
	switch begins := string(header.RecordHeader[:]); {
	case errors.Is(err, ErrTLS):
		return err
	case p.plain():
		return nil
	// The first bytes from the accepting and the dialling end of a plain route.
	case begins == "INFO " || begins == "CONNE":
		return errPlainPeer
	case isBadCertificate(err):
		return p.trust.whyRefused()
	default:
		return nil
	}
}

// isBadCertificate reports whether the peer refused a certificate. It compares strings because
// package tls exports no type for received alerts.
func isBadCertificate(err error) bool {
	const badCertificate = tls.AlertError(42) // RFC 8446, 6
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error" && remote.Err.Error() == badCertificate.Error()
}

const sameTLSHint = "give all nodes the same cluster secret, or certificates from the same CA"

var errPlainPeer = tlsError("it does not use TLS on routes and this node does; " + sameTLSHint)

// tlsError returns an [ErrTLS] with a reason. In the reason, "it" is the peer.
func tlsError(format string, v ...any) error {
	return fmt.Errorf("%w: %w", ErrTLS, fmt.Errorf(format, v...))
}

// routeAuth authenticates inbound connections to the route port, and tracks the ones that it has
// admitted, so that a TLS switch can close them. The NATS server's own list is not enough: it omits
// connections that have not become routes yet, although it serves them.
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
func (a *routeAuth) Check(c server.ClientAuthentication) bool {
	state := c.GetTLSConnectionState()
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ok := a.admitted[c]; ok {
		return true
	}
	// Read the time before the policy. If a switch replaces the policy meanwhile, this connection
	// then counts as older than the switch, which closes it.
	now := time.Now()
	if !a.acceptsTLS(state) || !a.acceptsPassword(c.GetOpts()) {
		return false
	}
	a.admitted[c] = now
	return true
}

func (a *routeAuth) acceptsTLS(state *tls.ConnectionState) bool {
	present := a.policy()
	return present.plain() || state != nil && present.verify(*state) == nil
}

func (a *routeAuth) acceptsPassword(presented *server.ClientOpts) bool {
	return a.password == "" ||
		presented.Username == routeUser && subtle.ConstantTimeCompare([]byte(presented.Password), []byte(a.password)) == 1
}

// forgetClosed drops the connections that have closed.
func (a *routeAuth) forgetClosed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.admitted, func(c server.ClientAuthentication, _ time.Time) bool { return c.RemoteAddress() == nil })
}

// admittedUntil returns the open connections that were admitted no later than the given time.
func (a *routeAuth) admittedUntil(at time.Time) (old []server.ClientAuthentication) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for c, since := range a.admitted {
		if !since.After(at) && c.RemoteAddress() != nil {
			old = append(old, c)
		}
	}
	return old
}

// closeAdmitted makes the server close the connections that were admitted no later than the given
// time.
func (a *routeAuth) closeAdmitted(at time.Time) {
	for _, c := range a.admittedUntil(at) {
		c.RegisterUser(&server.User{ConnectionDeadline: time.Now()})
	}
}
