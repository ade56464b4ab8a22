//go:build unix

package plain

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

func echoPath(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.Path) }

func clientOf(t *testing.T, server *httptest.Server) *Client {
	t.Helper()
	dial := new(net.Dialer).DialContext
	if transport, ok := server.Client().Transport.(*http.Transport); ok && server.TLS != nil {
		config := transport.TLSClientConfig.Clone()
		config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		dial = (&tls.Dialer{Config: config}).DialContext
	}
	client := &Client{Host: "a", Dial: func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", server.Listener.Addr().String()) }}
	t.Cleanup(server.Close)
	t.Cleanup(client.CloseIdle)
	return client
}

func get(ctx context.Context, client *Client, target string) (string, error) {
	resp, _, err := client.Do(ctx, Request{Method: http.MethodGet, Target: target})
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

func requireEcho(t *testing.T, client *Client, target string) {
	t.Helper()
	body, err := get(t.Context(), client, target)
	require.NoError(t, err)
	require.Equal(t, target, body)
}

// refusingConn fails to write large bodies, like a connection whose server has replied and hung up.
type refusingConn struct{ net.Conn }

func (c refusingConn) Write(p []byte) (int, error) {
	if len(p) > MaxBytes {
		return 0, io.ErrClosedPipe
	}
	return c.Conn.Write(p)
}

func TestAnEarlyRefusalIsReadAfterTheWriteHasFailed(t *testing.T) {
	t.Parallel()
	client := clientOf(t, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 0 {
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		echoPath(w, r)
	})))
	requireEcho(t, client, "/")
	client.idle[0].conn = refusingConn{client.idle[0].conn}
	resp, _, err := client.Do(t.Context(), Request{Method: http.MethodPut, Target: "/", Body: make([]byte, maxBodyBytes)})
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusRequestEntityTooLarge, resp.StatusCode)
}

func TestADialOutlastsItsRequestAndServesTheNext(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*Client){"at once": func(*Client) {}, "after a sweep": (*Client).sweep} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewUnstartedServer(http.HandlerFunc(echoPath))
			server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert} // so the session ticket comes after the handshake
			server.StartTLS()
			client := clientOf(t, server)
			impatient, giveUp := context.WithCancel(t.Context())
			returned, goOn := context.WithCancel(t.Context())
			dial, dials := client.Dial, 0
			client.Dial = func(ctx context.Context) (net.Conn, error) {
				dials++
				giveUp()
				select {
				case <-ctx.Done():
				case <-returned.Done():
				}
				return dial(ctx)
			}
			_, err := get(impatient, client, "/")
			goOn()
			require.ErrorIs(t, err, context.Canceled)
			require.Eventually(t, func() bool {
				client.mu.Lock()
				defer client.mu.Unlock()
				return len(client.idle) == 1 && !client.idle[0].isQuiet() // the ticket is there
			}, 10*time.Second, time.Millisecond)
			meanwhile(client)
			requireEcho(t, client, "/a")
			requireEcho(t, client, "/b")
			require.Equal(t, 1, dials)
		})
	}
}

func TestDialsThatNobodyAwaitsAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var hanging atomic.Int32
		client := &Client{Host: "a", Dial: func(ctx context.Context) (net.Conn, error) {
			hanging.Add(1)
			defer hanging.Add(-1)
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		for _, end := range []func(){func() { <-time.After(time.Minute) }, client.CloseIdle} {
			for range MaxIdle + 10 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				_, err := get(ctx, client, "/")
				cancel()
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
			synctest.Wait()
			require.EqualValues(t, MaxIdle, hanging.Load())
			end()
			synctest.Wait()
			require.Zero(t, hanging.Load())
		}
	})
}

// corking accepts connections that send what was written in one piece, when they next read.
type corking struct{ net.Listener }

func (l corking) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &corked{Conn: conn}, err
}

type corked struct {
	net.Conn

	held []byte
}

func (c *corked) Write(p []byte) (int, error) {
	c.held = append(c.held, p...)
	return len(p), nil
}

func (c *corked) Read(p []byte) (int, error) {
	_, _ = c.Conn.Write(c.held)
	c.held = nil
	return c.Conn.Read(p)
}

func TestAnUnaskedAnswerWithinTLSIsNotTakenForTheNext(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, in, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		for ; err == nil; r, err = http.ReadRequest(in.Reader) {
			for range 2 {
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n"+r.URL.Path)
			}
		}
	}))
	server.Listener = corking{server.Listener}
	server.StartTLS()
	client := clientOf(t, server)
	requireEcho(t, client, "/a")
	requireEcho(t, client, "/b")
}

func TestAConnectionInUseDuringCloseIsNotKept(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	client := clientOf(t, httptest.NewServer(mux))
	mux.HandleFunc("/", echoPath)
	mux.HandleFunc("/close", func(w http.ResponseWriter, r *http.Request) {
		client.CloseIdle()
		echoPath(w, r)
	})
	for range 2 { // on a new connection, and on one that was kept
		requireEcho(t, client, "/close")
		require.Empty(t, client.idle)
		requireEcho(t, client, "/")
		require.Len(t, client.idle, 1)
	}
}

func TestAGetIsRepeatedOnceOnANewConnection(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	mux := http.NewServeMux()
	client := clientOf(t, httptest.NewServer(mux))
	mux.HandleFunc("/two", func(w http.ResponseWriter, r *http.Request) {
		_, _ = get(r.Context(), client, "/")
		echoPath(w, r)
	})
	mux.HandleFunc("/break", func(http.ResponseWriter, *http.Request) {
		asked.Add(1)
		panic(http.ErrAbortHandler)
	})
	requireEcho(t, client, "/two")
	_, err := get(t.Context(), client, "/break")
	require.ErrorIs(t, err, io.EOF)
	require.EqualValues(t, 2, asked.Load())
	require.Len(t, client.idle, 1)
}
