// Package security holds what a node has read from its files of users, certificates and cluster
// secrets, and checks that the members of a cluster have the same users.
//
// [Credentials] are read once, when the node opens, and again on a reload. They outlive restarts in
// place, so a restart cannot fail on a file that has been broken in the meantime. In a reload each file
// succeeds or fails by itself, and a file that fails leaves its previous contents in effect.
//
// [UserCheck] exists because every member holds the same data but enforces only its own users file, so
// one member with other users, or with none, undoes the protection of all.
//
// The decisions themselves are made elsewhere: rights in package access, certificates in package certs,
// and the TLS of routes in package bus.
package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// maxSecretFileBytes bounds the file of cluster secrets.
	maxSecretFileBytes = 64 << 10
	// Warnings about a certificate begin expiryNotice before it expires, and repeat every
	// expiryWarningInterval.
	expiryNotice          = 7 * 24 * time.Hour
	expiryWarningInterval = 12 * time.Hour
)

// Files names the files that hold a node's credentials. Each is optional; see kvnode.Config.
type Files struct {
	Users, ClusterSecret, NATSCredentials string
	HTTP, Route, NATS, Follow             certs.Files
	// OwnSecret is a cluster secret that is in no file.
	OwnSecret string
	// NATSTLSFirst says that connections to the external NATS begin with the TLS handshake.
	NATSTLSFirst bool
}

// ProtectsRoutes reports whether routes have a secret or certificates.
func (f Files) ProtectsRoutes() bool {
	return f.ClusterSecret != "" || f.OwnSecret != "" || f.Route.Cert != ""
}

// Credentials are a node's users, certificates and secrets. They are safe for concurrent use.
type Credentials struct {
	// Users is nil if the node has no users file.
	Users *access.Guard
	// HTTP is nil if the node serves plain HTTP.
	HTTP *certs.Source
	// External is what the node presents to an external NATS.
	External bus.External

	nats, follow *certs.Source
	followTLS    atomic.Pointer[tls.Config]

	// mu guards routes. It is held while a bus switches to new credentials, so that the bus of the next
	// incarnation gets them too.
	mu     sync.Mutex
	routes RouteCredentials
}

// Read reads all the files. dataDir, which may be empty, is where the keys of identity providers are stored.
func Read(files Files, dataDir string, log *slog.Logger) (*Credentials, error) {
	c := &Credentials{External: bus.External{CredentialsFile: files.NATSCredentials, TLSFirst: files.NATSTLSFirst}}
	var err error
	if files.Users != "" {
		options := access.Options{Logger: log}
		if dataDir != "" {
			options.KeyDir = filepath.Join(dataDir, dirlayout.Issuers)
		}
		if c.Users, err = access.OpenWith(files.Users, options); err != nil {
			return nil, err
		}
	}
	if files.HTTP != (certs.Files{}) {
		if c.HTTP, err = certs.OpenServer(files.HTTP, log); err != nil {
			return nil, fmt.Errorf("TLS for HTTP: %w", err)
		}
	}
	if c.nats, err = openCertificates(files.NATS, log); err != nil {
		return nil, fmt.Errorf("TLS for the external NATS: %w", err)
	}
	if c.nats != nil {
		c.External.CA, c.External.Certificate = c.nats.Authorities(), certificateOf(c.nats)
	}
	if c.follow, err = openCertificates(files.Follow, log); err != nil {
		return nil, fmt.Errorf("TLS for the nodes to follow: %w", err)
	}
	if c.follow != nil {
		c.followTLS.Store(c.follow.Client())
	}
	if c.routes, err = ReadRoutes(files, log); err != nil {
		return nil, err
	}
	return c, nil
}

// Reload reads the users and the certificates again, except those for routes: see ReadRoutes and
// SetRoutes.
func (c *Credentials) Reload() error {
	var errs []error
	if c.Users != nil {
		errs = append(errs, ReloadError("users", c.Users.Reload()))
	}
	if c.HTTP != nil {
		errs = append(errs, ReloadError("certificates for HTTP", c.HTTP.Reload()))
	}
	if c.nats != nil {
		errs = append(errs, ReloadError("certificates for the external NATS", c.nats.Reload()))
	}
	if c.follow != nil {
		errs = append(errs, ReloadError("certificates for the nodes to follow", c.follow.Reload()))
		c.followTLS.Store(c.follow.Client())
	}
	return errors.Join(errs...)
}

// FollowTLS returns how a read replica connects to the nodes, or nil for the defaults. The result
// changes only with Reload.
func (c *Credentials) FollowTLS() *tls.Config { return c.followTLS.Load() }

