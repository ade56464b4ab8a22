package httpserver_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// mergeStore records what a three-way table would be given, and answers reads with one entry.
type mergeStore struct {
	*resttest.Store

	entry kv.Entry

	mu   sync.Mutex
	last mergeWrite
}

type mergeWrite struct {
	value, base, id string
	retry           time.Duration
}

const noBase = "(none)"

func (s *mergeStore) record(ctx context.Context, value []byte, o kv.WriteOptions) (kv.Written, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	call := kv.CallOptionsOf(ctx)
	s.last = mergeWrite{value: string(value), base: noBase, id: strings.TrimSpace(call.IdempotencyKey), retry: call.Retry}
	if base := o.Base; base != nil {
		s.last.base = string(*base)
	}
	return kv.Written{Acked: 1, Contexts: []string{"c"}}, nil
}

func (s *mergeStore) lastWrite() mergeWrite {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *mergeStore) Put(ctx context.Context, _ string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	return s.record(ctx, kvs[0].Value, o)
}

func (s *mergeStore) Delete(ctx context.Context, _ string, _ []string, o kv.WriteOptions) (kv.Written, error) {
	return s.record(ctx, nil, o)
}

func (s *mergeStore) Get(context.Context, string, string) (kv.Entry, error) { return s.entry, nil }

func (s *mergeStore) GetMany(context.Context, string, []string) ([]kv.Entry, error) {
	return []kv.Entry{s.entry}, nil
}

func (*mergeStore) ActivateWith(_ context.Context, _, plugin string, a kv.Activation) (kv.Handler, error) {
	return kv.Handler{Plugin: plugin, Merge: a.Merge}, nil
}

func TestBaseAndRetryReachTheStore(t *testing.T) {
	t.Parallel()
	store := &mergeStore{Store: resttest.New(t)}
	addr := start(t, store)
	unready := resttest.New(t)
	unready.SetReady(false, addr)
	for name, addr := range map[string]string{"directly": addr, "through a node that is not ready": start(t, unready)} {
		client, err := rest.NewClient(addr)
		require.NoError(t, err)
		t.Cleanup(client.Close)
		ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "id"})
		for range 20 { // enough for the fast path, which reuses its request
			_, err = client.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("new")}}, rest.WithContext("c"), rest.WithBase([]byte("older")))
			require.NoError(t, err, name)
			require.Equal(t, mergeWrite{value: "new", base: "older", id: "id"}, store.lastWrite(), name)
		}
		for _, base := range []string{"", "older"} {
			_, err = client.Delete(ctx, "t", []string{"k"}, rest.IfUnchanged("c"), rest.WithBase([]byte(base)))
			require.NoError(t, err, name)
			require.Equal(t, mergeWrite{base: base, id: "id"}, store.lastWrite(), name)
		}
		ctx = kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "id", Retry: time.Hour})
		_, err = client.Delete(ctx, "t", []string{"k", "l"})
		require.NoError(t, err, name)
		require.Greater(t, store.lastWrite().retry, time.Hour, "%s: it is rounded up", name)
	}
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "v", "Idempotency-Key", "id", "Kvnode-Retry", "0").status)
	require.Equal(t, mergeWrite{value: "v", base: noBase, id: "id", retry: time.Nanosecond}, store.lastWrite())
}

func TestBaseAndValueMayEachHaveTheLargestSize(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	store := &mergeStore{Store: resttest.New(t)}
	base, value := strings.Repeat("b", kv.MaxValueBytes), strings.Repeat("v", kv.MaxValueBytes)
	_, err := newClient(t, start(t, store)).Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte(value)}}, rest.WithContext("c"), rest.WithBase([]byte(base)))
	require.NoError(t, err)
	require.True(t, store.lastWrite() == mergeWrite{value: value, base: base}) //nolint:testifylint // Equal would print 16 MiB
}

// unreadBody fails the test if the server reads it.
type unreadBody struct{ t *testing.T }

func (b unreadBody) Read([]byte) (int, error) {
	b.t.Error("the body was read")
	return 0, io.EOF
}

