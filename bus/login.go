package bus

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"
)

// External holds the credentials, beyond those in the URL, with which a node and an external NATS
// authenticate each other. If CA or Certificate is set, a server without TLS is refused before
// anything is sent to it.
type External struct {
	// CA verifies the server's certificate. Default: the system's CAs.
	CA *x509.CertPool
	// Certificate returns the client certificate, if the server asks for one. It is called for
	// every connection. Default: none.
	Certificate func() (*tls.Certificate, error)
	// CredentialsFile holds a user's JWT and seed, as nsc writes them. It is read for every
	// connection. Default: none.
	CredentialsFile string
}

func (e External) wantsTLS() bool { return e.CA != nil || e.Certificate != nil }

func (e External) options() []nats.Option {
	var options []nats.Option
	if e.wantsTLS() {
		config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: e.CA}
		if e.Certificate != nil {
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return e.Certificate() }
		}
		options = append(options, nats.Secure(config))
	}
	if e.CredentialsFile != "" {
		options = append(options, nats.UserCredentials(e.CredentialsFile))
	}
	return options
}

// hint suggests a remedy for a failed connection.
func (e External) hint(err error) string {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case unverified:
		return "give the node the CA of the server's certificate, and use a name from that certificate in the URL"
	case errors.Is(err, nats.ErrSecureConnWanted):
		return "the server has no TLS"
	case errors.Is(err, nats.ErrTLS) || strings.Contains(err.Error(), "remote error: tls"):
		return "check that the node has a client certificate that the server accepts"
	case e.CredentialsFile != "" && !errors.Is(err, nats.ErrNoServers):
		return "check that " + e.CredentialsFile + " holds credentials for this server, in UTF-8"
	case isRefusal(err):
		return "check the user and the password in the URL"
	default:
		return "check the URL, and that the server runs"
	}
}

func (n *NATS) externalSecurity() Security {
	if n.cfg.External.wantsTLS() || strings.HasPrefix(n.cfg.URL, "tls://") {
		return SecurityTLS
	}
	if _, err := n.clients()[LaneControl].conn.Load().TLSConnectionState(); err != nil {
		return SecurityPlain
	}
	return SecurityTLS // the server asked for it
}

// wellFormed reports whether the passwords in a comma-separated list of URLs can be delimited
// unambiguously. Otherwise the client library would quote the list in its errors, or dial part of a
// password.
func wellFormed(urls string) bool {
	for text := range strings.SplitSeq(urls, ",") {
		if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
			text = "nats://" + text
		}
		u, err := url.Parse(text)
		if err != nil || strings.Contains(u.Opaque+u.Path+u.RawQuery+u.Fragment, "@") {
			return false
		}
	}
	return true
}

// Redact hides the users, passwords and tokens in a comma-separated list of URLs.
func Redact(urls string) string {
	const hidden = "xxxxx"
	switch {
	case urls == "":
		return ""
	case !wellFormed(urls):
		return hidden
	}
	list := strings.Split(urls, ",")
	for i, u := range list {
		scheme, rest, found := strings.Cut(u, "://")
		if !found && i > 0 && strings.Contains(u, "@") {
			return hidden // the comma before it may be part of a password
		}
		if !found {
			scheme, rest = "nats", u
		}
		if at := strings.LastIndex(rest, "@"); at >= 0 {
			rest = hidden + rest[at:]
		}
		list[i] = fmt.Sprintf("%s://%s", strings.TrimSpace(scheme), rest)
	}
	return strings.Join(list, ",")
}
