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

// Files are the paths of files in PEM.
type Files struct {
	// Cert is one's own certificate, followed by those between it and the authority, and Key its key.
	// A client may have neither.
	Cert, Key string
	// CA has the authorities that are trusted. Without it a client trusts those of the system, and a
	// server asks for no certificate.
	CA string
}

// Source has what Files say. Whenever it is asked, it looks whether they have changed; while they cannot
// be used, as between the renewal of a certificate and of its key, it goes on with what it has. It is safe
// for concurrent use, and starts no goroutine.
type Source struct {
	files  Files
	log    *slog.Logger
	serves bool // the certificate must be fit for a server

	mu   sync.Mutex    // guards what follows
	seen []os.FileInfo // the files before they were last read, with or without success
	held material
}

// material is one reading of the files.
type material struct {
	own         *tls.Certificate
	authorities *x509.CertPool
}

// Open reads the files. The logger, which may be nil, hears what comes of later changes.
func Open(files Files, log *slog.Logger) (*Source, error) { return open(files, log, false) }

// OpenServer is Open for a server. It takes no certificate, now or later, whose usages rule that out.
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

// Reload reads the files, changed or not. After an error all is as it was.
func (s *Source) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloadLocked()
}

// Certificate returns one's own, nil without Files.Cert. The caller must not change it.
func (s *Source) Certificate() *tls.Certificate { return s.current().own }

// Authorities returns those of Files.CA, nil without. The caller must not change them.
func (s *Source) Authorities() *x509.CertPool { return s.current().authorities }

// Expires is when one's own certificate ends; zero without one.
func (s *Source) Expires() time.Time {
	if own := s.Certificate(); own != nil {
		return own.Leaf.NotAfter
	}
	return time.Time{}
}

// Server returns a configuration that follows the files. With Files.CA it verifies the certificate of a
// client that shows one. No session is resumed, so every connection meets the files as they are.
func (s *Source) Server() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := s.current()
		config := &tls.Config{MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true}
		if now.own != nil {
			config.Certificates = []tls.Certificate{*now.own}
		}
		if now.authorities != nil {
			config.ClientAuth, config.ClientCAs = tls.VerifyClientCertIfGiven, now.authorities
		}
		return config, nil
	}}
}

// Client returns a configuration with the authorities of this moment, whose own certificate follows the
// files. It shows that also to a server that names other authorities, so that both learn what is wrong.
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
		return s.held
	}
	if err := s.reloadLocked(); err != nil {
		s.log.Warn("changed certificates cannot be used, the earlier ones hold", "error", err)
	} else {
		s.log.Info("certificates read again", "cert", s.files.Cert, "ca", s.files.CA)
	}
	return s.held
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
	s.held = read
	if read.own != nil && time.Now().After(read.own.Leaf.NotAfter) {
		s.log.Warn("certificate has expired, others will refuse it", "cert", s.files.Cert, "expired", read.own.Leaf.NotAfter)
	}
	return nil
}

// mayServe judges as clients do: a certificate that names no usage has all.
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
		m.authorities, err = readPool(f.CA)
	}
	return m, err
}

// stat describes those of the files that are there, and can be read twice: a pipe cannot.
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
