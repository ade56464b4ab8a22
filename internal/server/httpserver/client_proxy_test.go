package httpserver_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// behindNormalizingProxy returns a client whose paths are decoded and cleaned on the way, as nginx does
// when it removes a prefix.
func behindNormalizingProxy(t *testing.T, addr string) *rest.Client {
	t.Helper()
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL = &url.URL{Scheme: "http", Host: addr, Path: strings.TrimPrefix(path.Clean(p.In.URL.Path), "/kv"), RawQuery: p.In.URL.RawQuery}
	}})
	t.Cleanup(proxy.Close)
	return newPlainClient(t, proxy.URL+"/kv")
}

func TestProxyThatNormalizesPathsChangesNoKey(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := behindNormalizingProxy(t, addr)
	for _, key := range []string{"a/../b", "a//b", "a/./b", "/a", "a/", "../../u/keys/k", "a/b", "..", "a%2Fb", "a;b", `a\b`, "a+ b?#", "\x00\xff"} {
		_, err := client.Put(t.Context(), "t", []kv.KV{{Key: key, Value: []byte(key)}})
		require.NoError(t, err, key)
		stored, err := store.Get(t.Context(), "t", key)
		require.NoError(t, err, key)
		require.Equal(t, key, string(stored.Value))
		read, err := client.Get(t.Context(), "t", key)
		require.NoError(t, err, key)
		require.Equal(t, key, read.Key)
		_, err = client.Delete(t.Context(), "t", []string{key})
		require.NoError(t, err, key)
		_, err = store.Get(t.Context(), "t", key)
		require.ErrorIs(t, err, kv.ErrNotFound, key)
	}
}

func TestProxyThatNormalizesPathsTurnsNoBadNameIntoAGoodOne(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	_, err := store.CreateTable(t.Context(), "entries", kv.TableOptions{})
	require.NoError(t, err)
	client := behindNormalizingProxy(t, addr)
	for _, name := range []string{"x/../t", "t/", "t/entries"} {
		require.Error(t, client.DropTable(t.Context(), name), name)
	}
	for _, name := range []string{"", "."} {
		require.Error(t, client.ClearTable(t.Context(), name), name)
	}
	tables, err := store.Tables(t.Context())
	require.NoError(t, err)
	require.Len(t, tables, 2)
}

func TestStreamsAskProxiesNotToBuffer(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	for _, target := range []string{"/v1/tables/t/watch", "/v1/logs"} {
		require.Equal(t, "no", do(t, addr, http.MethodHead, target, "").header.Get("X-Accel-Buffering"), target)
	}
}

func TestErrorPageOfAProxyIsNotTakenForAWrongAddress(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]error{
		http.StatusBadGateway: rest.ErrUnreachable, http.StatusServiceUnavailable: rest.ErrUnreachable, http.StatusGatewayTimeout: rest.ErrUnreachable,
		http.StatusRequestEntityTooLarge: rest.ErrRequestTooLarge, http.StatusRequestURITooLong: rest.ErrRequestTooLarge,
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", status) }))
		_, err := newPlainClient(t, proxy.URL).Put(t.Context(), "t", []kv.KV{{Key: "k"}})
		proxy.Close()
		require.ErrorIs(t, err, want, status)
		require.NotErrorIs(t, err, rest.ErrBadAnswer)
		require.ErrorContains(t, err, "proxy")
	}
}
