package httpserver_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// hostileKeys are those that path cleaning, percent-decoding, JSON or a terminal would change.
func hostileKeys() []string {
	return []string{
		"k", "a/b", "/", "//", "a//b", "/a", "a/", ".", "..", "../x", "a/../b", "./a", "a/.", "...", "%", "%2F", "%2e%2e", "a%00b", "a b", "a+b",
		"?", "a?b=c", "#", "a#b", ";", "a;b", "&", "=", "\x00", "\n", "\xff\xfe", "\xed\xa0\x80", "é", "日本", "\u2028", `\`, `"`, "<script>", ":",
		"keys/", "entries", "~", "*", strings.Repeat("x", kv.MaxKeyBytes), strings.Repeat("\xff", kv.MaxKeyBytes),
	}
}

func TestEveryKeySurvivesEverySurface(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	for _, key := range hostileKeys() {
		written, err := client.Put(t.Context(), "t", []kv.KV{{Key: key, Value: []byte(key)}})
		require.NoError(t, err, "%q", key)
		require.Equal(t, 1, written.Acked)
		stored, err := store.Get(t.Context(), "t", key)
		require.NoError(t, err, "%q", key)
		require.Equal(t, key, string(stored.Value))

		got, err := client.Get(t.Context(), "t", key)
		require.NoError(t, err, "%q", key)
		stored.ReadID = got.ReadID
		require.Equal(t, stored, got)
		raw := do(t, addr, http.MethodGet, rest.KeyPath("t", key), "")
		require.Equal(t, http.StatusOK, raw.status, "%q", key)
		require.Equal(t, key, raw.body)
		raw = do(t, addr, http.MethodGet, "/v1/tables/t/keys?key="+url.QueryEscape(key), "")
		require.Equal(t, key, raw.body)
	}
	keys := map[string]bool{}
	for e, err := range client.Match(t.Context(), "t", kv.Pattern{Key: "*"}) {
		require.NoError(t, err)
		require.Equal(t, e.Key, string(e.Value))
		keys[e.Key] = true
	}
	require.Len(t, keys, len(hostileKeys()))
	written, err := client.Delete(t.Context(), "t", hostileKeys(), rest.WithPrevious())
	require.NoError(t, err)
	for i, previous := range written.Previous {
		require.Equal(t, hostileKeys()[i], string(previous.Value))
	}
	info, err := client.Table(t.Context(), "t")
	require.NoError(t, err)
	require.Zero(t, info.Keys)
}

func TestAnUncleanPathIsAKeyAndNotARedirect(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	for target, key := range map[string]string{
		"a//b": "a//b", "a/../b": "a/../b", "../x": "../x", "..": "..", ".": ".", "/": "/", "a/": "a/", "%2e%2e%2Fx": "../x", "%252F": "%2F", "a+b": "a+b",
	} {
		got := do(t, addr, http.MethodPut, "/v1/tables/t/keys/"+target, target)
		require.Equal(t, http.StatusOK, got.status, target)
		e, err := store.Get(t.Context(), "t", key)
		require.NoError(t, err, target)
		require.Equal(t, target, string(e.Value))
	}
}

func FuzzKeyPathRoundTrip(f *testing.F) {
	for _, key := range hostileKeys() {
		f.Add("t", key)
	}
	f.Add("a/b", "../x")
	server, err := httpserver.NewServer(httpserver.Config{Store: keyEchoStore{resttest.New(f)}})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, table, key string) {
		if table == "" || table == "." || table == ".." || table == "/" {
			table = "t" // no table has such a name
		}
		recorder := newRecorder()
		server.ServeHTTP(recorder, newRequest(t, http.MethodGet, rest.KeyPath(table, key)))
		require.Equal(t, http.StatusOK, recorder.Code)
		require.Equal(t, table+"\x00"+key, recorder.Body.String())
	})
}

