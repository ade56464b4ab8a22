package rest

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ClientConfig configures the nodes that a client uses and its credentials. Zero fields mean the
// defaults.
type ClientConfig struct {
	// Addrs lists nodes of one cluster, each as host:port or as an http or https URL. Required. The
	// client uses the first that is ready, and stays with it as long as it responds. If one address
	// is an https URL and there is a login, host:port means https too.
	Addrs []string
	// User and Password are for Basic authentication. Default: those in the address, if any.
	User, Password string
	// Token is an access token, for Bearer authentication instead.
	Token string
	// TokenFunc, if set, gives the current access token in place of Token. It is called before each request, also
	// concurrently, so it should cache the token. If a node refuses one, the client asks again and repeats the request,
	// unless that streams its body. Watches resume with the next token, and wait two minutes for an identity provider's.
	// If the function fails, the request fails with [ErrUnauthenticated], or with [kv.ErrNotReady] after an error of the
	// network. Save and Modify never continue with the token of another end user.
	TokenFunc func(context.Context) (string, error)
	// TLS holds the trusted CAs and the client's certificate. If it is set, host:port means https.
	// Default: the system's CAs and no certificate.
	TLS *tls.Config
	// Proxy is the URL of a web proxy for all connections, as http://host:port or http://user:password@host:port.
	// HTTPS passes through it encrypted. Default: none, whatever the environment says.
	Proxy string
	// Patience is how long one of several nodes may be silent before the next is tried. A request
	// that has waited this long also triggers a health check of its node, and fails if that gets no
	// response within five times as long. Default 1 s. A shorter time may abandon nodes that are
	// merely busy.
	Patience time.Duration
}

// Validate returns an ErrBadRequest for a configuration that cannot work. The error never includes
// a secret.
func (c ClientConfig) Validate() error {
	_, err := c.endpoints()
	return cmp.Or(err, c.validateFields())
}

func (c ClientConfig) validateFields() error {
	switch {
	case len(c.Addrs) == 0:
		return fmt.Errorf("%w: there is no address", ErrBadRequest)
	case c.hasToken() && c.User != "":
		return fmt.Errorf("%w: log in with a user or with a token, not with both", ErrBadRequest)
	case c.Password != "" && c.User == "":
		return fmt.Errorf("%w: there is a password, but no user", ErrBadRequest)
	case strings.Contains(c.User, ":"):
		return fmt.Errorf("%w: the name of a user has no colon", ErrBadRequest)
	case isMalformedToken(c.Token):
		return fmt.Errorf("%w: %w", ErrBadRequest, errMalformedToken)
	case c.Proxy != "" && c.proxyURL() == nil:
		return fmt.Errorf("%w: a proxy is given as http://host:port or http://user:password@host:port", ErrBadRequest)
	case c.Patience < 0:
		return fmt.Errorf("%w: Patience is negative: %s", ErrBadRequest, c.Patience)
	default:
		return nil
	}
}

func (c ClientConfig) hasToken() bool { return c.Token != "" || c.TokenFunc != nil }

// proxyURL returns nil unless Proxy is valid.
func (c ClientConfig) proxyURL() *url.URL {
	u, err := url.Parse(c.Proxy)
	if err != nil || u.Scheme != "http" || u.Hostname() == "" {
		return nil
	}
	if hasRest := strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != ""; hasRest || !validPort(u.Port()) {
		return nil
	}
	return u
}

func (c ClientConfig) endpoints() ([]*endpoint, error) {
	// If any address has credentials, errors quote no address at all. A list that was split at
	// commas may have pieces of one password in several addresses.
	hasSecret := slices.ContainsFunc(c.Addrs, func(addr string) bool { return strings.Contains(addr, "@") })
	var all []*endpoint
	for i, addr := range c.Addrs {
		u, err := c.parse(addr)
		switch {
		case err != nil && hasSecret:
			return nil, fmt.Errorf("%w: address %d: %w; percent-encode a password in it", ErrBadRequest, i+1, err)
		case err != nil:
			return nil, fmt.Errorf("%w: address %q: %w", ErrBadRequest, addr, err)
		}
		login := c.authorization(u.User)
		u.User = nil
		all = append(all, &endpoint{
			url: u, base: strings.TrimRight(u.String(), "/"), prefix: strings.TrimRight(u.EscapedPath(), "/"), authorization: login, token: c.TokenFunc,
		})
	}
	return all, nil
}

func (c ClientConfig) parse(addr string) (*url.URL, error) {
	switch {
	case strings.Contains(addr, "://"):
	case c.impliesHTTPS(addr):
		addr = "https://" + addr
	default:
		addr = "http://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("want host:port or http://host:port")
	}
	if !validPort(u.Port()) {
		return nil, errors.New("the port is a number from 1 to 65535")
	}
	return u, nil
}

// impliesHTTPS reports whether an address without a scheme uses HTTPS. A failover must not expose a
// login that another address protects. Without a login, a list may mix https URLs with plain nodes.
func (c ClientConfig) impliesHTTPS(addr string) bool {
	hasLogin := c.hasToken() || c.User != "" || strings.Contains(addr, "@")
	isHTTPS := func(other string) bool { return strings.HasPrefix(strings.ToLower(other), "https://") }
	return c.TLS != nil || hasLogin && slices.ContainsFunc(c.Addrs, isHTTPS)
}

// authorization returns the Authorization header, or "" if there are no fixed credentials.
func (c ClientConfig) authorization(inAddress *url.Userinfo) string {
	r := http.Request{Header: http.Header{}}
	switch {
	case c.TokenFunc != nil:
	case c.Token != "":
		return "Bearer " + c.Token
	case c.User != "":
		r.SetBasicAuth(c.User, c.Password)
	case inAddress != nil:
		password, _ := inAddress.Password()
		r.SetBasicAuth(inAddress.Username(), password)
	}
	return r.Header.Get("Authorization")
}

// maxRedirects is the limit of net/http.
const maxRedirects = 10

// checkRedirect keeps credentials and certificates from being sent to another address; net/http
// would send them to any port of the same host. With several addresses no redirect is followed,
// because after a failure it would be unknown whether the request had arrived.
func (c ClientConfig) checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	leaves := next.URL.Scheme != first.URL.Scheme || next.URL.Host != first.URL.Host
	isPrivate := first.Header.Get("Authorization") != "" || c.TLS != nil
	if leaves && isPrivate || len(c.Addrs) > 1 || len(via) >= maxRedirects {
		return fmt.Errorf("%w to %s://%s", ErrRedirected, next.URL.Scheme, next.URL.Host)
	}
	return nil
}

func validPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && n > 0
}
