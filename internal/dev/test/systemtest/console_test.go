package systemtest_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

const acceptOfBrowser = "Accept: text/html,application/xhtml+xml,*/*;q=0.8"

func TestConsoleIsServedUnlessDisabled(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	n := open(t, cfg)
	page := sendRaw(t, n, "GET /", acceptOfBrowser)
	require.Contains(t, page.body, "<title>kvnode")
	require.Contains(t, page.header.Get("Content-Security-Policy"), "default-src 'none'")
	require.Equal(t, http.StatusNotModified, sendRaw(t, n, "GET /ui/", "If-None-Match: "+page.header.Get("ETag")).status)
	require.Equal(t, http.StatusOK, sendRaw(t, n, "GET /ui/clients/javascript/src/index.js").status)
	for _, request := range []string{"GET /", "GET /ui/lib", "GET /ui/../console.go", "PUT /ui/", "PUT /split"} {
		require.Equal(t, http.StatusNotFound, sendRaw(t, n, request).status, request)
	}

	cfg.DisableConsole = true
	require.Equal(t, http.StatusNotFound, sendRaw(t, open(t, cfg), "GET /ui/", acceptOfBrowser).status)
}

func TestConsoleLeavesThePlainTableItsKeys(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.PlainTable = "plain"
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	must(n.Put(testContext(t), "plain", []kv.KV{{Key: "ui", Value: []byte("<html>")}}))
	require.Equal(t, "<html>", sendRaw(t, n, "GET /ui/").body)
	require.Equal(t, "ui", sendRaw(t, n, "GET /", acceptOfBrowser).body)
	require.Contains(t, sendRaw(t, n, "GET /ui/", acceptOfBrowser).body, "<title>kvnode")

	// A value that a browser took for a page or a script would share the console's origin.
	for _, request := range []string{"GET /ui", "GET /v1/tables/plain/keys/ui"} {
		value := sendRaw(t, n, request, acceptOfBrowser)
		require.Equal(t, "<html>", value.body)
		require.Equal(t, "application/octet-stream", value.header.Get("Content-Type"))
		require.Equal(t, "nosniff", value.header.Get("X-Content-Type-Options"))
	}
}
