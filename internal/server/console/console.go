// Package console serves the files of the web console.
//
// The console is a page of ES modules and CSS in static/, without a build step. It calls only the
// public HTTP API, through the JavaScript client, so this package knows nothing about the store and
// needs no login. All its URLs are relative, which lets a proxy serve a node under any path.
//
// static/app.js is the entry point and explains the structure. internal/dev/scripts/console.sh runs the browser
// tests in test/, and ".ci/run javascript" runs the linter and the type checker.
package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"
)

// securityPolicy allows only the console's own files and requests to its own origin. With Trusted
// Types required and no policy allowed, the browser also refuses to parse any string as markup.
// An image may also be a blob, which only the console's scripts can create; see static/ui/image.js.
const securityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed static
var static embed.FS

// Handler serves the console under /ui/. client holds the JavaScript client, at the paths that it has
// in the repository.
func Handler(client fs.FS) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := cmp.Or(strings.TrimPrefix(r.URL.Path, "/ui/"), "index.html")
		content, err := static.ReadFile("static/" + name)
		if err != nil {
			content, err = fs.ReadFile(client, name)
		}
		if err != nil {
			http.NotFound(w, r)
			return
		}
		h := w.Header()
		h.Set("Content-Type", mediaType(name))
		h.Set("Content-Security-Policy", securityPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // a page must not mix the modules of two releases
		h.Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	})
}

// mediaType avoids package mime, whose results depend on the system's configuration.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "application/octet-stream"
}
