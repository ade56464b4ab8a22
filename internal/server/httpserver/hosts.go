package httpserver

// With DNS rebinding, a web page points its own name at a node's address. The browser then treats the
// node as the page's origin, and lets the page read and write. The request still has the page's name
// in its Host header, so a server without users answers only under names that a stranger cannot
// register. That applies to programs too, since a page can choose the headers by which a browser could be told from them.

import (
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/rest"
)

var hostForm = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)

// CheckHost returns an error if host is not valid in Config.AllowHosts.
func CheckHost(host string) error {
	if !hostForm.MatchString(host) {
		return fmt.Errorf("bad host %.80q: use a name such as kv.example.com, without a scheme, a port or '*'", host)
	}
	return nil
}

// hosts is the set of names under which a server without users answers.
type hosts struct {
	names    map[string]bool
	tls      *certs.Source // may be nil
	isListed bool          // the operator has listed names, so all clients must use them
}

func newHosts(config Config) hosts {
	h := hosts{names: map[string]bool{"localhost": true}, tls: config.TLS, isListed: len(config.AllowHosts) > 0}
	for _, host := range slices.Concat(config.OwnHosts, config.AllowHosts) {
		h.names[normalizeHost(host)] = true
	}
	for _, origin := range config.AllowOrigins {
		h.names[normalizeHost(hostOfOrigin(origin))] = true
	}
	return h
}

// normalizeHost removes the port and a final dot, and converts the name to lower case.
func normalizeHost(host string) string {
	name, _, _ := strings.Cut(host, ":")
	return strings.TrimSuffix(strings.ToLower(name), ".")
}

// check refuses a request for a name that is not in the set. A page cannot forge its origin, so one
// whose origin is allowed may use any name, unless the operator has listed some.
func (h hosts) check(r *http.Request, isAllowedOrigin bool) error {
	if isAllowedOrigin && !h.isListed || r.Host == "" || h.has(r.Host) {
		return nil
	}
	return reword.As(fmt.Sprintf("refused: a node without users answers only to its own names: if this is one, start it with --allow-host %.253s",
		normalizeHost(r.Host)), rest.ErrCrossOrigin)
}

// has reports whether a host, which may have a port, is in the set. For an address or a listed name it
// does not allocate.
func (h hosts) has(host string) bool {
	given, _, _ := strings.Cut(host, ":")
	if !strings.Contains(given, ".") { // this includes the start of an IPv6 address
		return given != ""
	}
	name := normalizeHost(given)
	if h.names[name] || strings.HasSuffix(name, ".localhost") {
		return true
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return h.tls != nil && h.tls.Certificate().Leaf.VerifyHostname(name) == nil
}