// WarnOfClearText logs if clients on other machines log in without TLS.
func (c *Credentials) WarnOfClearText(httpAddr string, log *slog.Logger) {
	if c.Users != nil && c.HTTP == nil && BeyondLoopback(httpAddr) {
		log.Warn("passwords and tokens travel in the clear: see --tls-cert", "address", httpAddr)
	}
}

// ReloadError names the part of a reload that has failed. It returns nil if err is nil.
func ReloadError(part string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the %s were not reloaded: %w", part, err)
}

// RouteTLS returns the current credentials for routes, for a new bus.
func (c *Credentials) RouteTLS() bus.RouteTLS { return c.currentRoutes().tls }

func (c *Credentials) currentRoutes() RouteCredentials {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.routes
}

// InitRoutes replaces the credentials for routes before there is a bus.
func (c *Credentials) InitRoutes(routes RouteCredentials) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.routes = routes
}

// SetRoutes switches a bus to new credentials, and keeps them if the bus accepts them.
func (c *Credentials) SetRoutes(b interface{ SetTLS(bus.RouteTLS) error }, next RouteCredentials) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := b.SetTLS(next.tls); err != nil {
		return err
	}
	c.routes = next
	return nil
}

// Expiries returns the expiry time of each certificate, keyed by its use: follow, http, nats or route.
func (c *Credentials) Expiries() map[string]time.Time {
	expiries := map[string]time.Time{}
	for use, source := range map[string]*certs.Source{"follow": c.follow, "http": c.HTTP, "nats": c.nats, "route": c.currentRoutes().source} {
		if source != nil && source.Certificate() != nil {
			expiries[use] = source.Expires()
		}
	}
	return expiries
}

// Expiring returns those of Expiries that are within a week or have passed, or nil if there are none.
func (c *Credentials) Expiring() map[string]time.Time {
	expiries := c.Expiries()
	maps.DeleteFunc(expiries, func(_ string, at time.Time) bool { return time.Until(at) > expiryNotice })
	if len(expiries) == 0 {
		return nil
	}
	return expiries
}

// WarnOfExpiry periodically logs the certificates that need renewing, until done is closed.
func (c *Credentials) WarnOfExpiry(done <-chan struct{}, log *slog.Logger) {
	for {
		for use, at := range c.Expiring() {
			log.Warn("certificate expires within a week, or has expired: renew it", "use", use, "end", at)
		}
		select {
		case <-time.After(expiryWarningInterval):
		case <-done:
			return
		}
	}
}

// RouteCredentials prove to other nodes that this one belongs to the cluster. The zero value means
// routes without TLS.
type RouteCredentials struct {
	tls    bus.RouteTLS
	source *certs.Source // nil if cluster secrets are used
}

// ReadRoutes reads the cluster secrets or the certificates for routes.
func ReadRoutes(files Files, log *slog.Logger) (c RouteCredentials, err error) {
	if files.OwnSecret != "" {
		c.tls.Secrets = []string{files.OwnSecret}
	}
	if files.ClusterSecret != "" {
		if c.tls.Secrets, err = readSecrets(files.ClusterSecret); err != nil {
			return c, fmt.Errorf("cluster secret: %w", err)
		}
	}
	if c.source, err = openCertificates(files.Route, log); err != nil {
		return c, fmt.Errorf("TLS for routes: %w", err)
	}
	if c.source != nil {
		c.tls.CA, c.tls.Certificate = c.source.Authorities(), certificateOf(c.source)
	}
	return c, nil
}

func readSecrets(path string) ([]string, error) {
	file, err := os.Open(path)
	// Keep the path out of the message: the user may have passed the secret itself by mistake.
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("open the file that --cluster-secret-file (Config.ClusterSecretFile) names: %w", failed.Err)
	}
	text, err := io.ReadAll(io.LimitReader(input.NewReader(file), maxSecretFileBytes+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(text) > maxSecretFileBytes {
		return nil, fmt.Errorf("%s has more than %d KiB: is it the right file?", path, maxSecretFileBytes>>10)
	}
	secrets, err := bus.ParseSecrets(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return secrets, nil
}

// openCertificates returns nil if no file is named.
func openCertificates(files certs.Files, log *slog.Logger) (*certs.Source, error) {
	if files == (certs.Files{}) {
		return nil, nil
	}
	return certs.Open(files, log)
}

// certificateOf returns the callback through which the bus gets the current certificate, or nil if the
// source has only a CA.
func certificateOf(source *certs.Source) func() (*tls.Certificate, error) {
	if source.Certificate() == nil {
		return nil
	}
	return func() (*tls.Certificate, error) { return source.Certificate(), nil }
}

// BeyondLoopback reports whether a host:port may be reachable from, or lead to, another machine. It
// resolves no names, and is false for the empty address.
func BeyondLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return addr != "" && !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
}
