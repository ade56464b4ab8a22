package httpserver_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// countingTransactor is a store that accepts and counts transactions.
type countingTransactor struct {
	resttest.Stub

	open, committed *atomic.Int32
}

func (s countingTransactor) Converse(_ context.Context, run func(kv.TxnPart) error) (uint64, error) {
	s.open.Add(1)
	defer s.open.Add(-1)
	if err := run(func(kv.Txn) (kv.TxnResult, error) { return kv.TxnResult{Succeeded: true}, nil }); err != nil {
		return 0, err
	}
	return uint64(s.committed.Add(1)), nil
}

func TestSessionsAreBoundedInTimeAndBytesAndCommitOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := countingTransactor{open: new(atomic.Int32), committed: new(atomic.Int32)}
		server, err := httpserver.NewServer(httpserver.Config{Store: store})
		require.NoError(t, err)
		post := func(path, body string) (answer struct{ Session, Code, Version string }) {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/txn/sessions"+path, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			server.ServeHTTP(w, r)
			require.NoError(t, json.Unmarshal(w.Body.Bytes(), &answer))
			return answer
		}
		put := `{"then":[{"op":"put","table":"t","key":"k","value":"` + strings.Repeat("v", 1<<20) + `"}]}`
		require.Equal(t, "bad_request", post("?timeout_ms=60001", "").Code)
		short, long := "/"+post("", "").Session, "/"+post("?timeout_ms=60000", "").Session
		require.Empty(t, post(short, put).Code)
		for post("", "").Code == "" {
			require.Less(t, store.open.Load(), int32(1024))
		}
		require.Equal(t, "overloaded", post(long, put).Code)

		<-time.After(6 * time.Second)
		require.EqualValues(t, 1, store.open.Load())
		require.Equal(t, "conflict", post(short, put).Code)
		require.Empty(t, post(long, put).Code)
		require.Equal(t, "1", post(long+"/commit", "").Version)
		require.Equal(t, "outcome_unknown", post(long+"/commit", "").Code)

		half := "/" + post("", "").Session
		require.Empty(t, post(half, put).Code)
		require.NotEmpty(t, post(half, `{"then":7}`).Code)
		require.Equal(t, "conflict", post(half+"/commit", "").Code)

		require.NotEmpty(t, post("", "").Session)
		require.NoError(t, server.Close(t.Context()))
		require.Equal(t, []int32{0, 1}, []int32{store.open.Load(), store.committed.Load()})
	})
}

// lateTransactor is a store that starts a session only after its timeout.
type lateTransactor struct{ resttest.Stub }

func (lateTransactor) Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error) {
	<-ctx.Done()
	return 0, run(nil)
}

func TestSessionThatExpiresAtOnceIsNotAnInternalError(t *testing.T) {
	t.Parallel()
	addr := start(t, lateTransactor{})
	for range 20 { // the first call races with the deadline
		got := do(t, addr, http.MethodPost, "/v1/txn/sessions?timeout_ms=1", "")
		require.Equal(t, http.StatusOK, got.status, got.body)
	}
}

func TestUserWithoutATableCannotBeginASession(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "metrics: true")
	addr := start(t, countingTransactor{open: new(atomic.Int32), committed: new(atomic.Int32)}, g.users)
	require.Equal(t, http.StatusForbidden, do(t, addr, http.MethodPost, "/v1/txn/sessions", "", "Authorization", "Bearer "+g.token).status)
}

func TestSessionCannotCommitAfterAPartWasRefusedForLackOfAnyRight(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t]")
	store := countingTransactor{open: new(atomic.Int32), committed: new(atomic.Int32)}
	addr := start(t, store, g.users)
	post := func(path, body string) answer {
		return do(t, addr, http.MethodPost, "/v1/txn/sessions"+path, body, append(g.bearer(), "Content-Type", "application/json")...)
	}
	var begun struct{ Session string }
	require.NoError(t, json.Unmarshal([]byte(post("?timeout_ms=60000", "").body), &begun))
	session, put := "/"+begun.Session, `{"then":[{"op":"put","table":"t","key":"k","value":"v"}]}`
	require.Equal(t, http.StatusOK, post(session, put).status)

	g.give(t, "metrics: true")
	require.Equal(t, http.StatusForbidden, post(session, put).status)
	g.give(t, "write: [t]")
	commit := post(session+"/commit", "")
	require.Zero(t, store.committed.Load())
	require.Equal(t, "conflict", commit.code(t))
}
