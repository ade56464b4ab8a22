package httpserver_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// numParked is how many writes must be in progress for the next to be multiplexed.
const numParked = 7

// waitingStore answers a put with its table, key, value and idempotency key as the context. It sets Acked to
// 1 if the put was multiplexed. A put of a key that starts with "slow" waits for resume or its context.
type waitingStore struct {
	resttest.Stub

	resume   chan struct{}
	waiting  chan struct{} // receives an element when a slow put has begun
	canceled chan string   // receives the key of a slow put whose context is done
	numPuts  atomic.Int64
}

func (*waitingStore) Ready() bool { return true }

func (s *waitingStore) Put(ctx context.Context, table string, kvs []kv.KV, _ kv.WriteOptions) (kv.Written, error) {
	s.numPuts.Add(1)
	key := kvs[0].Key
	switch {
	case key == "no-quorum":
		return kv.Written{}, kv.ErrNoQuorum
	case key == "aborted":
		panic(http.ErrAbortHandler)
	case strings.HasPrefix(key, "slow"):
		s.waiting <- struct{}{}
		select {
		case <-s.resume:
		case <-ctx.Done():
			s.canceled <- key
			return kv.Written{}, ctx.Err()
		}
	}
	written := kv.Written{Late: key == "late", Contexts: []string{fmt.Sprint(table, ".", key, ".", string(kvs[0].Value), kv.CallOptionsOf(ctx).IdempotencyKey)}}
	if httpserver.IsMultiplexed(ctx) {
		written.Acked = 1
	}
	return written, nil
}

// busyClient is a client with numParked slow writes in progress, and its server.
type busyClient struct {
	*rest.Client

	store  *waitingStore
	server *httpserver.Server
	resume func()
}

// newBusyClient starts a server. The function connect returns the client's configuration for its address.
func newBusyClient(t *testing.T, config httpserver.Config, connect func(addr string) rest.ClientConfig) busyClient {
	t.Helper()
	store := &waitingStore{resume: make(chan struct{}), waiting: make(chan struct{}, 64), canceled: make(chan string, 64)}
	config.Store = store
	server, err := httpserver.NewServer(config)
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = server.Serve(listener) }()
	client, err := rest.NewClientWith(connect(listener.Addr().String()))
	require.NoError(t, err)
	c := busyClient{client, store, server, sync.OnceFunc(func() { close(store.resume) })}
	t.Cleanup(func() {
		c.resume()
		client.Close()
		require.NoError(t, server.Close(context.Background()))
	})
	for range numParked {
		c.startSlow(t.Context(), "t", "slow")
	}
	return c
}

func directly(addr string) rest.ClientConfig { return rest.ClientConfig{Addrs: []string{addr}} }

func (c busyClient) put(ctx context.Context, table, key, value string) (kv.Written, error) {
	return c.Put(ctx, table, []kv.KV{{Key: key, Value: []byte(value)}})
}

// startSlow returns when a slow put has reached the store. The channel receives its error.
func (c busyClient) startSlow(ctx context.Context, table, key string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.put(ctx, table, key, "v")
		result <- err
	}()
	<-c.store.waiting
	return result
}

func (c busyClient) awaitUpgrade(t *testing.T) {
	t.Helper()
	for {
		written, err := c.put(t.Context(), "t", "k", "v")
		require.NoError(t, err)
		if written.Acked == 1 {
			return
		}
	}
}

