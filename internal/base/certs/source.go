package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

// Files names the PEM files of a TLS endpoint.
type Files struct {
	// Cert is the endpoint's certificate, followed by any intermediates, and Key is its private
	// key. A client may omit both.
	Cert, Key string
	// CA holds the trusted CAs. Without it, a client trusts the system's CAs and a server does not
	// ask for client certificates.
	CA string
}

// Source provides the contents of Files, and checks on every use whether the files have changed.
// While they are unusable, for example between the renewal of a certificate and of its key, it
// keeps the previous contents. It is safe for concurrent use and starts no goroutine.
type Source struct {
	files  Files
	log    *slog.Logger
	serves bool // the certificate must be usable by a server

	mu     sync.Mutex    // guards what follows
	seen   []os.FileInfo // the files' state before the last attempt to read them
	loaded material
}

// material is the parsed contents of the files.
type material struct {
	own *tls.Certificate
	cas *x509.CertPool
}

// Open reads the files. The results of later reloads go to log, which may be nil.
func Open(files Files, log *slog.Logger) (*Source, error) { return open(files, log, false) }

// OpenServer is like Open, but refuses, also on a reload, a certificate whose usages do not allow
// serving.
func OpenServer(files Files, log *slog.Logger) (*Source, error) { return open(files, log, true) }

func open(files Files, log *slog.Logger, serves bool) (*Source, error) {
	if (files.Cert == "") != (files.Key == "") {
		return nil, errors.New("a certificate and its key go together: name both files, or one file twice that has both")
	}
	s := &Source{files: files, serves: serves, log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	if err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the files whether or not they have changed. On an error the previous contents stay
// in use.
func (s *Source) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloadLocked()
}

// Certificate returns the endpoint's certificate, or nil without Files.Cert. The caller must not
// modify it.
func (s *Source) Certificate() *tls.Certificate { return s.current().own }

// Authorities returns the CAs in Files.CA, or nil without that file. The caller must not modify the
// pool.
func (s *Source) Authorities() *x509.CertPool { return s.current().cas }

// Expires returns when the endpoint's certificate expires, or the zero time if there is none.
func (s *Source) Expires() time.Time {
	if own := s.Certificate(); own != nil {
		return own.Leaf.NotAfter
	}
	return time.Time{}
}

// Server returns a server configuration that follows changes to the files. With Files.CA, it
// verifies the certificate of any client that presents one. Session resumption is off, so every
// connection is checked against the current files.
func (s *Source) Server() *tls.Config {
	return s.ServerAskingIf(func() bool { return true })
}

// ServerAskingIf is like Server, but asks a client for its certificate only if isUseful, which is called for each
// handshake. A browser that is asked may show a dialog, or fail the other requests that it has begun.
func (s *Source) ServerAskingIf(isUseful func() bool) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := s.current()
		config := &tls.Config{MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true}
		if now.own != nil {
			config.Certificates = []tls.Certificate{*now.own}
		}
		if now.cas != nil && isUseful() {
			config.ClientAuth, config.ClientCAs = tls.VerifyClientCertIfGiven, now.cas
		}
		return config, nil
	}}
}

// Client returns a client configuration. Its CAs are fixed at the time of the call, but its
// certificate follows changes to the files. The certificate is presented even to a server that asks
// for other CAs, so that both sides get a meaningful error.
func (s *Source) Client() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: s.Authorities(),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return cmp.Or(s.Certificate(), &tls.Certificate{}), nil
		},
	}
}

func (s *Source) current() material {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.EqualFunc(s.seen, s.files.stat(), isUnchanged) {
		return s.loaded
	}
	if err := s.reloadLocked(); err != nil {
		s.log.Warn("changed certificates cannot be used, keeping the previous ones", "error", err)
	} else {
		s.log.Info("certificates read again", "cert", s.files.Cert, "ca", s.files.CA)
	}
	return s.loaded
}

func (s *Source) reloadLocked() error {
	s.seen = s.files.stat()
	read, err := s.files.read()
	if err != nil {
		return err
	}
	if s.serves && read.own != nil && !mayServe(read.own.Leaf) {
		return fmt.Errorf("%s is not a server's certificate, since it lacks the usage serverAuth: 'kvnode cert create-node' makes one", s.files.Cert)
	}
	s.loaded = read
	if read.own != nil && time.Now().After(read.own.Leaf.NotAfter) {
		s.log.Warn("certificate has expired, others will refuse it", "cert", s.files.Cert, "expired", read.own.Leaf.NotAfter)
	}
	return nil
}

// mayServe applies the rule that clients use: a certificate without extended key usages allows all.
func mayServe(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

func (f Files) read() (m material, err error) {
	if f.Cert != "" {
		pair, err := readPair(f.Cert, f.Key)
		if err != nil {
			return m, err
		}
		if m.own, err = pair.parse(); err != nil {
			return m, fmt.Errorf("%s and %s: %w", f.Cert, f.Key, err)
		}
	}
	if f.CA != "" {
		m.cas, err = readPool(f.CA)
	}
	return m, err
}

// stat returns information on those files that exist and are regular. Others, such as pipes, cannot
// be read twice.
func (f Files) stat() (all []os.FileInfo) {
	for _, path := range []string{f.Cert, f.Key, f.CA} {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			all = append(all, info)
		}
	}
	return all
}

func isUnchanged(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
}
