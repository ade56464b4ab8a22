package httpserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// persistentSender is a client that reads nothing until it has sent its whole body.
type persistentSender struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func newPersistentSender(t *testing.T, addr string) persistentSender {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return persistentSender{t: t, conn: conn, in: bufio.NewReader(conn)}
}

// begin sends the headers of a request with a body of the given size.
func (s persistentSender) begin(method, target string, size int, headers ...string) {
	s.t.Helper()
	_, err := fmt.Fprintf(s.conn, "%s %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n%s\r\n", method, target, size, strings.Join(headers, ""))
	require.NoError(s.t, err)
}

func (s persistentSender) code() string {
	s.t.Helper()
	resp, err := http.ReadResponse(s.in, nil)
	require.NoError(s.t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return answer{status: resp.StatusCode, header: resp.Header, body: string(body)}.code(s.t)
}

func TestRefusalReachesAClientThatIsStillSending(t *testing.T) {
	t.Parallel()
	const size = 16 << 20 // more than sockets hold
	const key = "/v1/tables/t/keys/k"
	_, _, addr := limited(t, httpserver.Config{MaxBodyBytes: 1 << 20})
	unready, far := table(t)
	unready.SetReady(false, addr)
	for name, c := range map[string]struct{ addr, method, target, header, code string }{
		"too large":          {addr, http.MethodPut, key, "", "value_too_large"},
		"no room":            {addr, http.MethodPost, "/v1/tables/t/entries", "", "request_too_large"},
		"wrong method":       {addr, http.MethodPatch, key, "", "bad_method"},
		"no resource":        {addr, http.MethodPost, "/v2", "", "no_resource"},
		"unknown parameter":  {addr, http.MethodPut, key + "?aks=all", "", "bad_request"},
		"another origin":     {addr, http.MethodPut, key, "Sec-Fetch-Site: cross-site\r\n", "cross_origin"},
		"not ready":          {far, http.MethodPut, key, "Kvnode-Proxied: 1\r\n", "not_ready"},
		"refused by a peer":  {far, http.MethodPut, key, "", "value_too_large"},
		"no room at a peer":  {far, http.MethodPost, "/v1/tables/t/entries", "", "request_too_large"},
		"body of no use":     {addr, http.MethodDelete, "/v1/tables/u", "", "bad_request"},
		"expecting the word": {addr, http.MethodPut, key, "Expect: 100-continue\r\n", "value_too_large"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := newPersistentSender(t, c.addr)
			client.begin(c.method, c.target, size, c.header)
			_, err := client.conn.Write(make([]byte, size))
			require.NoError(t, err)
			require.Equal(t, c.code, client.code())
			if strings.HasPrefix(c.header, "Expect") {
				return // the server may not know what comes next, and hangs up
			}
			client.begin(http.MethodGet, "/v2", 0)
			require.Equal(t, "no_resource", client.code(), "what was left of the body is no request")
		})
	}
}

func TestClientThatNeverStopsSendingIsCut(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newPersistentSender(t, addr)
	client.begin(http.MethodPut, "/v2", 1<<40)
	var err error
	for piece := make([]byte, 1<<20); err == nil; {
		_, err = client.conn.Write(piece)
	}
	require.NotErrorIs(t, err, context.DeadlineExceeded)
}

func TestServerThatClosesDoesNotWaitForTheRestOfARequest(t *testing.T) {
	t.Parallel()
	_, server, addr := limited(t, httpserver.Config{})
	client := newPersistentSender(t, addr)
	client.begin(http.MethodPut, "/v2", 1<<20)
	require.Equal(t, "no_resource", client.code(), "the answer does not wait for the body")
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
	defer cancel()
	require.NoError(t, server.Close(ctx))
}

// slow is a store whose deletes block for a while, unless the request is canceled.
type slow struct {
	gateway.Store

	takes time.Duration
	ended chan error
}

func (s slow) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	select {
	case <-ctx.Done():
		s.ended <- ctx.Err()
		return kv.Written{}, ctx.Err()
	case <-time.After(s.takes):
		return s.Store.Delete(ctx, table, keys, o)
	}
}

func TestRequestLastsAsLongAsItsWork(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	addr := start(t, slow{Store: store, takes: 300 * time.Millisecond}, func(c *httpserver.Config) { c.RequestTimeout = 100 * time.Millisecond })
	for _, body := range []string{"", "{}"} {
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodDelete, "/v1/tables/t/keys/k", body).status)
	}
}

func TestRequestEndsWhenItsClientIsGone(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	work := slow{Store: store, takes: time.Hour, ended: make(chan error, 1)}
	addr := start(t, work)
	client := newPersistentSender(t, addr)
	client.begin(http.MethodDelete, "/v1/tables/t/keys/k", 0)
	require.NoError(t, client.conn.Close())
	require.ErrorIs(t, <-work.ended, context.Canceled)
}
