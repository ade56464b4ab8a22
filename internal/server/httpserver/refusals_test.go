package httpserver_test

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

func TestARequestThatCannotSucceedIsRefusedBeforeItsBodyIsSent(t *testing.T) {
	t.Parallel()
	g, unready := newGuarded(t, "write: [t, missing]"), resttest.New(t)
	addr := start(t, g, g.users)
	unready.SetReady(false, addr)
	for name, addr := range map[string]string{"direct": addr, "forwarded": start(t, unready, g.users)} {
		for request, want := range map[string]int{
			"PUT /v1/tables/t/keys/k":                http.StatusContinue,
			"PUT /v1/tables/missing":                 http.StatusContinue,
			"PUT /v1/tables/missing/keys/k":          http.StatusNotFound,
			"PUT /v1/tables/missing/keys?key=k":      http.StatusNotFound,
			"POST /v1/tables/missing/entries":        http.StatusNotFound,
			"POST /v1/tables/missing/entries/get":    http.StatusNotFound,
			"POST /v1/tables/missing/entries/delete": http.StatusNotFound,
			"PUT /v1/tables/payroll/keys/k":          http.StatusForbidden,
			"POST /v1/restore":                       http.StatusForbidden,
			"PUT /v1/tables/t/keys/k?ttl=soon":       http.StatusBadRequest,
			"POST /v1/tables/t/entries?ack=some":     http.StatusBadRequest,
		} {
			w := dialWire(t, addr)
			status, _ := w.ask(t, request, append(g.bearer(), "Content-Length", "100", "Expect", "100-continue")...)
			require.NoError(t, w.Close())
			require.Equal(t, want, status, "%s, %s", request, name)
		}
	}
}

// nodeWithT is the store of a node that knows the table t, and counts the tables that it describes.
type nodeWithT struct {
	*resttest.Store

	described *atomic.Int32
}

func (nodeWithT) ServesWhileNotReady(context.Context, string) bool { return false }
func (nodeWithT) IsLocalTable(string) bool                         { return false }
func (nodeWithT) SeemsToLack(table string) bool                    { return table != "t" }

func (s nodeWithT) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	s.described.Add(1)
	return s.Store.Table(ctx, name)
}

func TestAnUploadDoesNotDescribeItsTable(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	node := nodeWithT{store, new(atomic.Int32)}
	addr := start(t, node)
	require.Equal(t, http.StatusOK, do(t, addr, "PUT", keysOfT+"k", "v", "Expect", "100-continue").status)
	require.Zero(t, node.described.Load())
	require.Equal(t, http.StatusNotFound, do(t, addr, "PUT", "/v1/tables/missing/keys/k", "v", "Expect", "100-continue").status)
	require.EqualValues(t, 1, node.described.Load())
}

func md5Of(body string) string {
	sum := md5.Sum([]byte(body))
	return base64.StdEncoding.EncodeToString(sum[:])
}

func TestContentMD5IsChecked(t *testing.T) {
	t.Parallel()
	const key, batch = keysOfT + "k", `{"entries":[{"key":"k","value":"batch"}]}`
	_, direct := table(t)
	unready := resttest.New(t)
	unready.SetReady(false, direct)
	for _, addr := range []string{direct, start(t, unready)} {
		for range 2 * httpserver.HijackAfter { // so that the refusals below begin on the fast path
			require.Equal(t, http.StatusOK, do(t, addr, "PUT", key, "kept", "Content-MD5", md5Of("kept")).status)
		}
		for _, c := range []struct{ method, target, body, sum string }{
			{"PUT", key, "damaged", md5Of("sent")},
			{"PUT", key, strings.Repeat("large", 10_000), md5Of("sent")},
			{"PUT", key, "", md5Of("sent")},
			{"PUT", key, "v", "9e3669d19b675bd57058fd4664205d2a"},
			{"POST", "/v1/tables/t/entries", batch, md5Of("sent")},
			{"POST", "/v1/restore", "a backup", md5Of("sent")},
		} {
			got := do(t, addr, c.method, c.target, c.body, "Content-MD5", c.sum)
			require.Equal(t, http.StatusBadRequest, got.status, "%s %.10s", c.target, c.body)
			require.Contains(t, got.body, "Content-MD5")
		}
		require.Equal(t, "kept", do(t, addr, "GET", key, "").body)
		require.Equal(t, http.StatusOK, do(t, addr, "PUT", key, "", "Content-MD5", md5Of("")).status)
		require.Equal(t, http.StatusOK, do(t, addr, "PUT", key, "unchecked", "Content-MD5", "").status)
		require.Equal(t, http.StatusOK, do(t, addr, "POST", "/v1/tables/t/entries", batch, "Content-MD5", md5Of(batch)).status)
	}
}

