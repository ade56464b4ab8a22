package systemtest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// createSums creates the three-way table sums, whose key k has the value 10.
func createSums(t *testing.T, n *kvnode.Node) {
	t.Helper()
	ctx := testContext(t)
	must(n.InstallPlugin(ctx, sumhandler.Name, sumhandler.Module(), kv.Limits{}))
	info := must(n.CreateTable(ctx, "sums", kv.TableOptions{Handler: sumhandler.Name, Merge: kv.MergeThreeWay}))
	require.Equal(t, kv.MergeThreeWay, info.Active.Merge)
	must(n.Put(ctx, "sums", oneKey("k", "10")))
}

// awaitSum waits until the key k is resolved to a value at all of the nodes.
func awaitSum(t *testing.T, want string, nodes ...*kvnode.Node) {
	t.Helper()
	for _, n := range nodes {
		retryUntil(t, nil, func() error {
			e, err := n.Get(t.Context(), "sums", "k")
			if err == nil && (string(e.Value) != want || e.State != kv.Single && e.State != kv.Resolved) {
				err = fmt.Errorf("the key is %s (%s) with the value %s, want %s", e.State, e.Reason, e.Value, want)
			}
			return err
		})
	}
}

func addOne(e kv.Entry) ([]byte, error) {
	n, err := e.Number()
	return strconv.AppendInt(nil, n+1, 10), err
}

func TestEveryEditCountsThroughSeveralMerges(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "x", "y")
	x, y := l.Node("x"), l.Node("y")
	createSums(t, x)
	awaitSum(t, "10", x, y)
	read := func(n *kvnode.Node) string { return must(n.Get(ctx, "sums", "k")).Context }
	write := func(n *kvnode.Node, seen, value string) {
		must(n.Put(ctx, "sums", oneKey("k", value), kv.WithContext(seen), kv.WithAck(kv.AckLocal)))
	}

	original := read(x)
	write(y, original, "11")
	awaitSum(t, "11", x)
	l.Cut([]string{"x"}, []string{"y"})
	write(x, original, "11")
	awaitSum(t, "12", x)
	merged := read(x)
	write(x, merged, "15")
	write(x, merged, "13")
	awaitSum(t, "16", x)

	write(y, read(y), "20")
	write(y, read(y), "21")
	l.Heal()
	awaitSum(t, "26", x, y)
	require.Len(t, must(x.Get(ctx, "sums", "k")).Siblings, 3)
}

// modifier is a node, a read replica or a client.
type modifier interface {
	Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error)
}

func TestModifyCountsEveryEditOnBothSidesOfASplit(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createSums(t, a)
	awaitSum(t, "10", a, b)
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{b.HTTPAddr()}, Tables: []string{"sums"}})
	editors := []modifier{a, clientOf(t, a), b, clientOf(t, b), replica, replica.client}
	const edits = 5
	for round := 1; round <= 2; round++ {
		l.Cut([]string{"a"}, []string{"b"})
		require.NoError(t, atOnce(len(editors), func(i int) (err error) {
			for n := 0; n < edits && err == nil; n++ {
				_, err = editors[i].Modify(ctx, "sums", "k", addOne, kv.WithAck(kv.AckLocal))
			}
			return err
		}))
		l.Heal()
		require.NoError(t, l.AwaitWhole(ctx))
		awaitSum(t, strconv.Itoa(10+round*edits*len(editors)), a, b)
	}
}

// writeProxy passes requests to a server, except for the writes that a test wants to fail.
type writeProxy struct {
	*httptest.Server

	mu sync.Mutex
	// faults lists what happens to the next writes: "lose request", "lose answer" or "stale".
	faults []string
	// writes describes those that have arrived.
	writes []string
}

func newWriteProxy(t *testing.T, to httpServer, faults ...string) *writeProxy {
	t.Helper()
	p, transport := &writeProxy{faults: faults}, new(http.Transport)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.HTTPAddr()})
	forward.Transport = transport
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p.faultFor(r) {
		case "lose answer":
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case "lose request":
			panic(http.ErrAbortHandler)
		case "stale":
			http.Error(w, `{"code":"stale_context","message":"stale context"}`, http.StatusConflict)
		default:
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(transport.CloseIdleConnections)
	t.Cleanup(p.Close)
	return p
}

func (p *writeProxy) HTTPAddr() string { return p.Listener.Addr().String() }

func (p *writeProxy) faultFor(r *http.Request) (fault string) {
	if r.Method == http.MethodGet {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	parts := []string{r.Method}
	for _, name := range []string{"Retry", "Base-Length"} {
		if r.Header["Kvnode-"+name] != nil {
			parts = append(parts, name)
		}
	}
	if p.writes = append(p.writes, strings.Join(parts, "+")); len(p.faults) > 0 {
		fault, p.faults = p.faults[0], p.faults[1:]
	}
	return fault
}

func (p *writeProxy) log() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.writes, " ")
}

