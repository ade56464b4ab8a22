package bus

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// caTrust authenticates nodes by certificates from the operator's CA. A node's certificate must
// allow both serverAuth and clientAuth, whichever side dials, which keeps out clients with
// certificates from the same CA. Host names are not checked: routes are symmetric, and the
// accepting side has no name to expect.
type caTrust struct {
	roots *x509.CertPool
	load  func() (*tls.Certificate, error)
}

func (t caTrust) certificate() (*tls.Certificate, error) {
	own, err := t.load()
	switch {
	case err != nil:
		return nil, tlsError("this node's certificate cannot be read: %w", err)
	case own == nil || len(own.Certificate) == 0:
		return nil, tlsError("this node has no certificate")
	default:
		return own, nil
	}
}

func (t caTrust) check() error {
	own, err := t.certificate()
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(bytes.Join(own.Certificate, nil))
	if err != nil || len(chain) == 0 {
		return tlsError("this node's certificate is malformed")
	}
	if err := t.checkChain(chain); err != nil {
		return tlsError("this node's certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (t caTrust) verify(chain []*x509.Certificate) error {
	if chain[0].Issuer.CommonName == secretIssuer {
		return tlsError("it has a cluster secret, and this node uses certificates instead; give all nodes the same")
	}
	if err := t.checkChain(chain); err != nil {
		return tlsError("its certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (t caTrust) whyRefused() error {
	if err := t.check(); err != nil {
		return err
	}
	return tlsError("it refused this node's certificate: it trusts another CA or a cluster secret, or its clock is wrong")
}

// checkChain returns why chain is not a valid node certificate, or nil. The message is worded to
// follow "the certificate".
func (t caTrust) checkChain(chain []*x509.Certificate) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(chain[0].ExtKeyUsage, usage) {
			return errors.New("is not a node certificate: it needs the extended key usages serverAuth and clientAuth")
		}
		options := x509.VerifyOptions{Roots: t.roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}}
		if _, err := chain[0].Verify(options); err != nil {
			return describeVerifyError(chain[0], err)
		}
	}
	return nil
}

// describeVerifyError rewords an x509 error without the current time, which x509 includes, because
// the reporter recognises repeated errors by their text.
func describeVerifyError(leaf *x509.Certificate, err error) error {
	if _, foreign := errors.AsType[x509.UnknownAuthorityError](err); foreign {
		return fmt.Errorf("is from another CA, %.64q, which this node does not trust", leaf.Issuer)
	}
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired {
		return fmt.Errorf("is not valid: %w", err)
	}
	whose := ""
	if !invalid.Cert.Equal(leaf) {
		whose = "is from a CA that "
	}
	if time.Now().Before(invalid.Cert.NotBefore) {
		return fmt.Errorf("%sis not valid before %s; check the clocks", whose, invalid.Cert.NotBefore.Format(time.RFC3339))
	}
	return fmt.Errorf("%sexpired at %s; renew it", whose, invalid.Cert.NotAfter.Format(time.RFC3339))
}

const (
	// Anyone who reaches a route port receives a certificate and can test guesses against it
	// offline, so a secret must be long.
	minSecretBytes = 24
	maxSecretBytes = 1024
	// Every secret adds a certificate to every handshake.
	maxSecrets = 8

	// secretPurpose and secretIssuer are part of the protocol between nodes.
	secretPurpose = "kvnode route authority 1"
	secretIssuer  = "kvnode cluster secret"

	secretHint = "make one with 'openssl rand -base64 32'"
)

// ParseSecrets parses the text of a file with one secret per line. It trims white space, and skips
// empty lines and lines that begin with #. Errors give the line number but never quote the line.
func ParseSecrets(text string) ([]string, error) {
	var secrets []string
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(text)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if err := checkSecret(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if secrets = append(secrets, line); len(secrets) > maxSecrets {
			return nil, fmt.Errorf("line %d: more than %d cluster secrets; every line is one", i+1, maxSecrets)
		}
	}
	if len(secrets) == 0 {
		return nil, errors.New("there is no cluster secret in it; " + secretHint)
	}
	return secrets, nil
}

func checkSecret(secret string) error {
	switch {
	case !utf8.ValidString(secret) || strings.ContainsFunc(secret, unicode.IsControl):
		return errors.New("a cluster secret is a line of text, and this is not; " + secretHint)
	case strings.HasPrefix(secret, "-----"): // a well-known line would be a guessable secret
		return errors.New("a key or certificate in PEM is not a cluster secret; " + secretHint)
	case len(secret) < minSecretBytes || len(secret) > maxSecretBytes:
		return fmt.Errorf("a cluster secret has %d to %d bytes, not %d; %s", minSecretBytes, maxSecretBytes, len(secret), secretHint)
	default:
		return nil
	}
}

// secretTrust authenticates nodes by shared secrets. A CA key is derived from each secret. A node
// generates its own key and presents one certificate for it from each of these CAs, so two nodes
// trust each other if they share any secret. Validity periods are not checked, so clocks do not
// matter.
type secretTrust struct {
	caKeys []ed25519.PublicKey
	own    tls.Certificate
}

func newSecretTrust(secrets []string) (*secretTrust, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key for routes: %w", err)
	}
	s := &secretTrust{own: tls.Certificate{PrivateKey: private}}
	issuer := &x509.Certificate{Subject: pkix.Name{CommonName: secretIssuer}}
	node := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "kvnode"},
		NotBefore:   time.Unix(0, 0),
		NotAfter:    time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC), // no expiry: RFC 5280, 4.1.2.5
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, secret := range secrets {
		seed, err := hkdf.Key(sha256.New, []byte(secret), nil, secretPurpose, ed25519.SeedSize)
		if err != nil {
			return nil, fmt.Errorf("derive a CA key from the cluster secret: %w", err)
		}
		caKey := ed25519.NewKeyFromSeed(seed)
		der, err := x509.CreateCertificate(rand.Reader, node, issuer, public, caKey)
		if err != nil {
			return nil, fmt.Errorf("make a certificate for routes: %w", err)
		}
		s.caKeys = append(s.caKeys, caKey.Public().(ed25519.PublicKey))
		s.own.Certificate = append(s.own.Certificate, der)
	}
	return s, nil
}

func (s *secretTrust) certificate() (*tls.Certificate, error) { return &s.own, nil }

func (s *secretTrust) check() error { return nil }

func (s *secretTrust) verify(chain []*x509.Certificate) error {
	if chain[0].Issuer.CommonName != secretIssuer {
		return tlsError("it presents a certificate from %.64q, and this node has a cluster secret; give all nodes the same", chain[0].Issuer)
	}
	for _, c := range chain[:min(len(chain), maxSecrets)] {
		if !bytes.Equal(c.RawSubjectPublicKeyInfo, chain[0].RawSubjectPublicKeyInfo) {
			continue // the handshake proves possession of the first key only; certificates can be copied
		}
		for _, caKey := range s.caKeys {
			if ed25519.Verify(caKey, c.RawTBSCertificate, c.Signature) {
				return nil
			}
		}
	}
	return tlsError("the cluster secrets differ; give all nodes the same")
}

func (s *secretTrust) whyRefused() error {
	return tlsError("it refused this node: the cluster secrets differ, or it uses certificates instead; give all nodes the same")
}