func TestAnETagIsTheContextOfTheRead(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	put := do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "1")
	require.Equal(t, http.StatusOK, put.status)
	read := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "")
	require.Equal(t, "1", read.body)
	require.Equal(t, "application/octet-stream", read.header.Get("Content-Type"))
	require.Equal(t, "nosniff", read.header.Get("X-Content-Type-Options"))
	require.Equal(t, "single", read.header.Get("Kvnode-State"))
	require.Equal(t, "1", read.header.Get("Kvnode-Siblings"))
	require.Equal(t, `"`+kv.Tag(read.header.Get("Kvnode-Context"))+`"`, read.header.Get("ETag"))
	require.Equal(t, put.header.Get("ETag"), read.header.Get("ETag"))

	tag := read.header.Get("ETag")
	for _, header := range []string{tag, "W/" + tag, `"other", ` + tag, "*"} {
		same := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "", "If-None-Match", header)
		require.Equal(t, http.StatusNotModified, same.status, header)
		require.Empty(t, same.body)
		require.Equal(t, tag, same.header.Get("ETag"))
	}
	changed := do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "2", "If-Match", tag)
	require.Equal(t, http.StatusOK, changed.status)
	read = do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "", "If-None-Match", tag)
	require.Equal(t, http.StatusOK, read.status)
	require.Equal(t, "2", read.body)
	late := do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "3", "If-Match", tag)
	require.Equal(t, http.StatusPreconditionFailed, late.status)
	require.Equal(t, "conflict", late.code(t))
	late = do(t, addr, http.MethodDelete, "/v1/tables/t/keys/k", "", "If-Match", tag)
	require.Equal(t, http.StatusPreconditionFailed, late.status)
}

func TestAnOtherViewOfTheSameVersionsHasAnOtherETagAndTheSameContext(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	view := &resolvedStore{Store: store}
	addr := start(t, view)
	conflict(t, store)
	view.setVerdict(kv.Kept, "latest")
	kept := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "")
	view.setVerdict(kv.Resolved, "merged")
	resolved := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "", "If-None-Match", kept.header.Get("ETag"))
	require.Equal(t, http.StatusOK, resolved.status, "a new handler shows another value: not 304")
	require.Equal(t, "merged", resolved.body)
	require.Equal(t, kept.header.Get("Kvnode-Context"), resolved.header.Get("Kvnode-Context"))
	written := do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "settled", "If-Match", kept.header.Get("ETag"))
	require.Equal(t, http.StatusOK, written.status, "the versions are the same, so the write is not late")
}

func TestAWriteWithAContextKeepsWhatTheReaderHadNotSeen(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	conflict(t, store)
	got := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k?siblings=true", "")
	require.Equal(t, http.StatusOK, got.status)
	require.Equal(t, "kept", got.header.Get("Kvnode-State"))
	require.Equal(t, "2", got.header.Get("Kvnode-Siblings"))
	var body httpwire.EntryJSON
	require.NoError(t, json.Unmarshal([]byte(got.body), &body))
	e, err := body.Entry()
	require.NoError(t, err)
	require.Len(t, e.Siblings, 2)
	require.Equal(t, "one", string(e.Siblings[0].Value))
	require.Equal(t, "\xfftwo", string(e.Siblings[1].Value))
	require.Contains(t, got.body, `"value":"one"`)
	require.Contains(t, got.body, `"value_base64":"/3R3bw=="`)
}

func TestContextMayStandInQuotes(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	put(t, store, "k", "1")
	token := do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").header.Get("Kvnode-Context")
	require.NotEmpty(t, token)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "2", "Kvnode-Context", `"`+token+`"`).status)
}

func TestStarsInPreconditionsAskForExistence(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const path = "/v1/tables/t/keys/k"
	missing := do(t, addr, http.MethodPut, path, "1", "If-Match", "*")
	require.Equal(t, http.StatusPreconditionFailed, missing.status)
	created := do(t, addr, http.MethodPut, path, "1", "If-None-Match", "*")
	require.Equal(t, http.StatusOK, created.status)
	again := do(t, addr, http.MethodPut, path, "2", "If-None-Match", "*")
	require.Equal(t, http.StatusPreconditionFailed, again.status)
	require.Equal(t, "conflict", again.code(t))
	there := do(t, addr, http.MethodPut, path, "3", "If-Match", "*")
	require.Equal(t, http.StatusOK, there.status)
	require.Equal(t, "3", do(t, addr, http.MethodGet, path, "").body)
}

