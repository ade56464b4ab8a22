//go:build unix

package plain

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var errFrozen = errors.New("frozen")

func TestASlowRequestFailsOnlyIfItsServerDoes(t *testing.T) {
	t.Parallel()
	arrived, proceed := make(chan string, 1), make(chan struct{})
	client := clientOf(t, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			arrived <- r.URL.Path
			select {
			case <-proceed:
			case <-r.Context().Done():
			}
		}
		echoPath(w, r)
	})))
	checks := 0
	client.AwaitFailure = func(ctx context.Context) error {
		defer func() { checks++ }()
		if <-arrived == "/frozen" {
			return errFrozen
		}
		proceed <- struct{}{}
		<-ctx.Done()
		return nil
	}
	ask := func(target string) error {
		resp, wasSent, err := client.Do(t.Context(), Request{Method: http.MethodGet, Target: target, Patience: time.Millisecond})
		require.True(t, wasSent)
		if err == nil {
			_, err = ReadAll(resp.Body)
			require.NoError(t, resp.Body.Close())
		}
		return err
	}
	requireEcho(t, client, "/")
	for range 2 {
		require.NoError(t, ask("/slow"))
		require.Len(t, client.idle, 1)
	}
	require.ErrorIs(t, ask("/frozen"), errFrozen)
	require.Empty(t, client.idle)
	require.Equal(t, 3, checks, "the request is not repeated, and no check outlasts it")
}

func TestADialIsMonitoredToo(t *testing.T) {
	t.Parallel()
	client := &Client{
		Host:         "a",
		AwaitFailure: func(context.Context) error { return errFrozen },
		Dial: func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}
	defer client.CloseIdle()
	_, wasSent, err := client.Do(t.Context(), Request{Method: http.MethodPut, Target: "/", Patience: time.Millisecond}) //nolint:bodyclose // there is no response
	require.ErrorIs(t, err, errFrozen)
	require.False(t, wasSent)
}
