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
type authorityTrust struct {
	roots *x509.CertPool
	load  func() (*tls.Certificate, error)
}

func (a authorityTrust) certificate() (*tls.Certificate, error) {
	own, err := a.load()
	switch {
	case err != nil:
		return nil, misfit("this node's certificate cannot be read: %w", err)
	case own == nil || len(own.Certificate) == 0:
		return nil, misfit("this node has no certificate")
	default:
		return own, nil
	}
}

func (a authorityTrust) check() error {
	own, err := a.certificate()
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(bytes.Join(own.Certificate, nil))
	if err != nil || len(chain) == 0 {
		return misfit("this node's certificate is malformed")
	}
	if err := a.flaw(chain); err != nil {
		return misfit("this node's certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (a authorityTrust) verify(chain []*x509.Certificate) error {
	if chain[0].Issuer.CommonName == secretIssuer {
		return misfit("it has a cluster secret, and this node uses certificates instead; give all nodes the same")
	}
	if err := a.flaw(chain); err != nil {
		return misfit("its certificate %.64q %w", chain[0].Subject, err)
	}
	return nil
}

func (a authorityTrust) whyRefused() error {
	if err := a.check(); err != nil {
		return err
	}
	return misfit("it refused this node's certificate: it trusts another authority or a cluster secret, or its clock is wrong")
}

// checkChain returns why chain is not a valid node certificate, or nil. The message is worded to
// follow "the certificate".
func (a authorityTrust) flaw(chain []*x509.Certificate) error {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(chain[0].ExtKeyUsage, usage) {
			return errors.New("is not a node's: that needs the extended key usages serverAuth and clientAuth")
		}
		options := x509.VerifyOptions{Roots: a.roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{usage}}
		if _, err := chain[0].Verify(options); err != nil {
			return wordFlaw(chain[0], err)
		}
	}
	return nil
}

// describeVerifyError rewords an x509 error without the current time, which x509 includes, because
// the reporter recognises repeated errors by their text.
func wordFlaw(leaf *x509.Certificate, err error) error {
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
