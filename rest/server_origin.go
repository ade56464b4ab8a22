package rest

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

var originForm = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\[[0-9a-f:.]+\])(:[0-9]{1,5})?$`)

// CheckOrigin returns an error if origin is not valid in Config.AllowOrigins.
func CheckOrigin(origin string) error {
	if !originForm.MatchString(normalizeOrigin(origin)) {
		return fmt.Errorf("bad origin %.80q: use scheme, host and port if any, as in https://app.example.com, without a path or '*'", origin)
	}
	return nil
}

// normalizeOrigin converts an origin copied from an address bar to the form of the Origin header.
func normalizeOrigin(origin string) string {
	origin = strings.TrimSuffix(strings.ToLower(origin), "/")
	if strings.HasPrefix(origin, "https://") {
		return strings.TrimSuffix(origin, ":443")
	}
	return strings.TrimSuffix(origin, ":80")
}

// origins implements the protection against cross-origin requests, and CORS.
type origins struct {
	allowed  map[string]bool
	cross    *http.CrossOriginProtection
	hasUsers bool
}

func newOrigins(config Config) origins {
	o := origins{allowed: map[string]bool{}, cross: http.NewCrossOriginProtection(), hasUsers: config.Users != nil}
	for _, origin := range config.AllowOrigins {
		o.allowed[normalizeOrigin(origin)] = true
	}
	return o
}

// check refuses writes from web pages of other origins. With DNS rebinding, such a page points its
// own name at this machine, so the browser treats it as same-origin. Its Origin header still has
// that name, so on a loopback connection only loopback origins may write. A node with users does
// not need this rule, because the page has no credentials.
func (o origins) check(r *http.Request) error {
	if r.Header["Origin"] == nil && r.Header["Sec-Fetch-Site"] == nil {
		return nil // not sent by a browser
	}
	origin := r.Header.Get("Origin")
	if o.allowed[origin] {
		return nil
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	mayBeRebound := origin != "" && !isRead && !o.hasUsers && arrivedOnLoopback(r) && !isLoopbackOrigin(origin)
	if mayBeRebound || o.cross.Check(r) != nil {
		return fmt.Errorf("%w (%.80q): if the page is yours, start the node with --allow-origin", ErrCrossOrigin, origin)
	}
	return nil
}

// applyCORS sets the headers that let an allowed page read the response. It reports whether the
// request was a preflight, which it has then answered. Credentials stored in the browser are not
// allowed; a page must send its own.
func (o origins) applyCORS(w http.ResponseWriter, r *http.Request) (isAnswered bool) {
	if len(o.allowed) == 0 {
		return false
	}
	h, origin := w.Header(), r.Header.Get("Origin")
	h.Add("Vary", "Origin")
	if !o.allowed[origin] {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", "*")
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "*")
	h.Set("Access-Control-Allow-Headers", "Authorization, *")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}

func arrivedOnLoopback(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && local.IP.IsLoopback()
}

func isLoopbackOrigin(origin string) bool {
	u, err := url.Parse(origin)
	if err != nil {
		return false
	}
	host := strings.TrimSuffix(u.Hostname(), ".")
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || net.ParseIP(host).IsLoopback()
}
