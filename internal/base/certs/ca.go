// Package certs issues certificates for nodes and clients ([CA]), and serves certificates from PEM
// files to TLS, reloading them when the files change ([Source]).
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// backdating makes a new certificate valid on a machine whose clock is behind.
const backdating = time.Hour

var hostForm = sync.OnceValue(func() *regexp.Regexp { //nolint:gochecknoglobals // a constant that is too slow to compile at every start
	return regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*$`)
})

// Pair is a certificate and its private key, both in PEM.
type Pair struct {
	Cert, Key []byte
}

// CA is a certificate authority.
type CA struct {
	// Pair is the CA's own certificate and key.
	Pair

	cert *x509.Certificate
	key  crypto.PrivateKey
}

// NewCA creates a CA with a new key.
func NewCA(name string, notAfter time.Time) (*CA, error) {
	cert := template(name, notAfter)
	cert.IsCA, cert.MaxPathLenZero, cert.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	pair, err := issue(cert, nil)
	if err != nil {
		return nil, err
	}
	return parseCA(pair)
}

// ReadCA reads a CA from its certificate and key files.
func ReadCA(certFile, keyFile string) (*CA, error) {
	pair, err := readPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	a, err := parseCA(pair)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
	case !a.cert.IsCA:
		return nil, fmt.Errorf("%s is not a CA certificate: 'kvnode cert create-ca' makes one", certFile)
	}
	return a, nil
}

// Expires returns when the CA expires, and with it every certificate that it has signed.
func (c *CA) Expires() time.Time { return c.cert.NotAfter }

// Node issues a certificate with which a node can both accept and open connections. It is valid for
// hosts (DNS names or IP addresses), for loopback, and for name if that is a valid host name.
func (c *CA) Node(name string, hosts []string, notAfter time.Time) (Pair, error) {
	cert := template(name, notAfter)
	cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	hosts = append([]string{"localhost", "127.0.0.1", "::1"}, hosts...)
	if hostForm().MatchString(name) {
		hosts = append(hosts, name)
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		switch ip := net.ParseIP(strings.Trim(host, "[]")); {
		case ip != nil:
			cert.IPAddresses = append(cert.IPAddresses, ip)
		case hostForm().MatchString(host):
			cert.DNSNames = append(cert.DNSNames, host)
		default:
			return Pair{}, fmt.Errorf("bad host %.80q: use a name in ASCII or an IP address, without scheme and port", host)
		}
	}
	return issue(cert, c)
}

// Client issues a certificate that names a user. It cannot be used to serve or to join a cluster.
func (c *CA) Client(user string, notAfter time.Time) (Pair, error) {
	cert := template(user, notAfter)
	cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return issue(cert, c)
}

func parseCA(pair Pair) (*CA, error) {
	parsed, err := pair.parse()
	if err != nil {
		return nil, err
	}
	return &CA{Pair: pair, cert: parsed.Leaf, key: parsed.PrivateKey}, nil
}

func template(name string, notAfter time.Time) *x509.Certificate {
	begin := slices.MinFunc([]time.Time{time.Now(), notAfter}, time.Time.Compare)
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: begin.Add(-backdating), NotAfter: notAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}
}

// issue generates a key and its certificate, which is self-signed if by is nil. The curve is P-256
// because browsers do not accept Ed25519.
func issue(cert *x509.Certificate, by *CA) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, fmt.Errorf("make key: %w", err)
	}
	if by == nil {
		by = &CA{cert: cert, key: key}
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, by.cert, key.Public(), by.key)
	if err != nil {
		return Pair{}, fmt.Errorf("sign certificate: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, fmt.Errorf("encode key: %w", err)
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: signed}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: private}),
	}, nil
}