func TestAnAbsentKeyHasAContextToWriteWith(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	e, err := client.Get(t.Context(), "t", "k")
	require.ErrorIs(t, err, kv.ErrNotFound)
	require.NotEmpty(t, e.Context)
	_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("1")}}, rest.IfUnchanged(e.Context))
	require.NoError(t, err)
	_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("2")}}, rest.IfUnchanged(e.Context))
	require.ErrorIs(t, err, kv.ErrConflict)
	_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("2")}}, rest.IfAbsent())
	require.ErrorIs(t, err, kv.ErrConflict)
	_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("2")}}, rest.WithContext(e.Context), rest.WithAck(kv.AckLocal))
	require.NoError(t, err)
	e, err = client.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Len(t, e.Siblings, 2)
}

func TestAKeyThatTheHandlerDeletesIsAbsentButItsSiblingsCanBeSeen(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	view := &resolvedStore{Store: store}
	addr := start(t, view)
	conflict(t, store)
	view.setVerdict(kv.Resolved, "")
	require.Equal(t, "not_found", do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").code(t))
	e, err := newClient(t, addr).Get(t.Context(), "t", "k")
	require.ErrorIs(t, err, kv.ErrNotFound)
	require.True(t, e.Deleted)
	require.Len(t, e.Siblings, 2)
	require.Nil(t, e.Value)
}

func TestRequestsThatWouldBeMisunderstoodAreRefused(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const key = "/v1/tables/t/keys/k"
	for name, c := range map[string]struct {
		method, target, body string
		headers              []string
		status               int
		code                 string
	}{
		"misspelt parameter":               {http.MethodPut, key + "?aks=all", "", nil, 400, "bad_request"},
		"parameter twice":                  {http.MethodPut, key + "?ack=one&ack=all", "", nil, 400, "bad_request"},
		"semicolon in query":               {http.MethodPut, key + "?ack=one;x", "", nil, 400, "bad_request"},
		"unknown level":                    {http.MethodPut, key + "?ack=most", "", nil, 400, "bad_request"},
		"not a boolean":                    {http.MethodGet, key + "?siblings=yes", "", nil, 400, "bad_request"},
		"unquoted tag":                     {http.MethodPut, key, "", []string{"If-Match", "abc"}, 400, "bad_request"},
		"weak tag":                         {http.MethodPut, key, "", []string{"If-Match", `W/"abc"`}, 412, "bad_context"},
		"two foreign tags":                 {http.MethodPut, key, "", []string{"If-Match", `"a", "b"`}, 412, "bad_context"},
		"tag that never ends":              {http.MethodPut, key, "", []string{"If-Match", `"a", "b`}, 400, "bad_request"},
		"tag in If-None-Match":             {http.MethodPut, key, "", []string{"If-None-Match", `"a"`}, 400, "bad_request"},
		"two conditions":                   {http.MethodPut, key, "", []string{"If-Match", `"a"`, "Kvnode-Context", "a"}, 400, "bad_request"},
		"foreign context":                  {http.MethodPut, key, "", []string{"Kvnode-Context", "!"}, 400, "bad_context"},
		"foreign tag":                      {http.MethodPut, key, "", []string{"If-Match", `"!"`}, 412, "bad_context"},
		"empty key":                        {http.MethodPut, "/v1/tables/t/keys/", "", nil, 400, "bad_key"},
		"no key":                           {http.MethodPut, "/v1/tables/t/keys", "", nil, 400, "bad_key"},
		"key in path and query":            {http.MethodPut, key + "?key=k", "", nil, 400, "bad_request"},
		"long key":                         {http.MethodPut, "/v1/tables/t/keys/" + strings.Repeat("x", 1025), "", nil, 400, "bad_key"},
		"no table":                         {http.MethodGet, "/v1/tables/u/keys/k", "", nil, 404, "no_table"},
		"no resource":                      {http.MethodGet, "/v2", "", nil, 404, "no_resource"},
		"table's unknown part":             {http.MethodGet, "/v1/tables/t/rows", "", nil, 404, "no_resource"},
		"method":                           {http.MethodPatch, key, "", nil, 405, "bad_method"},
		"clearing what looks like a match": {http.MethodDelete, "/v1/tables/t/entries?key=a*", "", nil, 400, "bad_request"},
		"web page of another origin":       {http.MethodPut, key, "", []string{"Sec-Fetch-Site", "cross-site"}, 403, "cross_origin"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := do(t, addr, c.method, c.target, c.body, c.headers...)
			require.Equal(t, c.status, got.status, got.body)
			require.Equal(t, c.code, got.code(t), got.body)
		})
	}
	require.Equal(t, "DELETE, GET, HEAD, PUT", do(t, addr, http.MethodPatch, key, "").header.Get("Allow"))
}