func TestModifyCountsOnceAfterLostAnswersAndStaleContexts(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createSums(t, n)
	must(n.CreateTable(ctx, "strong", kv.TableOptions{Consistency: kv.Strong}))
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"sums"}})
	for _, c := range []struct{ table, faults, writes string }{
		{"sums", "lose answer", "PUT PUT+Retry"},
		{"sums", "lose request,lose answer", "PUT PUT+Retry PUT+Retry"},
		{"sums", "stale", "PUT PUT+Base-Length"},
		{"sums", "stale,stale", "PUT PUT+Base-Length PUT"},
		{"sums", "lose answer,stale", "PUT PUT+Retry PUT+Retry+Base-Length"},
		{"strong", "lose answer", "PUT PUT+Retry"},
		{"strong", "lose request", "PUT PUT+Retry"},
	} {
		for _, to := range []httpServer{n, replica} {
			before, _ := n.Get(ctx, c.table, "k") // it may be absent
			proxy := newWriteProxy(t, to, strings.Split(c.faults, ",")...)
			require.NoError(t, replica.Sync(ctx))
			require.NoError(t, errOf(clientOf(t, proxy).Modify(ctx, c.table, "k", addOne)), c)
			require.Equal(t, c.writes, proxy.log(), c)
			require.Equal(t, must(before.Number())+1, must(must(n.Get(ctx, c.table, "k")).Number()), c)
		}
	}

	proxy := newWriteProxy(t, replica, "stale", "lose answer")
	require.NoError(t, errOf(clientOf(t, proxy).Modify(ctx, "sums", "k", func(kv.Entry) ([]byte, error) { return nil, kv.ErrDeleteKey })))
	require.Equal(t, "DELETE DELETE+Base-Length DELETE+Retry+Base-Length", proxy.log())
	require.ErrorIs(t, errOf(n.Get(ctx, "sums", "k")), kv.ErrNotFound)
}

func TestModifySendsABaseThatTheNodeHasForgotten(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.LateBytes = 1
	ctx, n := testContext(t), open(t, cfg)
	createSums(t, n)
	proxy := newWriteProxy(t, n)
	// The node forgets in the background, so each round takes longer than the one before.
	for round := 1; !strings.Contains(proxy.log(), "Base-Length"); round++ {
		calls := 0
		require.NoError(t, errOf(clientOf(t, proxy).Modify(ctx, "sums", "k", func(e kv.Entry) ([]byte, error) {
			calls++
			must(n.Modify(ctx, "sums", "k", addOne))
			<-time.After(time.Duration(round) * time.Second)
			return addOne(e)
		})))
		require.Equal(t, 1, calls)
		awaitSum(t, strconv.Itoa(10+2*round), n)
		must(n.Settle(ctx, "sums"))
	}
}

func TestModifyCountsOnceIfItsRepetitionCrossesASplit(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createSums(t, a)
	awaitSum(t, "10", a, b)
	l.Cut([]string{"a"}, []string{"b"})
	toA, toB := newWriteProxy(t, a, strings.Split(strings.Repeat("lose answer,", 100), ",")...), newWriteProxy(t, b)
	client := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{toA.URL, toB.URL}, Patience: testTimeout}))
	t.Cleanup(client.Close)
	require.NoError(t, errOf(client.Modify(ctx, "sums", "k", addOne, kv.WithAck(kv.AckLocal))))
	require.Equal(t, "PUT+Retry", toB.log())
	awaitSum(t, "11", a, b)

	must(b.Modify(ctx, "sums", "k", addOne, kv.WithAck(kv.AckLocal)))
	l.Heal()
	awaitSum(t, "12", a, b)
}

func TestModifyDoesNotRepeatAWriteThatATableCannotRecognize(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	must(n.CreateTable(testContext(t), "t", kv.TableOptions{}))
	proxy := newWriteProxy(t, n, "lose answer")
	ctx, cancel := context.WithCancel(testContext(t))
	var calls atomic.Int64
	client, done := clientOf(t, proxy), make(chan error, 1)
	go func() {
		done <- errOf(client.Modify(ctx, "t", "k", func(e kv.Entry) ([]byte, error) {
			calls.Add(1)
			return addOne(e)
		}))
	}()
	await(t, func() bool { return strings.HasPrefix(proxy.log(), "PUT PUT+Retry PUT+Retry") })
	cancel()
	require.ErrorIs(t, <-done, kv.ErrNotAcknowledged)
	require.EqualValues(t, 1, calls.Load())
	require.Len(t, must(n.Get(t.Context(), "t", "k")).Siblings, 1)
}

func TestWriteAfterARawReadOfAnUnresolvedKeyKeepsTheOtherSiblings(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createSums(t, n)
	seen := must(n.Get(ctx, "sums", "k")).Context
	for _, value := range []string{"not a number", "11"} {
		must(n.Put(ctx, "sums", oneKey("k", value), kv.WithContext(seen)))
	}
	retryUntil(t, nil, func() error {
		if e := must(n.Get(ctx, "sums", "k")); e.State != kv.Failed {
			return fmt.Errorf("the key is %s", e.State)
		}
		return nil
	})
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"sums"}})
	for _, at := range []httpServer{replica, n} {
		read := sendRaw(t, at, "GET /v1/tables/sums/keys/k")
		written := sendRaw(t, at, "PUT /v1/tables/sums/keys/k "+read.body+"0", "Kvnode-Context: "+read.header.Get("Kvnode-Context"))
		require.Equal(t, http.StatusOK, written.status, written.body)
		require.Len(t, must(n.Get(ctx, "sums", "k")).Siblings, 2)
	}
	require.ErrorIs(t, errOf(n.Modify(ctx, "sums", "k", addOne)), kv.ErrConflict)
	require.ErrorIs(t, errOf(replica.Put(ctx, "sums", oneKey("k", "1"), kv.IfPresent())), kv.ErrConflict)
	require.NoError(t, errOf(replica.Put(ctx, "sums", oneKey("k", "1"), kv.IfPresent(), kv.AllowUnresolved())))
	require.Equal(t, kv.Single, must(n.Get(ctx, "sums", "k")).State)
}
