package httpserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func clientWithTokens(t *testing.T, g *guarded, token func() (string, error)) *rest.Client {
	t.Helper()
	client, err := rest.NewClientWith(rest.ClientConfig{
		Addrs: []string{start(t, g, g.users)}, TokenFunc: func(context.Context) (string, error) { return token() },
	})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestARefusedRequestIsRepeatedWithTheNextToken(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t]")
	var numCalls atomic.Int64
	client := clientWithTokens(t, g, func() (string, error) { return []string{g.token, "expired"}[numCalls.Add(1)%2], nil })
	_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("new")}})
	require.NoError(t, err)
	name, err := client.UserName(t.Context())
	require.NoError(t, err)
	require.Equal(t, "anna", name)
	require.EqualValues(t, 4, numCalls.Load())
}

func TestAProviderThatIsNotReachedIsNotALogout(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t]")
	_, missingFile := os.Open(filepath.Join(t.TempDir(), "token"))
	for cause, want := range map[error]error{
		&url.Error{Op: "Post", Err: io.EOF}:                      kv.ErrNotReady,
		fmt.Errorf("refresh: %w", &net.DNSError{Err: "timeout"}): kv.ErrNotReady,
		errors.New("invalid_grant"):                              access.ErrUnauthenticated,
		missingFile:                                              access.ErrUnauthenticated,
	} {
		client := clientWithTokens(t, g, func() (string, error) { return "", cause })
		_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("new")}})
		require.Equal(t, want, rest.ProblemOf(err).Err, cause)
		require.NotErrorIs(t, err, rest.ErrUnreachable) // that write might have been applied
	}
}

func TestAnUnansweredSaveIsRepeatedOnlyByItsAuthor(t *testing.T) {
	t.Parallel()
	app := issuertest.New(t)
	ben := app.Token(t, "ben", nil)
	var token atomic.Pointer[string]
	var numPuts atomic.Int64
	token.Store(new(app.Token(t, "anna", nil)))
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && numPuts.Add(1) == 1 {
			token.Store(&ben)
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"entries":[{"key":"k","context":"c"}]}`))
	}))
	defer node.Close()
	client, err := rest.NewClientWith(rest.ClientConfig{
		Addrs: []string{node.URL}, TokenFunc: func(context.Context) (string, error) { return *token.Load(), nil },
	})
	require.NoError(t, err)
	defer client.Close()
	save := func(idempotencyKey string) error {
		_, err := client.Save(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: idempotencyKey}), "t", kv.Entry{Key: "k"}, []byte("1"))
		return err
	}

	var unconfirmed *kv.UnconfirmedSaveError
	require.ErrorAs(t, save(""), &unconfirmed)
	require.ErrorContains(t, save(unconfirmed.IdempotencyKey), "its author has logged in again")
	require.EqualValues(t, 1, numPuts.Load())
	require.NoError(t, save(""), "Ben's own save")
	token.Store(new(app.Token(t, "anna", map[string]any{"aud": []string{"kvnode", "account"}})))
	require.NoError(t, save(unconfirmed.IdempotencyKey))
}

func TestAFunctionWithoutATokenIsNotTakenForANodeThatIsDown(t *testing.T) {
	t.Parallel()
	client := clientWithTokens(t, newGuarded(t, "write: [t]"), func() (string, error) { return "", errors.Join(rest.ErrUnreachable) })
	_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "k"}})
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.NotErrorIs(t, err, rest.ErrUnreachable)
}

func TestAWatchResumesWithTheNextTokenAndEndsWithoutOne(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "read: [t]")
	var token atomic.Value
	token.Store(g.token)
	client := clientWithTokens(t, g, func() (string, error) { return token.Load().(string), nil })
	changes, err := client.Watch(t.Context(), "t", kv.Pattern{})
	require.NoError(t, err)
	next, stop := iter.Pull2(changes)
	defer stop()
	for _, key := range []string{"first", "second", "third"} {
		g.put(t, "t", key)
		change, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, key, change.Entry.Key)
		if g.token, g.hash = access.NewToken(); key != "third" {
			token.Store(g.token)
		}
		g.give(t, "read: [t]")
	}
	_, err, _ = next()
	require.ErrorIs(t, err, access.ErrUnauthenticated)
}
