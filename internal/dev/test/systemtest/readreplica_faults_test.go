package systemtest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

// faultyProxy is the only way from replicas to one core.
type faultyProxy struct {
	*httptest.Server

	isCut, losesIncrements, dropsSyncs atomic.Bool
}

// proxyTo returns a proxy, and adds it to a replica's configuration.
func proxyTo(t *testing.T, n *kvnode.Node, cfg *kvnode.ReplicaConfig) *faultyProxy {
	t.Helper()
	p, transport := new(faultyProxy), new(http.Transport)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTPAddr()})
	forward.Transport, forward.ErrorHandler = transport, func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case p.isCut.Load():
			panic(http.ErrAbortHandler)
		case p.losesIncrements.Load() && strings.HasSuffix(r.URL.Path, "/incr"):
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case !p.dropsSyncs.Load() || !strings.HasSuffix(r.URL.Path, "/sync"):
			_ = http.NewResponseController(w).EnableFullDuplex()
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(transport.CloseIdleConnections)
	t.Cleanup(p.Close)
	if cfg.Dial == nil {
		cfg.Dial = map[string]string{}
	}
	addr := p.Listener.Addr().String()
	cfg.Follow, cfg.Dial[n.HTTPAddr()] = append(cfg.Follow, addr), addr
	return p
}

func (p *faultyProxy) cut() {
	p.isCut.Store(true)
	p.CloseClientConnections()
}

func awaitListed(t *testing.T, n *kvnode.Node, isWanted func([]kv.ReadReplica) bool) (listed []kv.ReadReplica) {
	t.Helper()
	await(t, func() bool {
		listed = must(n.ReadReplicas(t.Context()))
		return len(listed) > 0 && isWanted(listed)
	})
	return listed
}

func TestReadReplicaSaysWhatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	must(n.Put(ctx, "t", oneKey("k", "1")))
	cfg := kvnode.ReplicaConfig{Name: "r", MaxStaleness: 2 * time.Second}
	link := proxyTo(t, n, &cfg)
	r := serveReplica(t, cfg)
	isAtRest := func(all []kv.ReadReplica) bool { return all[0].State == kv.ReadReplicaFollowing && all[0].Lag == 0 }

	link.losesIncrements.Store(true)
	_, err := r.client.Incr(ctx, "t", "k", 1)
	require.ErrorIs(t, err, rest.ErrPeerFailed)
	require.ErrorContains(t, err, "may have been applied")
	require.EqualValues(t, 2, must(must(n.Get(ctx, "t", "k")).Number()), "an increment is never repeated")
	copied := awaitListed(t, n, isAtRest)[0].LastFullCopy
	require.Equal(t, []any{"t", uint64(1)}, []any{copied.Table, copied.Keys})
	require.WithinDuration(t, time.Now(), copied.Finished, testTimeout)

	link.dropsSyncs.Store(true)
	require.True(t, must(r.client.Put(ctx, "t", oneKey("k", "3"))).Late)
	awaitListed(t, n, func(all []kv.ReadReplica) bool { return all[0].Lag > 0 })
	retryUntil(t, kv.ErrStale, func() error { return errOf(r.client.Get(ctx, "t", "k")) })
	require.Contains(t, sendRaw(t, r, "GET /readyz").body, `"stale"`)
	require.Equal(t, http.StatusServiceUnavailable, sendRaw(t, r, "GET /v1/cluster/health").status)

	link.dropsSyncs.Store(false)
	link.CloseClientConnections()
	r.observed.awaitValue(t, "t", "k", "3")
	require.Equal(t, copied, awaitListed(t, n, isAtRest)[0].LastFullCopy, "it fetches only the changes")
}