func TestMultiplexedWritesKeepTheirOwnResults(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t)
	c := newBusyClient(t, httpserver.Config{TLS: ca.node(t, "127.0.0.1"), RequireClientCert: true}, func(addr string) rest.ClientConfig {
		return rest.ClientConfig{Addrs: []string{"https://" + addr}, TLS: ca.trusting(t, "client", ca.client(t, "anna", time.Hour)).Client()}
	})
	c.awaitUpgrade(t)
	slow, before := c.startSlow(t.Context(), "t", "slow"), c.store.numPuts.Load()
	var writers errgroup.Group
	for writer := range 16 {
		writers.Go(func() error {
			for i := range 10 {
				key, value := fmt.Sprint(writer, "-", i), strings.Repeat("v", i*i*i*30) // the largest do not fit a frame
				ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: key})
				if written, err := c.put(ctx, "t", key, value); err != nil || written.Contexts[0] != "t."+key+"."+value+"\n"+key || written.Late {
					return errors.Join(err, fmt.Errorf("%s has the contexts %.80q", key, written.Contexts))
				}
				if _, err := c.put(ctx, "t", "no-quorum", ""); !errors.Is(err, kv.ErrNoQuorum) {
					return errors.Join(err, errors.New("the store's error is missing"))
				}
			}
			return nil
		})
	}
	require.NoError(t, writers.Wait())
	written, err := c.put(t.Context(), "t", "late", "")
	require.NoError(t, err)
	require.True(t, written.Late)
	_, err = c.put(t.Context(), "t", "aborted", "")
	require.ErrorIs(t, err, rest.ErrUnreachable)
	require.EqualValues(t, 16*10*2+2, c.store.numPuts.Load()-before, "no write is sent twice")
	c.resume()
	require.NoError(t, <-slow)
}

func TestCancelingAMultiplexedWriteCancelsOnlyThatAtTheNode(t *testing.T) {
	t.Parallel()
	c := newBusyClient(t, httpserver.Config{}, directly)
	c.awaitUpgrade(t)
	ctx, cancel := context.WithCancel(t.Context())
	kept, canceled := c.startSlow(t.Context(), "t", "slow-kept"), c.startSlow(ctx, "t", "slow-canceled")
	cancel()
	require.ErrorIs(t, <-canceled, context.Canceled)
	require.Equal(t, "slow-canceled", <-c.store.canceled)
	c.resume()
	require.NoError(t, <-kept)
}

func TestEachMultiplexedWriteIsAdmittedAndCounted(t *testing.T) {
	t.Parallel()
	requests := requeststats.New(func(string) requeststats.Kind { return 0 })
	c := newBusyClient(t, httpserver.Config{MaxRequests: numParked + 3, MaxBodyBytes: 8 << 10, Requests: requests}, directly)
	c.awaitUpgrade(t)
	_, err := c.put(t.Context(), "t", "k", strings.Repeat("v", 9<<10))
	require.ErrorIs(t, err, rest.ErrRequestTooLarge)
	var slow []<-chan error
	for range 3 {
		for c.server.Load().Requests > numParked+len(slow) { // a slot is released after its response
			runtime.Gosched()
		}
		slow = append(slow, c.startSlow(t.Context(), "t", "slow"))
	}
	_, err = c.put(t.Context(), "t", "k", "v")
	require.ErrorIs(t, err, kv.ErrOverloaded)

	var counted uint64
	for _, series := range requests.Series() {
		if strings.HasPrefix(series.Route, http.MethodPut) {
			counted += series.Count
		}
	}
	require.EqualValues(t, c.store.numPuts.Load()-numParked-3+2, counted)
}

func TestEachMultiplexedWriteNeedsItsRight(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t, payroll]")
	c := newBusyClient(t, httpserver.Config{Users: g.guard}, func(addr string) rest.ClientConfig {
		return rest.ClientConfig{Addrs: []string{addr}, Token: g.token}
	})
	c.awaitUpgrade(t)
	_, err := c.put(t.Context(), "other", "k", "v")
	require.ErrorIs(t, err, access.ErrForbidden)

	kept, revoked := c.startSlow(t.Context(), "t", "slow-kept"), c.startSlow(t.Context(), "payroll", "slow-revoked")
	g.give(t, "write: [t]")
	require.Error(t, <-revoked)
	require.Equal(t, "slow-revoked", <-c.store.canceled)
	_, err = c.put(t.Context(), "t", "k", "v")
	require.NoError(t, err)
	c.resume()
	require.NoError(t, <-kept)
}