// leaderless is a store whose calls wait for a majority until they are canceled. Each first runs interrupt.
type leaderless struct {
	*resttest.Store

	interrupt func()
}

func (s leaderless) wait(ctx context.Context) error {
	s.interrupt()
	<-ctx.Done()
	return kv.ErrNoQuorum
}

func (s leaderless) Get(ctx context.Context, _, _ string) (kv.Entry, error) {
	return kv.Entry{}, s.wait(ctx)
}

func (s leaderless) GetMany(ctx context.Context, _ string, _ []string) ([]kv.Entry, error) {
	return nil, s.wait(ctx)
}

func (s leaderless) Put(ctx context.Context, _ string, _ []kv.KV, _ kv.WriteOptions) (kv.Written, error) {
	return kv.Written{}, s.wait(ctx)
}

func TestARequestThatLosesItsRightWhileItWaitsIsForbidden(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, target, body string }{
		{"GET", keysOfT + "k", ""},
		{"HEAD", keysOfT + "k", ""},
		{"POST", "/v1/tables/t/entries/get", `{"keys":[{"key":"k"}]}`},
		{"PUT", keysOfT + "k", "v"},
	} {
		g := newGuarded(t, "write: [t]")
		addr := start(t, leaderless{g.Store, func() { g.give(t, "read: [payroll]") }}, g.users)
		require.Equal(t, http.StatusForbidden, do(t, addr, c.method, c.target, c.body, g.bearer()...).status, c.method)
	}
}

func TestAnEmptyOptionMeansTheDefaultExceptForOwned(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	for _, body := range []string{`{"owned":""}`, `{"Owned": ""}`} {
		got := do(t, addr, "PUT", "/v1/tables/new", body)
		require.Equal(t, http.StatusBadRequest, got.status, body)
		require.Contains(t, got.body, "owned is empty")
	}
	_, err := store.Table(t.Context(), "new")
	require.ErrorIs(t, err, kv.ErrNoTable)

	const options = `{"type":"","ack":"","handler":"","consistency":"","storage":"","sync":"","order":"","ttl":"","evict":"","merge":""}`
	require.Equal(t, http.StatusOK, do(t, addr, "PUT", "/v1/tables/new", `{"ttl":null,"owned":null}`).status)
	var backup strings.Builder
	require.NoError(t, store.Backup(t.Context(), &backup))
	for _, c := range []struct{ method, target, empty, absent string }{
		{"PUT", "/v1/tables/new", options, ""},
		{"PATCH", "/v1/tables/t", `{"ack":"all","owned":"","order":""}`, `{"ack":"all"}`},
		{"PUT", "/v1/tables/t/handler", `{"plugin":"p","merge":""}`, `{"plugin":"p"}`},
		{"POST", "/v1/replay", `{"table":"t","plugin":"p","id":""}`, `{"table":"t","plugin":"p"}`},
		{"POST", "/v1/restore?mode=&storage=", backup.String(), backup.String()},
	} {
		path, _, _ := strings.Cut(c.target, "?")
		require.Equal(t, do(t, addr, c.method, path, c.absent).body, do(t, addr, c.method, c.target, c.empty).body, c.target)
	}
}
