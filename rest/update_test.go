package rest_test

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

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
	require.InDelta(t, 3_600_000, rest.NewEntryJSON(got["both"]).Siblings[1].TTLMillis, 60_000)
}

func TestBadUpdatesWriteNothing(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	plain := start(t, struct{ rest.Store }{store}) // no kv.Updater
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
		{plain, http.MethodPost, "/incr?key=k", "", "no_resource"},
		{plain, http.MethodPut, "/keys/k?ttl=5", "", "bad_request"},
		{plain, http.MethodPut, "/keys/k?expires=" + expiry, "", "bad_request"},
		{plain, http.MethodPost, "/entries", `{"entries":[{"key":"k","siblings":[{"value":"","expires":"` + expiry + `"}]}]}`, "bad_request"},
		{plain, http.MethodPut, "", `{"order":"home"}`, "bad_option"},
		{plain, http.MethodPut, "", `{"ttl":"1h"}`, "bad_option"},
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

func TestAnOlderPeerIsNamedSo(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client, ctx := newPlainClient(t, addr), t.Context()
	says := func(code, message string) {
		store.SetReady(false, serveText(t, http.StatusBadRequest, fmt.Sprintf(`{"code":%q,"message":%q}`, code, message)))
	}
	isOlder := func(_ any, err error) {
		t.Helper()
		require.Equal(t, "older_node", rest.ProblemOf(err).Code, err)
	}
	says("bad_request", `bad request: unknown query parameter "ttl"; known here: ["ack" "previous"]`)
	isOlder(client.Put(ctx, "t", []kv.KV{{Key: "k"}}, rest.WithTTL(time.Hour)))
	says("bad_request", `bad request: json: unknown field "expires"`)
	isOlder(client.Put(ctx, "t", []kv.KV{{Key: "k", Expires: time.Now()}, {Key: "l"}}))
	says("bad_request", `bad request: json: unknown field "order"`)
	isOlder(client.CreateTable(ctx, "t", kv.TableOptions{Order: kv.HomeOrder}))
	says("bad_method", rest.ErrBadMethod.Error())
	isOlder(client.AlterTable(ctx, "t", kv.TableOptions{TTL: "1h"}))
	says("no_resource", rest.ErrNoResource.Error())
	isOlder(client.Incr(ctx, "t", "k", 1))
	isOlder(client.Expire(ctx, "t", "k", time.Hour))
	isOlder(client.Persist(ctx, "t", "k"))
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
