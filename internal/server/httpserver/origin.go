package httpserver

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/kvnode/kvnode/rest"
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
	hosts    hosts
	hasUsers bool
}

func newOrigins(config Config) origins {
	o := origins{allowed: map[string]bool{}, cross: http.NewCrossOriginProtection(), hosts: newHosts(config), hasUsers: config.Users != nil}
	for _, origin := range config.AllowOrigins {
		o.allowed[normalizeOrigin(origin)] = true
	}
	return o
}

// check refuses writes from web pages of other origins, and all requests for another host's name. A
// proxy may have replaced that name, so a write is also refused if its Origin has one. A node with
// users needs only the first rule, because a page that uses DNS rebinding has no credentials.
func (o origins) check(r *http.Request) error {
	var origin string
	if lines := r.Header["Origin"]; len(lines) > 0 { // cheaper than Get, and this runs for every request
		origin = lines[0]
	}
	isAllowed := origin != "" && o.allowed[origin]
	if !o.hasUsers {
		if err := o.hosts.check(r, isAllowed); err != nil {
			return err
		}
	}
	if isAllowed || origin == "" && r.Header["Sec-Fetch-Site"] == nil {
		return nil
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	mayBeRebound := origin != "" && !isRead && !o.hasUsers && !o.hosts.has(hostOfOrigin(origin))
	if mayBeRebound || o.cross.Check(r) != nil {
		return crossOriginError(origin)
	}
	return nil
}

func crossOriginError(origin string) error {
	return fmt.Errorf("%w (%.80q): if the page is yours, start the node with --allow-origin", rest.ErrCrossOrigin, origin)
}

// refuseOrigin logs why a page is refused, and responds with that error.
func (s *Server) refuseOrigin(w *responseWriter, r *http.Request, err error) {
	s.clientLog.Warn("web page refused", "error", err)
	if asksAboutOrigin(r) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
	}
	w.isPlainAPI = false // so that the response has a body, which names the setting
	s.fail(r.Context(), w, err)
}

// explainOrigin says why the requests of a page fail, if its origin is not allowed. Its browser hides the responses,
// so that the node seems to be down. explainOrigin reports whether it has answered the request.
func (s *Server) explainOrigin(w *responseWriter, r *http.Request) (isAnswered bool) {
	lines := r.Header["Origin"]
	if len(lines) == 0 || s.origins.allowed[lines[0]] {
		return false
	}
	if asksAboutOrigin(r) {
		s.refuseOrigin(w, r, crossOriginError(lines[0]))
		return true
	}
	if isPreflight(r) {
		s.clientLog.Warn("web page refused", "error", crossOriginError(lines[0]))
	}
	return false
}

// asksAboutOrigin reports whether a request is the one whose refusal every page may read.
func asksAboutOrigin(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == "/healthz" && r.URL.RawQuery == "origin"
}

func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != ""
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
	if !isPreflight(r) {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "*")
	h.Set("Access-Control-Allow-Headers", "Authorization, *")
	// A preflight costs a page that returns a round trip. A cached one grants nothing, since each request is checked.
	h.Set("Access-Control-Max-Age", "86400")
	w.WriteHeader(http.StatusNoContent)
	return true
}

// hostOfOrigin returns the host and port of an origin, or "" if it has none, like the origin "null".
func hostOfOrigin(origin string) string {
	u, err := url.Parse(origin)
	if err != nil {
		return ""
	}
	return u.Host
}
