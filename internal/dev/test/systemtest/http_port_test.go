package systemtest_test

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/kv"
)

// httpConn is one connection to an HTTP port.
type httpConn struct {
	net.Conn

	t  *testing.T
	in *bufio.Reader
}

func dialHTTP(t *testing.T, to httpServer) httpConn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", to.HTTPAddr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
	return httpConn{conn, t, bufio.NewReader(conn)}
}

// ask sends the head of a request, and returns the first response, which may be 100 Continue.
func (c httpConn) ask(host, request string, headers ...string) (status int, body io.Reader) {
	c.t.Helper()
	lines := append([]string{request + " HTTP/1.1", "Host: " + host}, headers...)
	_, err := io.WriteString(c, strings.Join(lines, "\r\n")+"\r\n\r\n")
	require.NoError(c.t, err)
	resp, err := http.ReadResponse(c.in, nil) //nolint:bodyclose // the connection is closed
	require.NoError(c.t, err)
	return resp.StatusCode, resp.Body
}

// statusOf is ask on a connection of its own.
func statusOf(t *testing.T, to httpServer, host, request string, headers ...string) int {
	t.Helper()
	c := dialHTTP(t, to)
	status, _ := c.ask(host, request, headers...)
	require.NoError(t, c.Close())
	return status
}

func TestClientPortsStayOpenThroughARestartInPlace(t *testing.T) {
	t.Parallel()
	var boots atomic.Int64
	restarting, proceed := make(chan struct{}), make(chan struct{})
	ctx, n := testContext(t), respNode(t, func(c *kvnode.Config) {
		c.PlainTable = "plain"
		c.WrapBus = func(b bus.Config) bus.Config {
			if boots.Add(1) == 2 {
				close(restarting)
				<-proceed
			}
			return b
		}
	})
	resume := sync.OnceFunc(func() { close(proceed) })
	defer resume()
	require.NoError(t, n.AwaitReady(ctx))
	require.NoError(t, createBank(ctx, n))
	must(n.PutFrom(ctx, "plain", "film", bytes.NewReader(make([]byte, 16*chunkBytes))))
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"t*"}})
	download, idle := dialHTTP(t, n), dialHTTP(t, n)
	status, _ := download.ask("localhost", "GET /film") // and it reads no further
	require.Equal(t, http.StatusOK, status)
	_, body := idle.ask("localhost", "GET /healthz")
	must(io.ReadAll(body))
	_, strongWatch := dialHTTP(t, n).ask("localhost", "GET /v1/tables/bank/watch")
	_, eventualWatch := dialHTTP(t, n).ask("localhost", "GET /v1/tables/plain/watch")

	trapOn(t, n)
	<-restarting
	status, _ = idle.ask("localhost", "GET /healthz")
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, http.StatusOK, sendRaw(t, n, "GET /healthz").status)
	require.Equal(t, "PONG", respAt(t, n).do("PING"))
	require.Equal(t, http.StatusOK, sendRaw(t, n, "PUT /v1/tables/bank/keys/anna 1").status)
	require.Equal(t, http.StatusOK, sendRaw(t, n, `POST /v1/txn {"then":[{"op":"incr","table":"bank","key":"anna"}]}`).status)
	require.Equal(t, "2", sendRaw(t, n, "GET /v1/tables/bank/keys/anna").body)
	for lines := bufio.NewScanner(strongWatch); !strings.Contains(lines.Text(), "anna"); {
		require.True(t, lines.Scan())
	}
	require.Contains(t, string(must(io.ReadAll(eventualWatch))), `"code":"closed"`)
	require.Contains(t, sendRaw(t, n, "GET /readyz").body, `"not_ready"`)
	require.Contains(t, sendRaw(t, n, "GET /v1/tables/t/keys/poison").body, `"not_ready"`)
	require.Equal(t, http.StatusServiceUnavailable, sendRaw(t, n, "GET /film").status)

	resume()
	require.NoError(t, n.AwaitReady(ctx))
	require.Equal(t, http.StatusOK, sendRaw(t, n, "PUT /v1/tables/t/keys/k after").status)
	require.Equal(t, http.StatusNoContent, sendRaw(t, n, "DELETE /film").status)
	r.observed.awaitValue(t, "t", "k", "after")
}