func TestOnlyADirectOfferUpgradesAndRevocationEndsTheConnection(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t]")
	w := dialWire(t, start(t, g, g.users))
	for _, c := range []struct {
		version string
		status  int
	}{{"1.1", http.StatusNoContent}, {"1.2", http.StatusSwitchingProtocols}} { // the first is as a proxy relays it
		_, err := fmt.Fprintf(w, "GET /v1/multiplex HTTP/%s\r\nHost: a\r\nAuthorization: Bearer %s\r\nConnection: Upgrade\r\n"+
			"Upgrade: kvnode-multiplex/1\r\nKeep-Alive: kvnode-multiplex/1\r\n\r\n", c.version, g.token)
		require.NoError(t, err)
		resp, err := http.ReadResponse(w.in, nil)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, c.status, resp.StatusCode)
	}
	_, g.hash = access.NewToken()
	g.give(t, "write: [t]")
	const frameClosed = 6
	kind, err := w.in.ReadByte()
	require.NoError(t, err)
	require.EqualValues(t, frameClosed, kind)
	require.NoError(t, w.Close())
}

func TestCloseLetsMultiplexedWritesFinish(t *testing.T) {
	t.Parallel()
	c := newBusyClient(t, httpserver.Config{}, directly)
	c.awaitUpgrade(t)
	slow, closed := c.startSlow(t.Context(), "t", "slow"), make(chan error, 1)
	go func() { closed <- c.server.Close(t.Context()) }()
	for {
		if _, err := c.put(t.Context(), "t", "k", "v"); err != nil {
			require.ErrorIs(t, err, rest.ErrUnreachable)
			break
		}
	}
	require.Empty(t, closed)
	c.resume()
	require.NoError(t, <-slow)
	require.NoError(t, <-closed)
	require.Zero(t, c.server.NumHijacked())
}

func TestAWriteThatAClosingNodeDeclinesGoesToTheNextNode(t *testing.T) {
	t.Parallel()
	next := new(waitingStore)
	nextAddr := start(t, next)
	c := newBusyClient(t, httpserver.Config{}, func(addr string) rest.ClientConfig {
		return rest.ClientConfig{Addrs: []string{addr, nextAddr}, Patience: time.Minute}
	})
	c.awaitUpgrade(t)
	slow, before := c.startSlow(t.Context(), "t", "slow"), c.store.numPuts.Load()
	c.server.BeginClose()
	_, err := c.put(t.Context(), "t", "k", "v")
	require.NoError(t, err)
	require.EqualValues(t, 1, next.numPuts.Load())
	require.Equal(t, before, c.store.numPuts.Load())
	c.resume()
	require.NoError(t, <-slow)
}

func TestMultiplexedWritesLeaveRoomForConnections(t *testing.T) {
	t.Parallel()
	const limit = numParked + 2 + 8 + 1 // with room for four streams
	c := newBusyClient(t, httpserver.Config{MaxConnections: limit}, directly)
	c.awaitUpgrade(t)
	var slow []<-chan error
	for range 8 {
		slow = append(slow, c.startSlow(t.Context(), "t", "slow"))
	}
	require.Greater(t, c.server.Load().Connections, numParked+2, "the declined writes have connections of their own")
	c.resume()
	for _, result := range slow {
		require.NoError(t, <-result)
	}
}

func TestAProxySeesEveryWrite(t *testing.T) {
	t.Parallel()
	var numPuts atomic.Int64
	upgraded := make(chan int, 1)
	c := newBusyClient(t, httpserver.Config{}, func(addr string) rest.ClientConfig {
		relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr}) // it relays upgrades
		relay.ModifyResponse = func(resp *http.Response) error {
			if resp.Request.Method == http.MethodPut {
				numPuts.Add(1)
			} else if resp.Request.URL.Path == "/v1/multiplex" {
				upgraded <- resp.StatusCode
			}
			return nil
		}
		proxy := httptest.NewServer(relay)
		t.Cleanup(proxy.Close)
		return directly(proxy.URL)
	})
	for i := range 20 {
		_, err := c.put(t.Context(), "t", "k", "v")
		require.NoError(t, err)
		if i == 0 {
			require.Equal(t, http.StatusNoContent, <-upgraded)
		}
	}
	require.EqualValues(t, 20, numPuts.Load())
}