func TestAnUnknownLevelOfAcknowledgementIsAnsweredWithThoseThatThereAre(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	said := do(t, addr, http.MethodPut, "/v1/tables/t/keys/k?ack=most", "v").body
	require.Contains(t, said, "ack is local, one, quorum, all or remote, not ")
	for _, level := range kv.AckLevels() {
		require.Contains(t, said, string(level))
	}
}

func TestCountsStayExact(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	const key = "../a&b \xff"
	for _, step := range [][2]int64{{0, 0}, {math.MaxInt64, math.MaxInt64}, {-1, math.MaxInt64 - 1}, {0, math.MaxInt64 - 1}} {
		got, err := client.Incr(t.Context(), "t", key, step[0], rest.WithTTL(time.Hour), rest.WithPrevious())
		require.NoError(t, err)
		require.Equal(t, step[1], got.Number)
	}
	_, err := client.Incr(t.Context(), "t", key, 2)
	require.ErrorIs(t, err, kv.ErrNotNumber)
	require.Contains(t, do(t, addr, http.MethodPost, "/v1/tables/t/incr?key=n", "").body, `"number":"1"`)
}

func TestReadsTellWhenAKeyExpires(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "k"}}, rest.IfPresent())
	require.ErrorIs(t, err, kv.ErrConflict)
	_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k"}}, rest.IfAbsent(), rest.WithTTL(time.Hour))
	require.NoError(t, err)
	e, err := client.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.InDelta(t, time.Hour, e.TTL, float64(time.Minute))
	_, err = client.Put(t.Context(), "t", []kv.KV{e.KV()}, rest.IfUnchanged(e.Context), rest.WithTTL(time.Second))
	require.NoError(t, err)
	header := func(name string) string {
		return do(t, addr, http.MethodHead, "/v1/tables/t/keys/k", "").header.Get(name)
	}
	require.Equal(t, e.Expires.Format(time.RFC3339Nano), header("Kvnode-Expires"))
	_, err = client.Expire(t.Context(), "t", "k", 2*time.Hour)
	require.NoError(t, err)
	left, err := strconv.Atoi(header("Kvnode-Ttl-Ms"))
	require.NoError(t, err)
	require.InDelta(t, 7_200_000, left, 60_000)
	_, err = client.Persist(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Empty(t, header("Kvnode-Expires")+header("Kvnode-Ttl-Ms"))
}

func TestABatchKeepsTheExpiryOfItsEntries(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	_, err := client.AlterTable(t.Context(), "t", kv.TableOptions{Order: kv.HomeOrder, TTL: "7d"})
	require.NoError(t, err)
	expiry := time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC)
	_, err = client.Put(t.Context(), "t", []kv.KV{
		{Key: "plain"},
		{Key: "dated", Expires: expiry},
		{Key: "kept", Persistent: true},
		{Key: "both", Siblings: []kv.Version{{Value: []byte("1"), Expires: expiry}, {Value: []byte("2")}}},
	}, rest.WithTTL(time.Hour))
	require.NoError(t, err)
	got := map[string]kv.Entry{}
	for e, err := range client.Match(t.Context(), "t", kv.Pattern{}) {
		require.NoError(t, err)
		got[e.Key] = e
	}
	require.InDelta(t, time.Hour, got["plain"].TTL, float64(time.Minute))
	require.Equal(t, expiry, got["dated"].Expires)
	require.True(t, got["kept"].Persistent)
	require.Equal(t, expiry, got["both"].Siblings[0].Expires)
	require.InDelta(t, 3_600_000, httpwire.NewEntryJSON(got["both"]).Siblings[1].TTLMillis, 60_000)
}

