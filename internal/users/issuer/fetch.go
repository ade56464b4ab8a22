package issuer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/input"
)

const (
	// fetchTimeout limits discovery and the download of the keys together. Logins may wait for that long.
	fetchTimeout = 5 * time.Second
	// maxDocumentBytes bounds a key set, a secret and a discovery document.
	maxDocumentBytes = 1 << 20
	maxRedirects     = 5
	// discoveryPath is that of OpenID Connect Discovery 1.0, section 4.
	discoveryPath = "/.well-known/openid-configuration"
)

// Location says where an issuer's keys are. If neither Keys nor Secret is set, they are found by discovery.
type Location struct {
	// Issuer is the claim "iss" of its tokens.
	Issuer string
	// Keys is the URL or the path of a JSON Web Key Set, and Secret the path of a shared secret.
	Keys, Secret string
}

// ErrMultiTenant explains why no token matches an issuer for which IsMultiTenant is true.
var ErrMultiTenant = errors.New("the issuer's URL stands for many tenants, but each token names its own: " +
	"add one issuer for each tenant, with the tenant's ID in the URL, as in the claim iss")

// IsMultiTenant reports whether an issuer is one of Microsoft Entra's shared endpoints, or the template that their
// discovery documents give as the issuer.
func IsMultiTenant(issuer string) bool {
	issuer = strings.ToLower(issuer)
	rest, isEntra := strings.CutPrefix(issuer, "https://login.microsoftonline.com/")
	tenant, _, _ := strings.Cut(rest, "/")
	isShared := tenant == "common" || tenant == "organizations"
	return isEntra && isShared || strings.Contains(issuer, "{tenantid}")
}

// IsURL reports whether Location.Keys is a URL rather than a path.
func IsURL(keys string) bool { return strings.Contains(keys, "://") }

// Within returns the location with its relative paths joined to dir.
func (l Location) Within(dir string) Location {
	for _, path := range []*string{&l.Keys, &l.Secret} {
		if *path != "" && !filepath.IsAbs(*path) && !IsURL(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return l
}

// url returns where a fetch begins, or "" if the keys are in a file.
func (l Location) url() string {
	switch {
	case IsURL(l.Keys):
		return l.Keys
	case l.Keys == "" && l.Secret == "":
		return strings.TrimSuffix(l.Issuer, "/") + discoveryPath
	}
	return ""
}

// Check returns an error if the keys cannot be fetched safely. It reads nothing.
func (l Location) Check() error {
	switch {
	case l.Keys != "" && l.Secret != "":
		return errors.New("give either keys or a secret, not both")
	case IsURL(l.Secret):
		return errors.New("the secret must be in a file, and not at a URL")
	case strings.HasSuffix(l.Issuer, discoveryPath):
		return fmt.Errorf("the issuer is the claim iss of its tokens: leave out %s", discoveryPath)
	case l.url() == "":
		return nil
	}
	return checkURL(l.url(), true)
}

// checkURL allows HTTPS and, if mayBeLocal is set, HTTP on this machine.
func checkURL(text string, mayBeLocal bool) error {
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		isLocalHTTP := u.Scheme == "http" && isLoopback(u) // such as a provider for development at http://localhost:8080
		if u.Scheme == "https" || mayBeLocal && isLocalHTTP {
			return nil
		}
	}
	return fmt.Errorf("keys are fetched only over HTTPS or from this machine, and not from %.200q: give an https URL, or a file of keys", text)
}

func isLoopback(u *url.URL) bool {
	return strings.EqualFold(u.Hostname(), "localhost") || net.ParseIP(u.Hostname()).IsLoopback()
}

// fetch returns the issuer's key set or secret.
func (l Location) fetch(ctx context.Context) ([]byte, error) {
	if l.url() == "" {
		return readFile(l.Keys + l.Secret)
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	first, _ := url.Parse(l.url()) // Check has parsed it
	// A provider elsewhere must not be able to point the node at a port of its own machine.
	mayBeLocal := isLoopback(first)
	document, err := download(ctx, l.url(), mayBeLocal)
	if err != nil || l.Keys != "" {
		return document, err
	}
	var provider struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	switch {
	case json.Unmarshal(document, &provider) != nil || provider.Keys == "":
		return nil, fmt.Errorf("%s is not an OpenID Connect configuration: check the issuer, or give the URL of its keys", l.url())
	case IsMultiTenant(provider.Issuer):
		return nil, ErrMultiTenant
	case provider.Issuer != l.Issuer: // OpenID Connect Discovery 1.0, section 4.3
		return nil, fmt.Errorf("the provider calls itself %.200q and not %q: write the issuer exactly like that", provider.Issuer, l.Issuer)
	}
	return download(ctx, provider.Keys, mayBeLocal)
}

func download(ctx context.Context, address string, mayBeLocal bool) ([]byte, error) {
	if err := checkURL(address, mayBeLocal); err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true // the next fetch is an hour away
	req.Header.Set("Accept", "application/json, application/jwk-set+json")
	req.Header.Set("User-Agent", "kvnode")
	client := http.Client{CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
		if len(earlier) > maxRedirects {
			return errors.New("too many redirects")
		}
		return checkURL(next.URL.String(), mayBeLocal)
	}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers with the status %d: check the issuer, or give the URL of its keys", address, resp.StatusCode)
	}
	return readDocument(address, resp.Body)
}

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	return readDocument(path, input.NewReader(file))
}

func readDocument(name string, r io.Reader) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, maxDocumentBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case len(raw) > maxDocumentBytes:
		return nil, fmt.Errorf("%s has more than 1 MiB: is it the right one?", name)
	}
	return raw, nil
}