func TestBadBasesAndRetriesAreRefused(t *testing.T) {
	t.Parallel()
	const key, chunked = "/v1/tables/t/keys/k", -1
	base := func(lengths ...string) http.Header {
		return http.Header{"Kvnode-Context": {"c"}, "Kvnode-Base-Length": lengths}
	}
	retry := func(seconds ...string) http.Header {
		return http.Header{"Idempotency-Key": {"id"}, "Kvnode-Retry": seconds}
	}
	for _, c := range []struct {
		request string
		header  http.Header
		length  int64
		body    string // it is read only if the length is not announced
		want    string
	}{
		{"PUT " + key, base(""), 5, "", "is empty"},
		{"PUT " + key, base("1", "1"), 5, "", "more than once"},
		{"PUT " + key, base("1, 1"), 5, "", "whole number"},
		{"PUT " + key, base("-1"), 5, "", "whole number"},
		{"PUT " + key, base("+1"), 5, "", "whole number"},
		{"PUT " + key, base("99999999999999999999"), 5, "", "whole number"},
		{"PUT " + key, base("6"), 5, "", "the body has only 5 bytes"},
		{"PUT " + key, base("6"), chunked, "12345", "the body has only 5 bytes"},
		{"PUT " + key, base(strconv.Itoa(kv.MaxValueBytes + 1)), kv.MaxValueBytes + 2, "", "value_too_large"},
		{"PUT " + key, base("2"), kv.MaxValueBytes + 3, "", "value_too_large"},
		{"PUT " + key, base("2"), chunked, strings.Repeat("v", kv.MaxValueBytes+3), "value_too_large"},
		{"PUT " + key, http.Header{"Kvnode-Base-Length": {"1"}}, 5, "", "needs the context"},
		{"PUT " + key, http.Header{"Kvnode-Base-Length": {"1"}, "Kvnode-Context": {""}}, 5, "", "needs the context"},
		{"DELETE " + key, base("4"), 5, "", "only its base"},
		{"DELETE " + key, base("4"), chunked, "12345", "only its base"},
		{"DELETE " + key, base("1"), 0, "", "the body has only 0 bytes"},
		{"POST /v1/tables/t/remove?key=k", base("1"), 5, "", "puts and deletes of one key"},
		{"POST /v1/tables/t/entries", http.Header{"Kvnode-Base-Length": {"1"}}, 5, "", "puts and deletes of one key"},
		{"PUT " + key, retry(""), 5, "", "is empty"},
		{"PUT " + key, retry("1", "2"), 5, "", "more than once"},
		{"PUT " + key, retry("1.5"), 5, "", "whole number"},
		{"PUT " + key, http.Header{"Kvnode-Retry": {"1"}}, 5, "", "needs the Idempotency-Key"},
		{"POST /v1/tables/t/incr?key=k", retry("1"), 0, "", "is for puts and deletes"},
	} {
		t.Run(fmt.Sprint(c.request, c.header, c.length), func(t *testing.T) {
			t.Parallel()
			store := &mergeStore{Store: resttest.New(t)}
			_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
			require.NoError(t, err)
			server, err := httpserver.NewServer(httpserver.Config{Store: store})
			require.NoError(t, err)
			body := io.Reader(unreadBody{t})
			if c.length == chunked {
				body = strings.NewReader(c.body)
			}
			method, target, _ := strings.Cut(c.request, " ")
			r, w := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+target, body), httptest.NewRecorder()
			r.Header, r.ContentLength = c.header, c.length
			server.ServeHTTP(w, r)
			require.Contains(t, w.Body.String(), c.want)
			require.Zero(t, store.lastWrite())
		})
	}
}

func TestValueOfAnUnresolvedKeyComesWithAPartialContext(t *testing.T) {
	t.Parallel()
	tag := []byte{backend.TagVersion, 7}
	full, narrow := backend.JoinContext(tag, []byte{partial.FullToken, 1, 2}), backend.JoinContext(tag, []byte{partial.Token, 1, 2})
	for state, want := range map[kv.State]string{kv.Failed: narrow, kv.Unavailable: narrow, kv.Resolved: full, kv.Kept: full} {
		siblings := []kv.Version{{Value: []byte("a")}, {Value: []byte("b")}}
		addr := start(t, &mergeStore{Store: resttest.New(t), entry: kv.Entry{Key: "k", Value: []byte("b"), State: state, Siblings: siblings, Context: full}})
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			header := do(t, addr, method, "/v1/tables/t/keys/k", "").header
			require.Equal(t, want, header.Get("Kvnode-Context"), state)
			require.Equal(t, want == narrow, strings.HasPrefix(header.Get("Etag"), "W/"), state)
		}
		require.Equal(t, full, do(t, addr, http.MethodGet, "/v1/tables/t/keys/k?siblings=true", "").header.Get("Kvnode-Context"), state)
		many := do(t, addr, http.MethodPost, "/v1/tables/t/entries/get", `{"keys":[{"key":"k"}]}`).body
		require.Contains(t, many, `"siblings":[{"value":"a"`, "a list of entries always has the siblings of a conflict")
		require.Contains(t, many, full)
	}
}

func TestMergeModeReachesTheStore(t *testing.T) {
	t.Parallel()
	addr := start(t, &mergeStore{Store: resttest.New(t)})
	handler, err := newClient(t, addr).ActivateAs(t.Context(), "t", "sum", kv.MergeThreeWay)
	require.NoError(t, err)
	require.Equal(t, kv.Handler{Plugin: "sum", Merge: kv.MergeThreeWay}, handler)
	require.Contains(t, do(t, addr, http.MethodPut, "/v1/tables/t/shadow", `{"plugin":"sum","merge":"siblings"}`).body, "leave merge out")
}