func TestReadReplicaServesWithoutCoresAndWritesAfterTheirReturn(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	n := open(t, cfg)
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	must(n.Put(ctx, "t", oneKey("k", "1")))
	var following kvnode.ReplicaConfig
	link := proxyTo(t, n, &following)
	r := serveReplica(t, following)
	link.cut()
	r.observed.awaitEvents(t, readreplica.Disconnected, "", 1)
	must(n.Put(ctx, "t", oneKey("missed", "v")))
	require.Equal(t, "1", string(must(r.client.Value(ctx, "t", "k"))))
	require.Equal(t, http.StatusOK, sendRaw(t, r, "GET /readyz").status)
	require.NotEmpty(t, must(r.client.Status(ctx)).ReadReplica.Problem)
	require.ErrorIs(t, errOf(r.client.Incr(ctx, "t", "k", 1)), kv.ErrNotReady)
	link.isCut.Store(false)
	retryUntil(t, nil, func() error { return errOf(r.client.Incr(ctx, "t", "k", 1)) })
	r.observed.awaitValue(t, "t", "k", "2")
	require.Equal(t, "k=2 missed=v", pairsOf(r.Scan(ctx, "t", kv.Query{})))
	require.Len(t, r.observed.eventsOf(readreplica.FullCopy, "t"), 1)
}

func TestReadReplicaShowsOldOrNewKeysWhileItCopiesAgain(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	const numKeys = 300 // several frames
	fill := func(value string) {
		must(n.CreateTable(ctx, "t", kv.TableOptions{}))
		for i := range numKeys {
			setKey(t, n, "t", strconv.Itoa(i), value+strings.Repeat(" ", 10<<10))
		}
	}
	fill("old")
	var cfg kvnode.ReplicaConfig
	link := proxyTo(t, n, &cfg)
	r := serveReplica(t, cfg)
	link.cut()
	r.observed.awaitEvents(t, readreplica.Disconnected, "", 1)
	require.NoError(t, n.DropTable(ctx, "t"))
	fill("new")
	link.isCut.Store(false)
	for counts := map[string]int{}; counts["new"] == 0; <-time.After(time.Millisecond) {
		clear(counts)
		for e, err := range r.Scan(ctx, "t", kv.Query{}) {
			counts[string(must(e, err).Value[:3])]++
		}
		require.Equal(t, numKeys, max(counts["old"], counts["new"]))
	}
}

func TestReadReplicaShowsWholeTransactionsWhileItCatchesUpOrCopies(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	add := kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: "sum", Key: "k", By: 10}}}
	for i := range 10 {
		add.Then = append(add.Then, kv.Step{Op: kv.OpIncr, Table: "parts", Key: strconv.Itoa(i), By: 1})
	}
	for _, table := range []string{"sum", "parts"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong}))
	}
	must(n.InstallPlugin(ctx, "calc", must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), kv.Limits{}))
	must(n.Txn(ctx, add))
	var cfg kvnode.ReplicaConfig
	link := proxyTo(t, n, &cfg)
	r := serveReplica(t, cfg)
	checkUntil := func(kind readreplica.EventKind, table string) {
		for len(r.observed.eventsOf(kind, table)) < 2 {
			must(n.Txn(ctx, add))
			require.NoError(t, r.View(ctx, func(v *readreplica.View) error {
				sum := must(must(v.Get("sum", "k")).Number())
				for e, err := range v.Scan("parts", kv.Query{}) {
					sum -= must(must(e, err).Number())
				}
				require.Zero(t, sum)
				return nil
			}))
			<-time.After(2 * time.Millisecond)
		}
	}
	link.CloseClientConnections()
	checkUntil(readreplica.Connected, "")
	must(n.Transform(ctx, "parts", kv.Transform{Plugin: "calc", Arg: []byte("keep")}))
	checkUntil(readreplica.FullCopy, "parts")
}