func TestBadUpdatesWriteNothing(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	const expiry = "2100-01-01T00:00:00Z"
	for _, c := range []struct{ addr, method, path, body, code string }{
		{addr, http.MethodPost, "/incr", "", "bad_request"},
		{addr, http.MethodPost, "/incr?key=", "", "bad_key"},
		{addr, http.MethodPost, "/incr?key=k&by=", "", "bad_request"},
		{addr, http.MethodPost, "/incr?key=k&by=9223372036854775808", "", "bad_request"},
		{addr, http.MethodPost, "/incr?key=k", `{"by":5}`, "bad_request"},
		{addr, http.MethodGet, "/incr?key=k", "", "bad_method"},
		{addr, http.MethodPost, "/expire?key=k", "", "bad_ttl"},
		{addr, http.MethodPost, "/expire?key=k&ttl=5", "", "not_found"},
		{addr, http.MethodPost, "/persist?key=k&ttl=5", "", "bad_request"},
		{addr, http.MethodPut, "/keys/k?ttl=", "", "bad_ttl"},
		{addr, http.MethodPut, "/keys/k?ttl=0", "", "bad_ttl"},
		{addr, http.MethodPut, "/keys/k?expires=soon", "", "bad_request"},
		{addr, http.MethodPut, "/keys/k?ttl=5&expires=" + expiry, "", "bad_request"},
		{addr, http.MethodPost, "/entries", `{"entries":[{"key":"k","value":"","ttl_ms":5000}]}`, "bad_request"},
		{addr, http.MethodPost, "/entries", `{"entries":[{"key":"k","value":"","persistent":true,"expires":"` + expiry + `"}]}`, "bad_request"},
	} {
		require.Equal(t, c.code, do(t, c.addr, c.method, "/v1/tables/t"+c.path, c.body).code(t), c)
	}
	require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/tables/t/incr?key=k", "", "If-Match", "*").code(t))
	_, err := store.Get(t.Context(), "t", "k")
	require.ErrorIs(t, err, kv.ErrNotFound)
}

func TestAllRefusedKeysReachTheClient(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	keys := []string{"\xff"}
	for i := range 1100 {
		keys = append(keys, fmt.Sprintf("%01024d", i))
	}
	store.Fail(&kv.RefusedKeysError{Keys: keys, Err: kv.ErrNoTable})
	_, err := newClient(t, addr).Put(t.Context(), "t", []kv.KV{{Key: "a"}, {Key: "b"}})
	var refused *kv.RefusedKeysError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, keys, refused.Keys)
	require.ErrorIs(t, refused.Err, kv.ErrNoTable)
	require.Equal(t, "not_acknowledged", rest.ProblemOf(err).Code)
}

func TestACountWhoseAnswerIsLostIsNotRepeated(t *testing.T) {
	t.Parallel()
	var counts atomic.Int32
	peer := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			counts.Add(1)
			panic(http.ErrAbortHandler)
		}
	}))
	defer peer.Close()
	client := newPlainClient(t, peer.URL)
	require.NoError(t, client.ClearTable(t.Context(), "t")) // net/http repeats only on a connection that it has used before
	_, err := client.Incr(t.Context(), "t", "k", 1)
	require.ErrorIs(t, err, rest.ErrUnreachable)
	store, addr := table(t)
	store.SetReady(false, peer.Listener.Addr().String())
	do(t, addr, http.MethodGet, "/v1/tables", "")
	require.Equal(t, "peer_failed", do(t, addr, http.MethodPost, "/v1/tables/t/incr?key=k", "", "Idempotency-Key", "1").code(t))
	require.EqualValues(t, 2, counts.Load())
}
