package bus

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
)

// routeProtocol is what a route port calls itself in a handshake (ALPN), so that it can be told from HTTPS.
const routeProtocol = "kvnode-route"

// RouteTLS says how nodes prove to each other that they belong to the cluster: by Secrets, or by
// Certificate and CA. Either gives TLS 1.3 on all routes, checked by both ends. With the zero value
// routes are plain, and open to whoever reaches them.
type RouteTLS struct {
	// Secrets are up to 8 random texts of 24 to 1024 bytes. Two nodes fit if they share one. No
	// secret is ever sent.
	Secrets []string
	// Certificate returns this node's certificate. It is called for every handshake, also
	// concurrently, so a renewed one needs no reload.
	Certificate func() (*tls.Certificate, error)
	// CA holds the authorities of all nodes' certificates. Whoever has one from them with the usages
	// serverAuth and clientAuth counts as a node, whatever names are in it.
	CA *x509.CertPool
}

// Enabled reports whether t asks for TLS.
func (t RouteTLS) Enabled() bool { return len(t.Secrets) > 0 || t.Certificate != nil || t.CA != nil }

// Validate returns [ErrConfig] if the fields do not go together, or a secret cannot be one.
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

// covers reports whether t is sure to let in all whom an earlier setting of its kind did.
func (t RouteTLS) covers(earlier RouteTLS) bool {
	gone := func(secret string) bool { return !slices.Contains(t.Secrets, secret) }
	return t.CA.Equal(earlier.CA) && !slices.ContainsFunc(earlier.Secrets, gone)
}

// trust is a way to tell the nodes of the cluster from strangers. All its errors are [ErrTLS].
type trust interface {
	// certificate returns what this node shows.
	certificate() (*tls.Certificate, error)
	// check says what is wrong with that.
	check() error
	// verify judges what the other end shows: one certificate or more.
	verify(chain []*x509.Certificate) error
	// whyRefused says why the other end may have refused this node: TLS carries no reason.
	whyRefused() error
}

// guard is a RouteTLS at work. It never changes.
type guard struct {
	setting RouteTLS
	trust   trust // nil: routes are plain
}

func newGuard(t RouteTLS) (*guard, error) {
	t.Secrets = slices.Clone(t.Secrets)
	switch {
	case !t.Enabled():
		return &guard{}, nil
	case t.CA != nil:
		t.CA = t.CA.Clone()
		return &guard{setting: t, trust: authorityTrust{roots: t.CA, load: t.Certificate}}, nil
	}
	secrets, err := newSecretTrust(t.Secrets)
	if err != nil {
		return nil, err
	}
	return &guard{setting: t, trust: secrets}, nil
}

func (g *guard) plain() bool { return g.trust == nil }

// check says why nodes with the same setting would refuse this one.
func (g *guard) check() error {
	if g.plain() {
		return nil
	}
	return g.trust.check()
}

// config returns the configuration of both ends of a route, nil if routes are plain.
func (g *guard) config() *tls.Config {
	if g.plain() {
		return nil
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{routeProtocol},
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return g.trust.certificate() },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return g.trust.certificate() },
		// VerifyConnection takes the place of the built-in checks, at both ends.
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true,
		VerifyConnection:   g.verify,
	}
}

func (g *guard) verify(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return misfit("it shows no certificate")
	}
	return g.trust.verify(state.PeerCertificates)
}

// explain returns the [ErrTLS] behind the error of a connection, or nil if it failed for another reason.
func (g *guard) explain(err error) error {
	header, _ := errors.AsType[tls.RecordHeaderError](err)
	switch begins := string(header.RecordHeader[:]); {
	case errors.Is(err, ErrTLS):
		return err
	case g.plain():
		return nil
	case begins == "INFO " || begins == "CONNE": // how a plain route is accepted, and how it is opened
		return errPlainPeer
	case isBadCertificate(err):
		return g.trust.whyRefused()
	default:
		return nil
	}
}

// isBadCertificate reports whether the other end has refused a certificate. Package tls exports no
// type for the alerts that it receives.
func isBadCertificate(err error) bool {
	const badCertificate = tls.AlertError(42) // RFC 8446, 6
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error" && remote.Err.Error() == badCertificate.Error()
}

const sameTLSHint = "give all nodes the same cluster secret, or certificates from the same authority"

var errPlainPeer = misfit("it has no TLS on routes, and this node has; " + sameTLSHint)

// misfit returns an [ErrTLS] with its reason, in which "it" is the other node.
func misfit(format string, v ...any) error {
	return fmt.Errorf("%w: %w", ErrTLS, fmt.Errorf(format, v...))
}
