package httpserver

import (
	"net/http"
	"strings"
)

const consolePath = "/ui/"

// serveConsole answers a request for the web console, and reports whether it was one.
//
// In the plain HTTP API, / lists the keys, and both /ui and /ui/ are the key "ui". Of these, the console
// takes only a browser's request for /ui/. Longer paths are never keys.
func (s *Server) serveConsole(w *responseWriter, r *http.Request) bool {
	if s.config.Console == nil || strings.HasPrefix(r.URL.Path, "/v1/") || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	path := rawPathOf(r.URL)
	if path == consolePath && w.isPlainAPI {
		w.Header().Add("Vary", "Accept")
		if !isNavigation(r) {
			return false
		}
	}
	switch {
	case strings.HasPrefix(path, consolePath):
		if r.Method == http.MethodHead {
			r.Header.Del("Range") // only GET has ranges, but http.ServeContent would honor it
		}
		s.config.Console.ServeHTTP(w, r)
	case !w.isPlainAPI && (path == "/ui" || path == "/" && isNavigation(r)):
		w.Header().Set("Location", "."+consolePath) // http.Redirect would make it absolute, and lose a proxy's prefix
		w.WriteHeader(http.StatusFound)
	default:
		return false
	}
	return true
}

// isNavigation reports whether a browser is opening a page. Some HTTP libraries accept text/html by
// default, and browsers send Sec-Fetch-Mode only to secure origins, so neither would do.
func isNavigation(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "application/xhtml+xml")
}