func TestNodesAndReplicasWithoutUsersRefuseARebindingPage(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a.example")
	cfg.Advertise, cfg.PlainTable, cfg.Insecure = "advertised.example:1", "plain", true
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	r := serveReplica(t, kvnode.ReplicaConfig{Name: "r.example", Follow: []string{n.HTTPAddr()}, Tables: []string{"t*"}})
	browser := []string{"User-Agent: Mozilla/5.0", "Accept-Language: en"}
	for _, to := range []httpServer{n, r} {
		for _, request := range []string{"GET /v1/backup", "GET /ui/", "GET /metrics", "GET /"} {
			status, body := dialHTTP(t, to).ask("rebound.example", request, browser...)
			require.Equal(t, http.StatusForbidden, status, request)
			require.Contains(t, string(must(io.ReadAll(body))), "--allow-host")
		}
		require.Equal(t, http.StatusForbidden, statusOf(t, to, "kv.example", "GET /v1/tables"), "programs too")
	}
	listing := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"t*"}, AllowHosts: []string{"kv.example"}})
	require.Equal(t, http.StatusForbidden, statusOf(t, listing, "other.example", "GET /v1/tables"))
	for host, to := range map[string]httpServer{"kv.example": listing, "a.example": n, "advertised.example:7070": n, "r.example": r} {
		require.Equal(t, http.StatusOK, statusOf(t, to, host, "GET /v1/tables", browser...), host)
	}
}

func TestContentTablesFollowTheRulesOfHTTP(t *testing.T) {
	t.Parallel()
	const key = "/v1/tables/media/keys/k"
	ctx, n := testContext(t), open(t, local(t, "a"))
	createContent(t, n, "media", 1)
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"t*"}})

	t.Run("ranges", func(t *testing.T) {
		setKey(t, n, "media", "k", "")
		require.Equal(t, http.StatusOK, sendRaw(t, n, "GET "+key, "Range: bytes=-5").status)
		require.Equal(t, http.StatusRequestedRangeNotSatisfiable, sendRaw(t, n, "GET "+key, "Range: bytes=-0").status)
		require.Equal(t, http.StatusRequestedRangeNotSatisfiable, sendRaw(t, n, "GET "+key, "Range: bytes=0-").status)
	})
	t.Run("head", func(t *testing.T) {
		setKey(t, n, "media", "k", "0123456789")
		for _, path := range []string{key, "/ui/"} {
			for _, header := range []string{"Range: bytes=1-2", "Range: bytes=9999999-"} {
				got := sendRaw(t, n, "HEAD "+path, header)
				require.Equal(t, http.StatusOK, got.status, path)
				require.Empty(t, got.header.Get("Content-Range"))
			}
		}
	})
	t.Run("conditions", func(t *testing.T) {
		old := sendRaw(t, n, "PUT "+key+" old").header.Get("Etag")
		current := sendRaw(t, n, "PUT "+key+" current").header.Get("Etag")
		for _, to := range []httpServer{n, r} {
			offer := func(path, condition string) int {
				return statusOf(t, to, "localhost", "PUT "+path, "Content-Length: 5000000", "Expect: 100-continue", condition)
			}
			require.Equal(t, http.StatusPreconditionFailed, offer(key, "If-Match: "+old))
			require.Equal(t, http.StatusPreconditionFailed, offer(key, "If-None-Match: *"))
			require.Equal(t, http.StatusNotFound, offer("/v1/tables/missing/keys/k", "If-None-Match: *"))
			require.Equal(t, http.StatusContinue, offer(key, fmt.Sprintf("If-Match: %s, %s", old, current)))
		}
		require.ErrorIs(t, errOf(n.PutFrom(ctx, "media", "k", brokenValue(0), kv.IfUnchanged(strings.Trim(old, `"`)))), kv.ErrConflict)
	})
	t.Run("checksums", func(t *testing.T) {
		for _, size := range []int{5, chunkBytes, chunkBytes + 1} {
			value := strings.Repeat("v", size)
			sum := md5.Sum([]byte(value))
			header := "Content-MD5: " + base64.StdEncoding.EncodeToString(sum[:])
			for _, to := range []httpServer{n, r} {
				require.Equal(t, http.StatusOK, sendRaw(t, to, "PUT "+key+" "+value, header).status)
				require.Equal(t, http.StatusBadRequest, sendRaw(t, to, "PUT "+key+" x"+value[1:], header).status)
				requireContent(t, n, "media", "k", []byte(value))
			}
		}
	})
}
