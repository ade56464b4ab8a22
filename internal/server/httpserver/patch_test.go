package httpserver_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const patchedKey = "/v1/tables/t/keys/k?patch=true"

// tableWithDrawing returns a store whose key k has a drawing, and its server's address.
func tableWithDrawing(t *testing.T) (_ *resttest.Store, addr string, doc []byte) {
	t.Helper()
	store, addr := table(t)
	doc = drawing.New(5000, 1)
	_, err := store.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: doc}}, kv.WriteOptions{})
	require.NoError(t, err)
	return store, addr, doc
}

func requireStored(t *testing.T, store gateway.Store, want []byte) {
	t.Helper()
	e, err := store.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Equal(t, string(want), string(e.Value))
}

func TestPutOfAPatchStoresItsResultOrNothing(t *testing.T) {
	t.Parallel()
	store, addr, doc := tableWithDrawing(t)
	moved := drawing.Move(doc, 0)
	p := patch.Make(doc, moved, patch.SHA256)
	huge := slices.Concat([]byte{byte(patch.SHA256)}, binary.AppendUvarint([]byte{0}, kv.MaxValueBytes+1), make([]byte, 8))

	for body, code := range map[string]string{
		"":                   "bad_patch",
		string(p[:len(p)-1]): "bad_patch",
		string(patch.Make(bytes.ToUpper(doc), bytes.ToUpper(moved), patch.SHA256)): "bad_patch",
		string(huge): "value_too_large",
	} {
		require.Equal(t, code, do(t, addr, http.MethodPut, patchedKey, body).code(t))
	}
	require.Equal(t, "bad_patch", do(t, addr, http.MethodPut, "/v1/tables/t/keys/absent?patch=true", string(p)).code(t))
	require.Equal(t, "bad_request", do(t, addr, http.MethodPut, patchedKey, string(p), "Kvnode-Context", "c", "Kvnode-Base-Length", "0").code(t))
	require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/tables/t/entries", `{"entries":[{"key":"k","value":"","value_patch":"AQ=="}]}`).code(t))
	requireStored(t, store, doc)

	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, patchedKey, string(p)).status)
	requireStored(t, store, moved)
}

func TestLimitOnBodiesCountsTheResultOfAPatch(t *testing.T) {
	t.Parallel()
	store, _, doc := tableWithDrawing(t)
	addr := start(t, store, func(c *httpserver.Config) { c.MaxBodyBytes = 20_000 })
	p := patch.Make(doc, bytes.Repeat(doc, 5), patch.SHA256)
	require.Equal(t, "request_too_large", do(t, addr, http.MethodPut, patchedKey, string(p)).code(t))
	requireStored(t, store, doc)
}

func TestPatchTellsNothingOfAKeyThatTheUserMayNotRead(t *testing.T) {
	t.Parallel()
	g, doc := newGuarded(t, "write: ['t:own/']"), drawing.New(5000, 1)
	_, err := g.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: doc}}, kv.WriteOptions{})
	require.NoError(t, err)
	addr := start(t, g, g.users)
	guess := func(value []byte) string {
		return do(t, addr, http.MethodPut, patchedKey, string(patch.Make(value, value, patch.SHA256)), g.bearer()...).body
	}
	require.Equal(t, guess(bytes.ToUpper(doc)), guess(doc))
	require.Contains(t, guess(doc), `"code"`)
}

func TestGetHasAPatchOnlyAgainstWhatTheClientHas(t *testing.T) {
	t.Parallel()
	_, addr, doc := tableWithDrawing(t)
	const target = "/v1/tables/t/keys/k?siblings=true"
	right, wrong := fmt.Sprintf("%x", patch.SHA256.Of(doc)), fmt.Sprintf("%x", patch.SHA256.Of(doc[1:]))

	require.NotContains(t, do(t, addr, http.MethodGet, target, "", "Prefer", "value-once", "Kvnode-Have", right).body, "value_patch")
	for _, have := range []string{wrong, wrong + " context", right + "00", "not hexadecimal!", ""} {
		require.NotContains(t, do(t, addr, http.MethodGet, target, "", "Prefer", "patches", "Kvnode-Have", have).body, "value_patch")
	}
	a := do(t, addr, http.MethodGet, target, "", "Prefer", "patches", "Kvnode-Have", right)
	require.ElementsMatch(t, []string{"Prefer", "Kvnode-Have"}, a.header["Vary"])
	require.Empty(t, a.header.Get("Kvnode-Context"), "the body has it")
	var j httpwire.EntryJSON
	require.NoError(t, json.Unmarshal([]byte(a.body), &j))
	value, err := patch.Apply(doc, j.ValuePatch, len(doc))
	require.NoError(t, err)
	require.Equal(t, doc, value)
	_, err = j.Entry()
	require.ErrorIs(t, err, rest.ErrBadRequest, "a patch is not an absent value")
	require.EqualValues(t, patch.SHA256, j.ValuePatch[0])

	a = do(t, addr, http.MethodGet, target, "", "Prefer", "patches, xxh3", "Kvnode-Have", right)
	require.NoError(t, json.Unmarshal([]byte(a.body), &j))
	require.EqualValues(t, patch.XXH3, j.ValuePatch[0])
	tag := do(t, addr, http.MethodGet, target, "").header.Get("ETag")
	require.Empty(t, do(t, addr, http.MethodGet, target, "", "Prefer", "patches", "Kvnode-Have", right, "If-None-Match", tag).body)
}

// clientBehind returns a client of addr whose requests pass through a handler, which gets the one that forwards them.
func clientBehind(t *testing.T, addr string, change func(*http.Response) error, handle func(http.ResponseWriter, *http.Request, http.Handler)) *rest.Client {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	proxy.ModifyResponse = change
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, proxy) }))
	t.Cleanup(front.Close)
	return newClient(t, front.Listener.Addr().String())
}

func TestModifySendsTheWholeValueAfterARefusedPatch(t *testing.T) {
	t.Parallel()
	store, addr, doc := tableWithDrawing(t)
	puts := make(chan http.Header, 10)
	client := clientBehind(t, addr, nil, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if r.Method == http.MethodPut {
			puts <- r.Header.Clone()
		}
		if !r.URL.Query().Has("patch") {
			forward.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"bad_patch","message":"bad patch"}`)
	})
	_, err := client.Modify(t.Context(), "t", "k", func(e kv.Entry) ([]byte, error) { return drawing.Move(e.Value, 0), nil })
	require.NoError(t, err)
	requireStored(t, store, drawing.Move(doc, 0))
	require.Len(t, puts, 2)
	first, second := <-puts, <-puts
	require.Equal(t, first.Get("Idempotency-Key"), second.Get("Idempotency-Key"))
	require.Empty(t, second.Get("Kvnode-Retry"))
}

func TestGetReadsAgainAfterADamagedPatch(t *testing.T) {
	t.Parallel()
	_, addr, doc := tableWithDrawing(t)
	var numDamaged atomic.Int32
	damage := func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		body = regexp.MustCompile(`"value_patch":"[^"]*"`).ReplaceAllFunc(body, func([]byte) []byte {
			numDamaged.Add(1)
			return []byte(`"value_patch":"AQ=="`)
		})
		resp.Body = io.NopCloser(bytes.NewReader(body))
		resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
		return err
	}
	client := clientBehind(t, addr, damage, func(w http.ResponseWriter, r *http.Request, forward http.Handler) { forward.ServeHTTP(w, r) })
	for range 2 {
		e, err := client.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Equal(t, doc, e.Value)
		clear(e.Value) // the client has its own copy
	}
	require.EqualValues(t, 1, numDamaged.Load())
}
