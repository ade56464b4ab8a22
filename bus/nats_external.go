package bus

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// External holds the credentials, beyond those in the URL, with which a node and an external NATS
// authenticate each other. If CA, Certificate or TLSFirst is set, a server without TLS is refused before
// anything is sent to it.
type External struct {
	// CA verifies the server's certificate. Default: the system's CAs.
	CA *x509.CertPool
	// Certificate returns the client certificate, if the server asks for one. It is called for
	// every connection. Default: none.
	Certificate func() (*tls.Certificate, error)
	// CredentialsFile holds a user's JWT and seed, as nsc writes them, or only the seed of an NKey. It
	// is read for every connection. Default: none.
	CredentialsFile string
	// TLSFirst begins each connection with the TLS handshake, as a server with handshake_first
	// requires. Other servers refuse that. Default: false.
	TLSFirst bool
}

func (e External) wantsTLS() bool { return e.CA != nil || e.Certificate != nil || e.TLSFirst }

func (e External) options() []nats.Option {
	var options []nats.Option
	if e.wantsTLS() {
		config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: e.CA}
		if e.Certificate != nil {
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return e.Certificate() }
		}
		options = append(options, nats.Secure(config))
	}
	if e.TLSFirst {
		options = append(options, nats.TLSHandshakeFirst())
	}
	return options
}

// hint suggests a remedy for a failed connection.
func (e External) hint(err error) string {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, isClearText := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case unverified:
		return "give the node the CA of the server's certificate, and use a name from that certificate in the URL"
	case errors.Is(err, nats.ErrSecureConnWanted):
		return "the server has no TLS"
	case isClearText && e.TLSFirst:
		return "the server does not begin with TLS: omit --nats-tls-first, or set handshake_first at the server"
	case errors.Is(err, nats.ErrTLS) || strings.Contains(err.Error(), "remote error: tls"):
		return "check that the node has a client certificate that the server accepts"
	case isSilence(err) && !e.TLSFirst:
		return "check the URL, and that the server runs; if it has handshake_first, add --nats-tls-first"
	case isRefusal(err), errors.Is(err, errBadCredentials):
		return e.loginHint()
	default:
		return "check the URL, and that the server runs"
	}
}

// isSilence reports whether a server has accepted a connection and then sent nothing, as one does that waits
// for a TLS handshake. Either side may give up first.
func isSilence(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || ok && failed.Op == "read"
}

func (n *NATS) externalSecurity() Security {
	// TLSConnectionState would say the same, but it reads the connection's status without its lock (nats.go 1.56).
	if n.cfg.External.wantsTLS() || hasTLSScheme(n.cfg.URL) || n.clients()[LaneControl].conn.Load().TLSRequired() {
		return SecurityTLS
	}
	return SecurityPlain
}

// hasTLSScheme reports whether any of a comma-separated list of URLs asks for TLS. The client library then uses it for all.
func hasTLSScheme(urls string) bool { return hasScheme(urls, "tls", "wss") }

// hasScheme reports whether any of a comma-separated list of URLs has one of the schemes.
func hasScheme(urls string, schemes ...string) bool {
	return slices.ContainsFunc(strings.Split(urls, ","), func(text string) bool {
		scheme, _, isFound := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "://")
		return isFound && slices.Contains(schemes, scheme)
	})
}

// wellFormed reports whether the passwords in a comma-separated list of URLs can be delimited
// unambiguously. If they cannot, the client library would quote the list in its errors, or dial
// part of a password.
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

const (
	// monitorInterval is how often the connections to an external NATS are checked.
	monitorInterval = time.Second
	// refusalExpiry is how long a permission violation counts against a connection. Whatever was
	// refused is retried meanwhile, so the record expires only once the server stops refusing.
	refusalExpiry = 3 * monitorInterval
)

// Health reports whether the node can use an external NATS. It returns nil, [ErrUnreachable], or
// [ErrRefused] if the server rejects the login or denies a permission. The node keeps retrying in
// either case. With an embedded server it always returns nil, whether or not peers are reachable.
func (n *NATS) Health() error {
	if n.server != nil {
		return nil
	}
	for _, c := range n.clients() {
		if err := c.health(); err != nil {
			return fmt.Errorf("external NATS %s: %w", Redact(n.cfg.URL), err)
		}
	}
	return nil
}

