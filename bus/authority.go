package bus

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// caTrust authenticates nodes by certificates from the operator's CA. A node's certificate must
// allow both serverAuth and clientAuth, whichever side dials, which keeps out clients with
// certificates from the same CA. Host names are not checked: routes are symmetric, and the
// accepting side has no name to expect.
type caTrust struct {
	roots *x509.CertPool
	load  func() (*tls.Certificate, error)
}

func (a caTrust) certificate() (*tls.Certificate, error) {
	own, err := a.load()
	switch {
	case err != nil:
		return nil, tlsError("this node's certificate cannot be read: %w", err)
	case own == nil || len(own.Certificate) == 0:
		return nil, tlsError("this node has no certificate")
	default:
		return own, nil
	}
}

func (a caTrust) check() error {
	own, err := a.certificate()
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(bytes.Join(own.Certificate, nil))
	if err != nil || len(chain) == 0 {
		return tlsError("this node's certificate is malformed")
	}
	if err := a.checkChain(chain); err != nil {
		return tlsError("this node's certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (a caTrust) verify(chain []*x509.Certificate) error {
	if chain[0].Issuer.CommonName == secretIssuer {
		return tlsError("it has a cluster secret, and this node uses certificates instead; give all nodes the same")
	}
	if err := a.checkChain(chain); err != nil {
		return tlsError("its certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (a caTrust) whyRefused() error {
	if err := a.check(); err != nil {
		return err
	}
	return tlsError("it refused this node's certificate: it trusts another authority or a cluster secret, or its clock is wrong")
}

// checkChain returns why chain is not a valid node certificate, or nil. The message is worded to
// follow "the certificate".
func (a caTrust) checkChain(chain []*x509.Certificate) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(chain[0].ExtKeyUsage, usage) {
			return errors.New("is not a node's: that needs the extended key usages serverAuth and clientAuth")
		}
		options := x509.VerifyOptions{Roots: a.roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}}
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
		return fmt.Errorf("is from another authority, %.64q, than this node trusts", leaf.Issuer)
	}
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired {
		return fmt.Errorf("is not valid: %w", err)
	}
	whose := ""
	if !invalid.Cert.Equal(leaf) {
		whose = "is from an authority that "
	}
	if time.Now().Before(invalid.Cert.NotBefore) {
		return fmt.Errorf("%sis not valid before %s; check the clocks", whose, invalid.Cert.NotBefore.Format(time.RFC3339))
	}
	return fmt.Errorf("%sexpired at %s; renew it", whose, invalid.Cert.NotAfter.Format(time.RFC3339))
}
