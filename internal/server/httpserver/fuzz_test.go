package httpserver_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// addRequests seeds each parser of paths, queries, headers and bodies.
func addRequests(f *testing.F) {
	f.Helper()
	for _, seed := range [][3]string{
		{"GET /v1/tables/t/keys/k?siblings=true", `If-None-Match: W/"a", "b~c"`},
		{"GET /v1/tables/t/keys/%3Cb%3E%0d%0aX:%1b", "Authorization: Basic YW5uYTp4"},
		{"GET /v1/tables", "Authorization: Bearer kvn_"},
		{"GET /v1/tables/payroll/keys?key=k", "Origin: http://[::1]:80"},
		{"PUT /v1/tables/t/keys/k?ttl=7d&ack=local&previous=true", `If-Match: "a"`, "v"},
		{"PUT /v1/tables/t/keys/k?expires=2100-01-01T00:00:00Z", "Kvnode-Context: AQID", "v"},
		{"POST /v1/tables/t/incr?key=n&by=-3"},
		{`GET /v1/tables/t/entries?key=[a-z]*&value={"a":"_"}`, "Accept: application/x-ndjson"},
		{"POST /v1/tables/t/entries", "Content-Type: application/json", `{"entries":[{"key":"\ud83d\ude00","siblings":[{"value":"a"},{"value_base64":"/w=="}]}]}`},
		{"POST /v1/tables/t/entries/delete", "", `{"keys":[{"key_base64":"/w=="}]}`},
		{"PUT /v1/tables/u", "", `{"type":"ordered_set","ttl":"1h"}`},
		{"POST /v1/tables/t/entries/get", "", `{"keys":[{"key":"k"}]}`},
		{"GET /v1/tables/t/scan?from=a&to=z&reverse=true&limit=1&after=AQID"},
		{`GET /v1/tables/t/count?json_key=["a","_"]`},
		{"GET /v1/tables/t/watch", "Last-Event-ID: AQID"},
		{"POST /v1/tables/t/settle", "", `{"all":true}`},
		{"POST /v1/conflicts/a/resolve", "", `{"pick":1}`},
		{"POST /v1/replay", "", `{"table":"t","limit":1}`},
		{"PUT /v1/plugins/p?fuel=9", "Content-Type: multipart/form-data; boundary=b", "--b\r\nContent-Disposition: form-data; name=module\r\n\r\n\x00asm\r\n--b--"},
		{"POST /v1/restore?mode=merge&tables=t,u", "", "kvnode"},
	} {
		f.Add(seed[0], seed[1], seed[2])
	}
}

// serveFuzzed serves the input if net/http parses it as a request. A token replaces the request's
// credentials.
func serveFuzzed(t *testing.T, config httpserver.Config, token, line, headers, body string) (*http.Request, *httptest.ResponseRecorder) {
	t.Helper()
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(line + " HTTP/1.1\r\nHost: localhost\r\n" + headers + "\r\n\r\n")))
	if err != nil {
		t.Skip(err)
	}
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	server, err := httpserver.NewServer(config)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond) // ends a watch
	defer cancel()
	defer func() {
		if cause := recover(); cause != nil {
			require.Error(t, ctx.Err(), cause)
			t.Skip("the answer was cut when the time was over")
		}
	}()
	w := newRecorder()
	server.ServeHTTP(w, r.WithContext(ctx))
	require.Zero(t, server.Load().BodyBytes)
	return r, w
}

func FuzzRequestIsAnsweredAndStaysText(f *testing.F) {
	addRequests(f)
	f.Fuzz(func(t *testing.T, line, headers, body string) {
		g := newGuarded(t, "admin: ['*']")
		_, w := serveFuzzed(t, httpserver.Config{Store: g, Users: g.guard}, g.token, line, headers, body)
		require.NotEqual(t, http.StatusInternalServerError, w.Code, w.Body.String())
		require.NotRegexp(t, `[\x00-\x1f]`, fmt.Sprint(w.Header()))
		if w.Body.Len() > 0 && w.Header().Get("Location") == "" {
			require.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
			require.NotContains(t, w.Header().Get("Content-Type"), "html")
			require.True(t, w.Code < http.StatusBadRequest || json.Valid(w.Body.Bytes()), w.Body.String())
		}
	})
}

func FuzzRequestWithoutCredentialsIsRefused(f *testing.F) {
	addRequests(f)
	g := newGuarded(f, "admin: ['*']")
	f.Fuzz(func(t *testing.T, line, headers, body string) {
		r, w := serveFuzzed(t, httpserver.Config{Store: g, Users: g.guard}, "", line, headers, body)
		if r.URL.Path != "/healthz" && r.URL.Path != "/readyz" && r.URL.Path != "/statusz" && r.URL.Path != "/v1/statusz" {
			require.Contains(t, []int{301, 307, 400, 401, 403, 404, 405, 429}, w.Code)
		}
	})
}

func FuzzUnpackModule(f *testing.F) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write([]byte("\x00asm"))
	require.NoError(f, err)
	require.NoError(f, w.Close())
	f.Add(packed.Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		module, err := httpwire.UnpackModule(raw)
		require.LessOrEqual(t, len(module), max(len(raw), kv.MaxModuleBytes))
		if err != nil {
			require.ErrorIs(t, err, kv.ErrBadModule)
		}
	})
}

// FuzzAnswerJSON checks that the client either refuses a response, or decodes it to something that
// survives a round trip.
func FuzzAnswerJSON(f *testing.F) {
	f.Add([]byte(`{"key":"k","value_base64":"/w==","siblings":[{"value":"a"}],"versions":[{"deleted":true}],"differences":[{"key":"k"}]}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		readTwice(t, raw, httpwire.EntryJSON.Entry, httpwire.NewEntryJSON)
		readTwice(t, raw, httpwire.ConflictJSON.Conflict, httpwire.NewConflictJSON)
		readTwice(t, raw, httpwire.ShadowJSON.Report, httpwire.NewShadowJSON)
	})
}

func readTwice[J, V any](t *testing.T, raw []byte, decode func(J) (V, error), encode func(V) J) {
	t.Helper()
	var j J
	if json.Unmarshal(raw, &j) != nil {
		return
	}
	if v, err := decode(j); err == nil {
		_, err := decode(encode(v))
		require.NoError(t, err)
	}
}
