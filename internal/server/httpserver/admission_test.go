package httpserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// stalled blocks every put until it is released.
type stalled struct {
	*resttest.Store

	arrived chan struct{}
	release chan struct{}
}

func (s stalled) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	s.arrived <- struct{}{}
	<-s.release
	return s.Store.Put(ctx, table, kvs, o)
}

// limited serves the table t of a stalled store with limits.
func limited(t *testing.T, config httpserver.Config) (stalled, *httpserver.Server, string) {
	t.Helper()
	store := stalled{Store: resttest.New(t), arrived: make(chan struct{}, 100), release: make(chan struct{})}
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	config.Store = store
	server, addr := serve(t, config)
	return store, server, addr
}

// serve serves until the test ends.
func serve(t *testing.T, config httpserver.Config) (*httpserver.Server, string) {
	t.Helper()
	server, err := httpserver.NewServer(config)
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		require.NoError(t, server.Close(ctx))
		require.NoError(t, <-served)
	})
	return server, listener.Addr().String()
}

// putLater puts a value of the given size in a goroutine, and waits until it has reached the store.
func (s stalled) putLater(t *testing.T, addr, key string, size int) <-chan error {
	t.Helper()
	client := newPlainClient(t, addr)
	done := make(chan error, 1)
	go func() {
		_, err := client.Put(t.Context(), "t", []kv.KV{{Key: key, Value: make([]byte, size)}})
		done <- err
	}()
	<-s.arrived
	return done
}

func TestMoreRequestsThanTheLimitAreRefusedAndTheNodeCanStillBeLookedAt(t *testing.T) {
	t.Parallel()
	store, server, addr := limited(t, httpserver.Config{MaxRequests: 2})
	first, second := store.putLater(t, addr, "a", 1), store.putLater(t, addr, "b", 1)
	require.Equal(t, 2, server.Load().Requests)
	got := do(t, addr, http.MethodPut, "/v1/tables/t/keys/c", "v")
	require.Equal(t, http.StatusServiceUnavailable, got.status)
	require.Equal(t, "overloaded", got.code(t))
	require.Equal(t, "1", got.header.Get("Retry-After"))
	require.Contains(t, got.body, "try again later")
	for _, path := range []string{"/healthz", "/readyz", "/v1/cluster/status"} {
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodGet, path, "").status, path)
	}
	_, err := newPlainClient(t, addr).Tables(t.Context())
	require.ErrorIs(t, err, kv.ErrOverloaded, "the client's error is the library's")
	require.EqualValues(t, 2, server.Load().Refused)
	close(store.release)
	require.NoError(t, <-first)
	require.NoError(t, <-second)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/c", "v").status)
}

func TestRequestBodiesInMemoryAreBounded(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	store, server, addr := limited(t, httpserver.Config{MaxBodyBytes: 3*mib + mib/2})
	first, second := store.putLater(t, addr, "a", mib), store.putLater(t, addr, "b", mib)
	held := server.Load().BodyBytes
	require.GreaterOrEqual(t, held, int64(2*mib))
	require.Less(t, held, int64(2*mib+mib/2))
	got := do(t, addr, http.MethodPut, "/v1/tables/t/keys/c", strings.Repeat("v", 2*mib))
	require.Equal(t, http.StatusServiceUnavailable, got.status)
	require.Equal(t, "overloaded", got.code(t))
	require.Equal(t, "1", got.header.Get("Retry-After"))
	close(store.release)
	require.NoError(t, <-first)
	require.NoError(t, <-second)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/c", strings.Repeat("v", 2*mib)).status)
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.BodyBytes == 0 && l.Requests == 0 })
}

// awaitLoad waits until the server's load is as wanted.
func awaitLoad(t *testing.T, server *httpserver.Server, wanted func(httpserver.Load) bool) {
	t.Helper()
	require.Eventually(t, func() bool { return wanted(server.Load()) }, 30*time.Second, time.Millisecond)
}

func TestBatchesCountTwiceForTheyAreDecoded(t *testing.T) {
	t.Parallel()
	_, _, addr := limited(t, httpserver.Config{MaxBodyBytes: 1500})
	body := fmt.Sprintf(`{"keys":[{"key":"%s"}]}`, strings.Repeat("k", 900))
	got := do(t, addr, http.MethodPost, "/v1/tables/t/entries/delete", body, "Content-Type", "application/json")
	require.Equal(t, "request_too_large", got.code(t))
}

func TestClientThatAnnouncesABodyReservesOnlyWhatItHasSent(t *testing.T) {
	t.Parallel()
	_, server, addr := limited(t, httpserver.Config{})
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	_, err = fmt.Fprintf(conn, "PUT /v1/tables/t/keys/k HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\nbegin", kv.MaxValueBytes)
	require.NoError(t, err)
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.BodyBytes > 0 })
	require.LessOrEqual(t, server.Load().BodyBytes, int64(64<<10))
	require.NoError(t, conn.Close())
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.BodyBytes == 0 })
}

