package httpserver_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// fullMemory returns the smallest limit, with so much data that 28 MiB are left for large requests.
func fullMemory() *memlimit.Limit {
	memory := memlimit.New(memlimit.MinBytes)
	memory.Track(memlimit.Tables, memory.DataShare)
	memory.Refresh()
	return memory
}

func reservedOf(memory *memlimit.Limit) int64 { return memory.Usage()[memlimit.Requests] }

func awaitReleased(t *testing.T, memory *memlimit.Limit) {
	t.Helper()
	require.Eventually(t, func() bool { return reservedOf(memory) == 0 }, time.Minute, time.Millisecond)
}

func storeWith(t *testing.T, value string) *resttest.Store {
	t.Helper()
	store := resttest.New(t)
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	put(t, store, "k", value)
	return store
}

// allocatedBy returns the bytes that the process allocates during a call. The test must not be parallel.
func allocatedBy(run func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// begin sends a request, and returns the unread body of its successful response.
func begin(t *testing.T, addr, method, target, body string) io.ReadCloser {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+target, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := http.DefaultTransport.RoundTrip(req)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	require.Equal(t, http.StatusOK, resp.StatusCode, target)
	return resp.Body
}

// listStore has all routes that take lists. It cannot run a transaction.
type listStore struct {
	callEchoStore
	kv.Transactor
}

func TestTooManyElementsAreRefusedBeforeTheyTakeMemory(t *testing.T) {
	testsize.SkipUnderRace(t)
	_, addr := serve(t, httpserver.Config{Store: listStore{callEchoStore: callEchoStore{storeWith(t, "v")}}})
	for target, c := range map[string]struct{ list, code string }{
		"/v1/tables/t/entries":        {"entries", "request_too_large"},
		"/v1/tables/t/entries/get":    {"keys", "request_too_large"},
		"/v1/tables/t/entries/delete": {"keys", "request_too_large"},
		"/v1/tables/t/query":          {"keys", "bad_call"},
		"/v1/txn":                     {"then", "txn_too_large"},
	} {
		body := `{"` + c.list + `":[` + strings.Repeat(`{"key":"a"},`, 400_000) + `{}]}`
		var got answer
		allocated := allocatedBy(func() { got = do(t, addr, http.MethodPost, target, body) })
		require.Equal(t, c.code, got.code(t), target)
		require.Less(t, allocated, 1<<20, target)
	}
}

func TestABatchReservesWhatItsEntriesBecome(t *testing.T) {
	testsize.SkipUnderRace(t)
	memory := fullMemory()
	store := measuringStore{storeWith(t, "v"), memory, new(atomic.Int64)}
	_, addr := serve(t, httpserver.Config{Store: store, Memory: memory})
	entries := make([]string, 2000)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"key":"k%d","value":"v"}`, i)
	}
	body := `{"entries":[` + strings.Join(entries, ",") + `]}`
	allocated := allocatedBy(func() {
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodPost, "/v1/tables/t/entries", body).status)
	})
	require.Less(t, int64(allocated), 5*store.reserved.Load()/2, "most of it is garbage from growing slices")
}

// measuringStore notes the memory that is reserved during a put.
type measuringStore struct {
	*resttest.Store

	memory   *memlimit.Limit
	reserved *atomic.Int64
}

func (s measuringStore) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	s.reserved.Store(reservedOf(s.memory))
	return s.Store.Put(ctx, table, kvs, o)
}

func TestListsThatCannotFitAreTooLarge(t *testing.T) {
	testsize.SkipUnderRace(t)
	memory := fullMemory()
	_, addr := serve(t, httpserver.Config{Store: storeWith(t, "v"), Memory: memory})
	many := strings.Repeat(`{},`, 100_000) + `{}`
	for _, c := range []struct{ target, body string }{
		{"/v1/tables/t/entries", `{"entries":[{"key":"a","siblings":[` + many + `]}]}`},
		{"/v1/tables/t/entries", strings.Join(strings.Split(`{"entries":[`+many+`]}`, ""), "\x00") + "\x00"}, // UTF-16
		{"/v1/tables/t/settle", `{"keys":[` + many + `]}`},
	} {
		var got answer
		allocated := allocatedBy(func() { got = do(t, addr, http.MethodPost, c.target, c.body) })
		require.Equal(t, "request_too_large", got.code(t), c.target)
		require.Less(t, allocated, 4<<20, c.target)
	}
	awaitReleased(t, memory)
}

func TestLargestRequestsFitOnAFullNode(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	memory := fullMemory()
	_, addr := serve(t, httpserver.Config{Store: storeWith(t, "v"), Memory: memory})
	client := patientClient(t, addr)
	largest := bytes.Repeat([]byte{0xff}, kv.MaxValueBytes)
	_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "a"}, {Key: "k", Value: largest}})
	require.NoError(t, err)
	e, err := client.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Len(t, e.Value, len(largest))
	keys := make([]string, kv.MaxBatch)
	for i := range keys {
		keys[i] = fmt.Sprint("key", i)
	}
	_, err = client.Delete(t.Context(), "t", keys)
	require.NoError(t, err)
	awaitReleased(t, memory)
}

func TestLargeValuesAreNotCopiedIntoResponses(t *testing.T) {
	testsize.SkipUnderRace(t)
	const size = 4 << 20
	for _, value := range []string{strings.Repeat("\xff", size), strings.Repeat("ä\n\"", size/4)} {
		_, addr := serve(t, httpserver.Config{Store: storeWith(t, value)})
		for _, c := range []struct{ method, target, body string }{
			{http.MethodGet, "/v1/tables/t/keys/k?siblings=true", ""},
			{http.MethodGet, "/v1/tables/t/scan", ""},
			{http.MethodGet, "/v1/tables/t/explain?key=k", ""},
			{http.MethodGet, "/v1/tables/t/watch?since=start", ""},
			{http.MethodPost, "/v1/tables/t/entries/get", `{"keys":[{"key":"k"}]}`},
			{http.MethodDelete, "/v1/tables/t/keys/k?previous=true", ""},
		} {
			allocated := allocatedBy(func() {
				body := begin(t, addr, c.method, c.target, c.body)
				_, err := io.CopyN(io.Discard, body, size)
				require.NoError(t, err, c.target)
				require.NoError(t, body.Close())
			})
			require.Less(t, allocated, size/4, c.target)
		}
	}
}

// copyingStore returns copies of values and reserves them, as a strong table does.
type copyingStore struct {
	*resttest.Store

	memory *memlimit.Limit
}

func (s copyingStore) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	e, err := s.Store.Get(ctx, table, key)
	if err != nil {
		return e, err
	}
	if err := s.memory.TryReserve(int64(len(e.Value))); err != nil {
		return kv.Entry{}, err
	}
	defer s.memory.ReleaseAfterResponse(ctx, int64(len(e.Value)))
	e.Value = bytes.Clone(e.Value)
	e.Siblings[0].Value = e.Value
	return e, nil
}

func TestReadersOfOneValueReserveItOnce(t *testing.T) {
	t.Parallel()
	memory, store := fullMemory(), storeWith(t, strings.Repeat("\xff", kv.MaxValueBytes))
	for _, store := range []gateway.Store{store, copyingStore{store, memory}} {
		_, addr := serve(t, httpserver.Config{Store: store, Memory: memory})
		var bodies []io.Closer
		for range 10 {
			bodies = append(bodies, begin(t, addr, http.MethodGet, "/v1/tables/t/keys/k?siblings=true", ""))
		}
		require.InDelta(t, kv.MaxValueBytes, reservedOf(memory), 1<<20)
		for _, body := range bodies {
			require.NoError(t, body.Close())
		}
		awaitReleased(t, memory)
	}
}

func TestWithoutFreeMemorySmallRequestsAndAppliedWritesAreAnswered(t *testing.T) {
	t.Parallel()
	memory, large := fullMemory(), strings.Repeat("v", 1<<20)
	metrics := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, large) })
	_, addr := serve(t, httpserver.Config{Store: storeWith(t, large), Memory: memory, Metrics: metrics})
	memory.Force(memlimit.MinBytes)
	require.Equal(t, "overloaded", do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").code(t))
	require.Equal(t, "overloaded", do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", large).code(t))
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/small", "v").status)
	for _, path := range []string{"/healthz", "/readyz", "/metrics", "/v1/cluster/status", "/v1/tables/t/keys/small"} {
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodGet, path, "").status, path)
	}
	got := do(t, addr, http.MethodDelete, "/v1/tables/t/keys/k?previous=true", "")
	require.Equal(t, http.StatusOK, got.status)
	require.Greater(t, len(got.body), len(large))
	memory.Release(memlimit.MinBytes)
	awaitReleased(t, memory)
}

func TestStalledClientLosesItsMemoryOnlyIfOthersNeedIt(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("v", 1<<20)
	store := storeWith(t, large)
	upload := "PUT /v1/tables/t/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 2000000\r\n\r\n" + large
	lackMemory := func(t *testing.T, _ *httpserver.Server, memory *memlimit.Limit) {
		t.Helper()
		require.Error(t, memory.TryReserve(memory.Room()))
	}
	exceedBodies := func(t *testing.T, server *httpserver.Server, _ *memlimit.Limit) {
		t.Helper()
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, "http://localhost/v1/tables/t/keys/k", strings.NewReader(large)))
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
	}
	for _, c := range []struct {
		request, status string
		refuseAnother   func(*testing.T, *httpserver.Server, *memlimit.Limit)
	}{
		{"GET /v1/tables/t/keys/k HTTP/1.1\r\nHost: a\r\n\r\n", "", lackMemory},
		{upload, "503", lackMemory},
		{upload, "503", exceedBodies},
	} {
		synctest.Test(t, func(t *testing.T) {
			memory, listener := fullMemory(), make(pipeListener)
			server, err := httpserver.NewServer(httpserver.Config{Store: store, Memory: memory, MaxBodyBytes: 2 << 20})
			require.NoError(t, err)
			go func() { _ = server.Serve(listener) }()
			client, accepted := net.Pipe()
			listener <- accepted
			_, err = io.WriteString(client, c.request)
			require.NoError(t, err)
			<-time.After(30 * time.Second)
			require.Greater(t, reservedOf(memory), int64(len(large)))

			c.refuseAnother(t, server, memory)
			<-time.After(time.Second)
			status, _ := bufio.NewReader(client).ReadString('\n')
			require.Contains(t, status, c.status)
			synctest.Wait()
			require.Zero(t, reservedOf(memory))
			require.NoError(t, client.Close())
			require.NoError(t, server.Close(t.Context()))
		})
	}
}

func TestLargeHeadersNeedFreeMemory(t *testing.T) {
	t.Parallel()
	memory, cookie := fullMemory(), strings.Repeat("x", 500<<10)
	_, addr := serve(t, httpserver.Config{Store: resttest.New(t), Memory: memory})
	for range 6 { // together they would exceed the budget of headers
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodGet, "/healthz", "", "Cookie", cookie).status)
		awaitReleased(t, memory)
	}

	unfinished := []net.Conn{newPersistentSender(t, addr).conn, newPersistentSender(t, addr).conn}
	for _, conn := range unfinished {
		_, err := io.WriteString(conn, "GET /healthz HTTP/1.1\r\nCookie: "+cookie+cookie)
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return reservedOf(memory) > 7<<20 }, time.Minute, time.Millisecond)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/healthz", http.NoBody)
	require.NoError(t, err)
	req.Header.Set("Cookie", cookie)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err == nil {
		_ = resp.Body.Close()
	}
	require.Error(t, err)
	require.NoError(t, errors.Join(unfinished[0].Close(), unfinished[1].Close()))
	awaitReleased(t, memory)
}

func TestASoleValueIsSentOnceOnRequest(t *testing.T) {
	t.Parallel()
	for _, value := range []string{strings.Repeat("v", 3000), strings.Repeat("\xff", 30_000)} {
		_, addr := serve(t, httpserver.Config{Store: storeWith(t, value)})
		const target = "/v1/tables/t/keys/k?siblings=true"
		require.Greater(t, len(do(t, addr, http.MethodGet, target, "").body), 2*len(value))
		once := do(t, addr, http.MethodGet, target, "", "Prefer", "value-once")
		require.Less(t, len(once.body), 3*len(value)/2)
		require.Equal(t, "Prefer", once.header.Get("Vary"))

		client := newClient(t, addr)
		e, err := client.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		entries, err := client.GetMany(t.Context(), "t", []string{"k"})
		require.NoError(t, err)
		for _, e := range append(entries, e) {
			require.Equal(t, value, string(e.Value))
			clear(e.Value)
			require.Equal(t, value, string(e.Siblings[0].Value))
		}
	}
}
