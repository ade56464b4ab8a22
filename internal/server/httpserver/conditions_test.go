package httpserver_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestIfMatchTakesAListOfTags(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const path = "/v1/tables/t/keys/k"
	old := do(t, addr, http.MethodPut, path, "1").header.Get("ETag")
	for name, c := range map[string]struct {
		lines func(now string) []string
		code  string
	}{
		"alone":                {func(now string) []string { return []string{now} }, ""},
		"last":                 {func(now string) []string { return []string{`"foreign",` + old + " ,\t" + now} }, ""},
		"in a line of its own": {func(now string) []string { return []string{old, now} }, ""},
		"behind empty ones":    {func(now string) []string { return []string{", ,", now + ","} }, ""},
		"beside a weak one":    {func(now string) []string { return []string{"W/" + old + ", " + now} }, ""},
		"with a comma":         {func(now string) []string { return []string{`"a,b", ` + now} }, ""},
		"not there":            {func(string) []string { return []string{`"foreign"`, old} }, "conflict"},
		"weak":                 {func(now string) []string { return []string{"W/" + now} }, "bad_context"},
		"foreign":              {func(string) []string { return []string{`"foreign"`} }, "bad_context"},
		"half a tag":           {func(now string) []string { return []string{now[1:]} }, "bad_request"},
	} {
		now := do(t, addr, http.MethodPut, path, name).header.Get("ETag")
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+addr+path, http.NoBody)
		require.NoError(t, err)
		req.Header["If-Match"] = c.lines(now)
		resp, err := http.DefaultTransport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		want := map[string]int{"": http.StatusOK, "bad_request": http.StatusBadRequest}[c.code]
		if c.code == "conflict" || c.code == "bad_context" {
			want = http.StatusPreconditionFailed
		}
		require.Equal(t, want, resp.StatusCode, name)
	}
}

func TestForeignTagIsABadContextForTheClient(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	_, err := newPlainClient(t, addr).Put(t.Context(), "t", []kv.KV{{Key: "k"}}, rest.IfUnchanged("foreign"))
	require.ErrorIs(t, err, kv.ErrBadContext)
	require.Equal(t, rest.ExitUsage, rest.ProblemOf(err).Exit)
}

func TestReadsMustBeRevalidatedByCaches(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	put(t, store, "k", "1")
	tag := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").header.Get("ETag")
	for _, path := range []string{"/v1/tables/t/keys/k", "/v1/tables/t/keys/absent", "/v1/tables/t/entries", "/v1/tables", "/v1/cluster/status"} {
		require.Equal(t, "no-cache", do(t, addr, http.MethodGet, path, "", "If-None-Match", tag).header.Get("Cache-Control"), path)
	}
	other, far := table(t)
	other.SetReady(false, addr)
	require.Equal(t, []string{"no-cache"}, do(t, far, http.MethodGet, "/v1/tables", "").header.Values("Cache-Control"), "through another node")
}

func TestHeadHasTheHeadersOfGetAndEndsAtOnce(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	put(t, store, "k", "1")
	client := newPersistentSender(t, addr)
	for _, path := range []string{"/v1/tables/t/watch", "/v1/logs?follow=true", "/v1/tables/t/entries", "/v1/tables/t/keys/k"} {
		client.begin(http.MethodHead, path, 0)
		head, err := http.ReadResponse(client.in, &http.Request{Method: http.MethodHead})
		require.NoError(t, err, path)
		require.NoError(t, head.Body.Close())
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, http.NoBody)
		require.NoError(t, err)
		get, err := http.DefaultTransport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, get.Body.Close())
		require.Equal(t, get.StatusCode, head.StatusCode)
		get.Header.Del("Date")
		head.Header.Del("Date")
		if head.Header.Get("Content-Length") == "" {
			get.Header.Del("Content-Length") // the length was not computed (RFC 9110, section 9.3.2)
		}
		require.Equal(t, get.Header, head.Header, path)
	}
	client.begin(http.MethodHead, "/v1/tables/nosuch/watch", 0)
	head, err := http.ReadResponse(client.in, &http.Request{Method: http.MethodHead})
	require.NoError(t, err)
	require.NoError(t, head.Body.Close())
	require.Equal(t, http.StatusNotFound, head.StatusCode)
}

func TestBodiesThatCurlSendsAreTakenForWhatTheyAre(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const form = "application/x-www-form-urlencoded"
	for _, c := range []struct{ method, path, body, code string }{
		{http.MethodPut, "/v1/tables/u", `{}`, ""},
		{http.MethodPut, "/v1/tables/u", `type=set`, "bad_request"},
		{http.MethodPost, "/v1/tables/t/entries", `{"entries":[{"key":"k","value":"v"}]}`, ""},
		{http.MethodPost, "/v1/tables/t/entries/delete", `{"keys":[{"key":"k"}]}`, ""},
		{http.MethodPost, "/v1/tables/t/settle", `{"all":true}`, ""},
		{http.MethodPut, "/v1/plugins/p", "\x00asm\x01", ""},
		{http.MethodPut, "/v1/tables/t/handler", `{"plugin":"p"}`, ""},
		{http.MethodPut, "/v1/tables/t/keys/k", "a=b&c", ""},
	} {
		for _, contentType := range []string{form, ""} {
			got := do(t, addr, c.method, c.path, c.body, "Content-Type", contentType)
			if c.code != "" {
				require.Equal(t, c.code, got.code(t))
				require.Contains(t, got.body, "JSON")
				continue
			}
			require.Equal(t, http.StatusOK, got.status, "%s %s: %s", c.method, c.path, got.body)
		}
	}
	require.Equal(t, "a=b&c", do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").body)
}