func TestReadReplicasSpreadOverTheCoresAndSeeOnlyRisingValues(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	parallelIfShort(t)
	// Every increment must be acknowledged, so a home that is slow must not count as unresponsive.
	ctx, l := testContext(t), lab(t, func(c *kvnode.Config) { c.DataDir, c.StaleAfter = t.TempDir(), time.Minute }, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	must(a.CreateTable(ctx, "t", kv.TableOptions{}))
	must(a.CreateTable(ctx, "s", kv.TableOptions{Consistency: kv.Strong}))
	must(a.Incr(ctx, "t", "n", 1))
	var cfg kvnode.ReplicaConfig
	proxyTo(t, a, &cfg)
	toB := proxyTo(t, b, &cfg)
	toB.cut()
	replicas, sessions := make([]*servedReplica, 2), make([]string, 2)
	for i := range replicas {
		cfg.Name = fmt.Sprint("r", i)
		replicas[i] = serveReplica(t, cfg)
		sessions[i] = "POST /v1/txn/sessions/" + strings.Split(sendRaw(t, replicas[i], "POST /v1/txn/sessions?timeout_ms=60000").body, `"`)[3]
	}
	toB.isCut.Store(false)

	increments := testsize.Pick[int64](50, 1000)
	writing, wait := inBackground(t, 2, func(i int) error {
		for range increments {
			must([]*kvnode.Node{a, b}[i].Incr(ctx, "t", "n", 1))
			<-time.After(2 * time.Millisecond)
		}
		return nil
	})
	defer wait()
	for seen := make([]int64, 2); slices.Min(seen) < 1+2*increments; <-time.After(time.Millisecond) {
		for i, r := range replicas {
			now := must(must(r.Get(ctx, "t", "n")).Number())
			require.GreaterOrEqual(t, now, seen[i])
			seen[i] = now
		}
		require.NoError(t, context.Cause(writing))
	}

	listed := awaitListed(t, b, func(all []kv.ReadReplica) bool {
		return len(all) == 2 && all[0].Core != all[1].Core && all[0].State == all[1].State && all[0].State == kv.ReadReplicaFollowing
	})
	for i, r := range replicas {
		require.Len(t, r.observed.eventsOf(readreplica.FullCopy, "t"), 1)
		sendRaw(t, r, sessions[i]+` {"then":[{"op":"incr","table":"s","key":"n","by":1}]}`)
		require.Equal(t, http.StatusOK, sendRaw(t, r, sessions[i]+"/commit").status, "a session stays with its core")
	}
	require.Equal(t, "n=2", pairsOf(b.Scan(ctx, "s", kv.Query{})))

	require.NoError(t, replicas[1].Close(ctx))
	awaitListed(t, b, func(all []kv.ReadReplica) bool { return len(all) == 1 })
	newcomer := serveReplica(t, cfg)
	require.Equal(t, listed[1].Core, must(newcomer.Status(ctx)).ReadReplica.Core, "a new replica takes the core with the fewest")
}

func TestReadReplicaBecomesANodeByJoining(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, local(t, "a"))
	r := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{a.HTTPAddr()}})
	must(r.client.CreateTable(ctx, "t", kv.TableOptions{}))
	must(r.client.Put(ctx, "t", oneKey("before", "1")))
	require.NoError(t, r.Close(ctx))

	cfg, lifecycle := local(t, "r"), make(chan kvnode.EventKind, 8)
	cfg.Join, cfg.Events = []string{a.RouteAddr()}, func(e kvnode.Event) {
		if e.Kind == kvnode.EventStarted || e.Kind == kvnode.EventStopping {
			lifecycle <- e.Kind
		}
	}
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(ctx))
	closeNode(t, a)
	must(n.Put(ctx, "t", oneKey("after", "2")))
	require.Equal(t, "after=2 before=1", pairsOf(n.Scan(ctx, "t", kv.Query{})))
	closeNode(t, n)
	require.Len(t, lifecycle, 2)
	require.Equal(t, []kvnode.EventKind{kvnode.EventStarted, kvnode.EventStopping}, []kvnode.EventKind{<-lifecycle, <-lifecycle})
}