// monitorLanes keeps the lanes connected to an external NATS and reports failures, until ctx is
// done.
func (n *NATS) monitorLanes(ctx context.Context) {
	ticker := time.NewTicker(monitorInterval)
	defer ticker.Stop()
	var heard uint64
	var silence time.Duration
	healthy := true
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		n.expirePartials()
		now := uint64(0)
		for _, c := range n.clients() {
			now += c.conn.Load().Stats().InMsgs // includes fragments
		}
		if silence += monitorInterval; now != heard {
			heard, silence = now, 0
		}
		var wg sync.WaitGroup
		for _, c := range n.clients() {
			// Concurrently: detecting a dead connection is slow.
			wg.Go(func() { c.repair(ctx, silence, n.cfg.StaleAfter) })
		}
		wg.Wait()
		err := n.Health()
		switch {
		case err != nil:
			n.reporter.post(err)
		case !healthy:
			n.cfg.Logger.Info("the external NATS is usable again", "node", n.cfg.Name)
		}
		healthy = err == nil
	}
}

// connStatus records the latest errors of a lane's connection to an external server.
type connStatus struct {
	mu      sync.Mutex // guards what follows
	refused error      // the latest permission violation, or nil
	at      time.Time  // when it occurred
	connErr error      // the latest other error, which explains a lost connection
}

// record notes an error of the connection.
func (v *connStatus) record(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if errors.Is(err, nats.ErrPermissionViolation) {
		v.refused, v.at = err, time.Now()
	} else {
		v.connErr = err
	}
}

func (v *connStatus) get() (refused, connErr error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.refused != nil && time.Since(v.at) > refusalExpiry {
		v.refused = nil
	}
	return v.refused, v.connErr
}

func (c *client) health() error {
	conn := c.conn.Load()
	refused, connErr := c.status.get()
	switch {
	case refused != nil:
		return fmt.Errorf("%w: %w; allow its user to publish and to subscribe to %s>", ErrRefused, refused, c.lane.prefix)
	case conn.IsConnected():
		return checkMaxPayload(conn)
	case isRefusal(connErr):
		return fmt.Errorf("%w: %w; %s", ErrRefused, connErr, c.external.loginHint())
	case connErr == nil:
		return ErrUnreachable
	default:
		return fmt.Errorf("%w: %w; %s", ErrUnreachable, connErr, c.external.hint(connErr))
	}
}

// isRefusal reports whether err means that the server rejected the login.
func isRefusal(err error) bool {
	refusals := []error{nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrAccountAuthExpired, nats.ErrNkeysNotSupported}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// repair reopens a connection that was closed permanently, which some server errors cause, and
// retries refused subscriptions. If nothing has arrived for staleAfter, it pings the server and
// reconnects unless that is answered: the connection may have died silently.
func (c *client) repair(ctx context.Context, silence, staleAfter time.Duration) {
	conn := c.conn.Load()
	refused, _ := c.status.get()
	var err error
	switch {
	case conn.IsClosed():
		err = c.reopen()
	case !conn.IsConnected() && c.hasOutdatedNKey(conn):
		conn.Close()
		err = c.reopen()
	case !conn.IsConnected():
		// The client library is reconnecting.
	case refused != nil:
		err = c.subscribe(conn)
	case silence >= staleAfter:
		ctx, cancel := context.WithTimeout(ctx, staleAfter)
		defer cancel()
		if conn.FlushWithContext(ctx) != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = conn.ForceReconnect()
		}
	}
	if err != nil {
		c.lane.logger.Debug("nats connection", "lane", c.lane.title, "error", err)
	}
}

func (c *client) reopen() error {
	conn, err := c.connect(true)
	if err != nil {
		return err
	}
	c.conn.Store(conn)
	c.lane.lost()
	return c.subscribe(conn)
}