func TestMoreWatchesThanTheLimitAreRefused(t *testing.T) {
	t.Parallel()
	store, server, addr := limited(t, httpserver.Config{MaxStreams: 1})
	client := newPlainClient(t, addr)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := client.Watch(ctx, "t", kv.Pattern{Key: "*"})
	require.NoError(t, err)
	_, err = client.Watch(t.Context(), "t", kv.Pattern{Key: "*"})
	require.ErrorIs(t, err, kv.ErrOverloaded)
	cancel()
	require.NoError(t, store.AwaitWatchers(t.Context(), 0))
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.Requests == 0 })
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	_, err = client.Watch(ctx, "t", kv.Pattern{Key: "*"})
	require.NoError(t, err)
}

// watchSilently opens a watch on the table t, and reads only the first line of the response.
func watchSilently(t *testing.T, addr string) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = fmt.Fprint(conn, "GET /v1/tables/t/watch HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(t, err)
	status, err := bufio.NewReaderSize(conn, 16).ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, status, "200")
}

func TestWatchesShareBoundedMemoryAndThoseThatReadSeeTheFinalState(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	const room = 1 << 20
	store := resttest.New(t)
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	server, addr := serve(t, httpserver.Config{Store: store, RequestTimeout: 3 * time.Second, MaxStreamBytes: room})
	for range 4 { // the room holds one change, so each delays the others by a timeout
		watchSilently(t, addr)
	}
	changes, err := newPlainClient(t, addr).Watch(t.Context(), "t", kv.Pattern{Key: "*"})
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() {
		for change, err := range changes {
			if err != nil || string(change.Entry.Value) == "final" {
				ended <- err
				return
			}
		}
		ended <- io.ErrUnexpectedEOF
	}()
	for i := range 40 {
		put(t, store, strconv.Itoa(i), strings.Repeat("v", 512<<10))
		require.LessOrEqual(t, server.Load().StreamBytes, int64(room))
	}
	put(t, store, "k", "final")
	for len(ended) == 0 {
		require.LessOrEqual(t, server.Load().StreamBytes, int64(room))
		<-time.After(10 * time.Millisecond)
	}
	require.NoError(t, <-ended)
	require.LessOrEqual(t, server.Load().StreamBytes, int64(room))
	awaitLoad(t, server, func(l httpserver.Load) bool { return l.Requests == 0 && l.StreamBytes == 0 })
}

// lateWatchStore reads no change for a watch until resume is closed.
type lateWatchStore struct {
	*resttest.Store

	resume chan struct{}
}

func (s lateWatchStore) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	all := s.Store.Watch(ctx, table, p)
	return func(yield func(kv.Change, error) bool) {
		select {
		case <-s.resume:
			all(yield)
		case <-ctx.Done():
		}
	}
}

// The store holds the watch back. A client that did so by not reading would be cut off, as in the
// next test, whenever the writes took more than 15 s.
func TestWatchThatDoesNotKeepUpIsToldSo(t *testing.T) {
	t.Parallel()
	store := lateWatchStore{Store: resttest.New(t), resume: make(chan struct{})}
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	watch, err := patientClient(t, start(t, store)).Watch(t.Context(), "t", kv.Pattern{Key: "*"})
	require.NoError(t, err)
	for written := 0; written <= enginetest.MaxChangedKeys; written += kv.MaxBatch {
		kvs := make([]kv.KV, kv.MaxBatch)
		for i := range kvs {
			kvs[i].Key = strconv.Itoa(written + i)
		}
		_, err = store.Put(t.Context(), "t", kvs, kv.WriteOptions{})
		require.NoError(t, err)
	}
	close(store.resume)
	require.ErrorIs(t, lastError(watch), kv.ErrOverloaded)
}

func TestWatchWhoseClientNeverReadsIsCut(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	server, addr := serve(t, httpserver.Config{Store: store, RequestTimeout: 100 * time.Millisecond})
	watchSilently(t, addr)
	for i := 0; server.Load().Requests > 0; i++ {
		put(t, store, "k", strings.Repeat(strconv.Itoa(i%10), kv.MaxValueBytes))
		<-time.After(100 * time.Millisecond) // more values would only take the processor from the server
	}
	require.NoError(t, store.AwaitWatchers(t.Context(), 0))
}

func TestBatchThatCanNeverFitIsTooLargeAndNotToBeRetried(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	_, err := store.CreateTable(t.Context(), "home", kv.TableOptions{Order: kv.HomeOrder})
	require.NoError(t, err)
	value := []byte(strings.Repeat("v", 7<<20))
	batch := []kv.KV{{Key: "a", Value: value}, {Key: "b", Value: value}, {Key: "c", Value: value}, {Key: "d", Value: value}}
	_, err = store.Put(t.Context(), "home", batch, kv.WriteOptions{})
	require.Equal(t, http.StatusRequestEntityTooLarge, rest.ProblemOf(err).Status)
	require.NotContains(t, err.Error(), "try again")
	require.ErrorIs(t, err, kv.ErrOverloaded, "programs that embed a node test for this")
}
