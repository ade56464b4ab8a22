package readreplica

// How a device learns whose login it has. Package login has the rules.

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/rest"
)

// identifyTimeout is how long SetLogin waits for a core to name the user of a new token.
const identifyTimeout = 3 * time.Second

var errUnidentified = errors.New("the device has a new access token, whose user no node has named yet")

// claimOf returns what a configuration says about its user, and a configuration that cannot log in as another.
func claimOf(cfg Config) (login.Login, Config) {
	if cfg.Token != "" {
		return loginOf(cfg.Token), cfg
	}
	if cfg.TokenFunc != nil {
		return login.Login{AwaitsToken: true}, cfg
	}
	if cfg.User != "" || cfg.TLS == nil || cfg.TLS.GetClientCertificate == nil {
		return login.Login{User: cfg.User}, cfg
	}
	// The certificate's file is read again whenever it changes, without a reload.
	current := cfg.TLS.GetClientCertificate
	user := userOf(current(new(tls.CertificateRequestInfo)))
	cfg.TLS = cfg.TLS.Clone()
	cfg.TLS.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		cert, err := current(request)
		if err == nil && userOf(cert, nil) != user {
			return nil, fmt.Errorf("%w: --follow-cert is no longer that of %q: send the device SIGHUP to change its user", follower.ErrMisconfigured, user)
		}
		return cert, err
	}
	return login.Login{User: user}, cfg
}

// userOf returns the common name of a certificate, or "" if there is none.
func userOf(cert *tls.Certificate, err error) string {
	if err != nil || len(cert.Certificate) == 0 {
		return ""
	}
	leaf, err := x509.ParseCertificate(cert.Certificate[0])
	if err != nil {
		return ""
	}
	return leaf.Subject.CommonName
}

// askForUser returns the login of a token as a core sees it.
func (c *cores) askForUser(ctx context.Context, cfg Config, addr string) (login.Login, error) {
	client, err := rest.NewClientWith(c.clientConfig(cfg, addr))
	if err != nil {
		return login.Login{}, err
	}
	defer client.Close()
	name, err := client.UserName(ctx)
	if err != nil {
		return login.Login{}, err
	}
	l, _ := claimOf(cfg)
	l.User, l.IsConfirmed = cmp.Or(name, l.User), true
	return l, nil
}

// setDeviceLogin first asks the device's core, if it has one, so that a rotated token interrupts nothing.
func (c *cores) setDeviceLogin(cfg Config, core follower.Core) error {
	l, cfg := claimOf(cfg)
	if old, _ := c.login(); cfg.Token != "" && !isSameLogin(cfg.Token, old.Token) && core.Addr != "" {
		ctx, cancel := context.WithTimeout(context.Background(), identifyTimeout)
		defer cancel()
		if confirmed, err := c.askForUser(ctx, cfg, core.Addr); err == nil {
			l = confirmed
		}
	}
	c.loginMu.Lock()
	defer c.loginMu.Unlock()
	return c.device.SetLogin(l, func(q login.Question) { c.setLogin(cfg, q) })
}

// maybeIdentify asks a core for the user of a device's token, if the question is at least that urgent. If the
// user has changed, the follower restarts, which cancels ctx.
func (c *cores) maybeIdentify(ctx context.Context, addr string, least login.Question) error {
	asked, question := c.login()
	if question < least {
		return nil
	}
	if asked.Token == "" {
		c.noteOtherToken()
		return errNoTokenYet
	}
	l, err := c.askForUser(ctx, asked, addr)
	if err == nil {
		err = c.confirm(asked.Token, l)
	}
	if question == login.Optional {
		return nil
	}
	return err
}

func (c *cores) confirm(token string, l login.Login) error {
	c.loginMu.Lock()
	defer c.loginMu.Unlock()
	cfg, _ := c.login()
	if !isSameLogin(cfg.Token, token) { // it was replaced meanwhile
		return errUnidentified
	}
	return c.device.SetLogin(l, func(q login.Question) { c.setLogin(cfg, q) })
}
