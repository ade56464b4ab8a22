package demo

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/cli/internal/jshandlers"
	"github.com/kvnode/kvnode/clients/javascript"
	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
)

const tokenLifetime = time.Hour

// newAppSite stands in for the three things that an application has: a host of static files, an identity
// provider, and a load balancer in front of kvnode.
func newAppSite(nodeAddr string, key *devkey.Key) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", http.RedirectHandler("/board/", http.StatusFound))
	mux.HandleFunc("GET /board/{file...}", serveBoardFile)
	mux.HandleFunc("POST /login/{user}", func(w http.ResponseWriter, r *http.Request) { logIn(w, r.PathValue("user"), key) })
	mux.Handle("/kv/", http.StripPrefix("/kv", proxyTo(func() string { return nodeAddr })))
	return onlyLoopback(http.NewCrossOriginProtection().Handler(mux))
}

// logIn gives a token to anyone who asks. The board's index.html lists the same people.
func logIn(w http.ResponseWriter, user string, key *devkey.Key) {
	if !slices.Contains([]string{"anna", "ben", "mia"}, user) {
		http.Error(w, "no such user: log in as anna, ben or mia", http.StatusNotFound)
		return
	}
	token, err := key.Sign(devkey.Claims{
		Issuer: appIssuer, Audience: audience, Subject: user, Expires: time.Now().Add(tokenLifetime),
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": token, "expires_in": tokenLifetime.Seconds()}) //nolint:errchkjson // the page has gone
}

func serveBoardFile(w http.ResponseWriter, r *http.Request) {
	name := cmp.Or(r.PathValue("file"), "index.html")
	content, ok := boardFile(name)
	if !ok {
		http.NotFound(w, r)
		return
	}
	if path.Ext(name) == ".js" {
		w.Header().Set("Content-Type", "text/javascript") // Windows may have registered text/plain, which browsers do not run
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// boardFile returns a file of the board's folder, as it is after the package has been installed there.
func boardFile(name string) ([]byte, bool) {
	file, isPackage := strings.CutPrefix(name, "node_modules/kvnode/")
	if !isPackage {
		file = boardDir + name
	}
	if file == jshandlers.Path {
		return jshandlers.Module(), true
	}
	content, err := javascript.Files.ReadFile(file)
	return content, err == nil
}
