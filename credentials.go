package kvnode

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/certs"
	"github.com/kvnode/kvnode/input"
)

const (
	// maxSecretFileBytes bounds the file of cluster secrets.
	maxSecretFileBytes = 64 << 10
	// endingNotice is how long before its end a certificate is warned of, and endingRepeat how often.
	endingNotice = 7 * 24 * time.Hour
	endingRepeat = 12 * time.Hour
)

// credentials are the users, certificates and secrets that a node has read from files. They outlive
// its incarnations, so a restart in place reads none of them. What is not configured is nil.
type credentials struct {
	users      *access.Guard
	http, nats *certs.Source
	external   bus.External

	mu     sync.Mutex // guards routes; held while a bus takes new ones, so that the next bus has them too
	routes routeCredentials
}

func readCredentials(c Config) (*credentials, error) {
	read := &credentials{external: bus.External{CredentialsFile: c.NATSCredentialsFile}}
	var err error
	if c.UsersFile != "" {
		if read.users, err = access.Open(c.UsersFile); err != nil {
			return nil, err
		}
	}
	if c.TLS != (TLSFiles{}) {
		if read.http, err = certs.OpenServer(c.TLS, c.Logger); err != nil {
			return nil, fmt.Errorf("TLS for HTTP: %w", err)
		}
	}
	if read.nats, err = openCertificates(c.NATSTLS, c.Logger); err != nil {
		return nil, fmt.Errorf("TLS for the external NATS: %w", err)
	}
	if read.nats != nil {
		read.external.CA, read.external.Certificate = read.nats.Authorities(), certificateOf(read.nats)
	}
	if read.routes, err = readRouteCredentials(c, c.Logger); err != nil {
		return nil, err
	}
	return read, nil
}

func openCertificates(files TLSFiles, log *slog.Logger) (*certs.Source, error) {
	if files == (TLSFiles{}) {
		return nil, nil
	}
	return certs.Open(files, log)
}

// certificateOf returns how the bus asks for the present certificate, nil if there is none.
func certificateOf(source *certs.Source) func() (*tls.Certificate, error) {
	if source.Certificate() == nil {
		return nil
	}
	return func() (*tls.Certificate, error) { return source.Certificate(), nil }
}

// reload reads the users and the certificates again, but for those of routes.
func (c *credentials) reload() error {
	var errs []error
	if c.users != nil {
		errs = append(errs, keptOld("users", c.users.Reload()))
	}
	if c.http != nil {
		errs = append(errs, keptOld("certificates for HTTP", c.http.Reload()))
	}
	if c.nats != nil {
		errs = append(errs, keptOld("certificates for the external NATS", c.nats.Reload()))
	}
	return errors.Join(errs...)
}

// keptOld says which part of a reload has failed, if err is not nil.
func keptOld(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the %s stay as they were: %w", what, err)
}

func (c *credentials) ofRoutes() routeCredentials {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.routes
}

// setRoutes gives the bus new credentials, and keeps them if it takes them.
func (c *credentials) setRoutes(b *bus.NATS, next routeCredentials) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := b.SetTLS(next.tls); err != nil {
		return err
	}
	c.routes = next
	return nil
}

// show tells when each certificate expires.
func (c *credentials) show(show shower) {
	for use, end := range c.ends() {
		show("certificate_expiry_timestamp_seconds", float64(end.Unix()), use)
	}
}

// ends returns when each certificate expires, by its use.
func (c *credentials) ends() map[string]time.Time {
	ends := map[string]time.Time{}
	for use, source := range map[string]*certs.Source{"http": c.http, "nats": c.nats, "route": c.ofRoutes().source} {
		if source != nil && source.Certificate() != nil {
			ends[use] = source.Expires()
		}
	}
	return ends
}

// ending returns those ends that are near or past; nil if none is.
func (c *credentials) ending() map[string]time.Time {
	ends := c.ends()
	maps.DeleteFunc(ends, func(_ string, end time.Time) bool { return time.Until(end) > endingNotice })
	if len(ends) == 0 {
		return nil
	}
	return ends
}

// warnOfEnding logs the certificates that need renewing, until done is closed.
func (c *credentials) warnOfEnding(done <-chan struct{}, log *slog.Logger) {
	for {
		for use, end := range c.ending() {
			log.Warn("certificate ends within a week, or has ended: renew it", "use", use, "end", end)
		}
		select {
		case <-time.After(endingRepeat):
		case <-done:
			return
		}
	}
}

// routeCredentials are what a node proves to others that it is a member with. Zero: nothing.
type routeCredentials struct {
	tls    bus.RouteTLS
	source *certs.Source // nil with secrets
}

func readRouteCredentials(c Config, log *slog.Logger) (read routeCredentials, err error) {
	if c.ClusterSecretFile != "" {
		if read.tls.Secrets, err = readSecrets(c.ClusterSecretFile); err != nil {
			return read, fmt.Errorf("cluster secret: %w", err)
		}
	}
	if read.source, err = openCertificates(c.RouteTLS, log); err != nil {
		return read, fmt.Errorf("TLS for routes: %w", err)
	}
	if read.source != nil {
		read.tls.CA, read.tls.Certificate = read.source.Authorities(), certificateOf(read.source)
	}
	return read, nil
}

func readSecrets(path string) ([]string, error) {
	file, err := os.Open(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok { // the secret itself may stand where its path should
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
