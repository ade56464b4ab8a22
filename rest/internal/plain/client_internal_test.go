//go:build unix

package plain

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAConnectionIsKeptUntilTheServerClosesIt(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/absent" {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	dials := 0
	client := &Client{Host: "a", Dial: func(ctx context.Context) (net.Conn, error) {
		dials++
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}}
	put := func(target string) {
		resp, _, err := client.Do(t.Context(), Request{Method: http.MethodPut, Target: target})
		require.NoError(t, err)
		_, err = io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
	}
	hangUp := func() {
		server.CloseClientConnections()
		_, err := client.idle[0].conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
	}
	put("/")
	put("/absent")
	client.sweep()
	put("/")
	require.Equal(t, 1, dials)
	hangUp()
	put("/")
	require.Equal(t, 2, dials)
	hangUp()
	client.sweep()
	require.Empty(t, client.idle)
}
