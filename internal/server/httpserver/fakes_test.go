package httpserver_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// keyEchoStore responds to a read with the table and key that were requested.
type keyEchoStore struct{ *resttest.Store }

func (s keyEchoStore) Get(_ context.Context, table, key string) (kv.Entry, error) {
	return kv.Entry{Key: key, Value: []byte(table + "\x00" + key)}, nil
}

// resolvedStore shows keys with siblings as if a handler had resolved them.
type resolvedStore struct {
	*resttest.Store

	mu    sync.Mutex
	state kv.State
	value string
}

// setVerdict sets the verdict; "" deletes.
func (j *resolvedStore) setVerdict(state kv.State, value string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.state, j.value = state, value
}

func (j *resolvedStore) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	e, err := j.Store.Get(ctx, table, key)
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil || len(e.Siblings) < 2 {
		return e, err
	}
	e.State, e.Value = j.state, []byte(j.value)
	if j.value == "" {
		e.Deleted, e.Value = true, nil
		return e, kv.ErrNotFound
	}
	return e, nil
}

// conflict gives the key k of the table t two siblings.
func conflict(t *testing.T, store *resttest.Store) {
	t.Helper()
	e, err := store.Get(t.Context(), "t", "k")
	require.ErrorIs(t, err, kv.ErrNotFound)
	for _, value := range []string{"one", "\xfftwo"} {
		_, err := store.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.WriteOptions{Context: e.Context})
		require.NoError(t, err)
	}
}

// failing fails every match and watch after the first element.
type failing struct{ *resttest.Store }

func (f failing) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		for e, err := range f.Store.Match(ctx, table, p) {
			if yield(e, err) && err == nil {
				yield(kv.Entry{}, kv.ErrOverloaded)
			}
			return
		}
	}
}

// panicking is a store with a bug.
type panicking struct{ *resttest.Store }

func (panicking) Tables(context.Context) ([]kv.TableInfo, error) { panic("a defect") }

func (p panicking) Match(context.Context, string, kv.Pattern) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		for range 1000 {
			yield(kv.Entry{Key: "k", Value: make([]byte, 1000)}, nil)
		}
		panic("a late defect")
	}
}

func newRecorder() *httptest.ResponseRecorder { return httptest.NewRecorder() }

func newRequest(tb testing.TB, method, target string) *http.Request {
	tb.Helper()
	r := httptest.NewRequestWithContext(tb.Context(), method, target, http.NoBody)
	r.Host = "localhost"
	return r
}

// serveText answers every request with the same text.
func serveText(t *testing.T, status int, body string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, err := w.Write([]byte(body))
		if err != nil && !errors.Is(err, http.ErrHandlerTimeout) {
			t.Errorf("answer: %s", err)
		}
	}))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}

// newPlainClient returns a client whose traffic is not validated against the OpenAPI document.
func newPlainClient(t *testing.T, addr string) *rest.Client {
	t.Helper()
	client, err := rest.NewClient(addr)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}
