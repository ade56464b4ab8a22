package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"iter"
	"log"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/logqueue"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

func TestMain(m *testing.M) {
	if kind := os.Getenv(childVariable); kind != "" {
		os.Exit(runChild(kind))
	}
	raiseParallelism()
	cache := must(os.MkdirTemp("", "kvnode-systemtest-"))
	must(0, os.Setenv(cacheVariable, cache))
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		must(0, os.RemoveAll(cache))
		os.Exit(code)
	}))
}

// cacheVariable names the folder of compiled handlers that the nodes share. Compiling json-merge at each of them would take
// half of the tests' processor time, and starve the timers of the others.
const cacheVariable = "SYSTEMTEST_CACHE"

// raiseParallelism runs more tests at a time than there are processors, because they mostly wait
// for timeouts. The command line can override it.
func raiseParallelism() {
	if err := flag.Set("test.parallel", testsize.UnderRace("5", testsize.Pick("14", "8"))); err != nil {
		panic(err)
	}
}

// parallelIfShort marks a test that puts a cluster under load. At the full size and under the race
// detector it runs alone: Go shares the processors among goroutines, so its many busy ones would make
// the requests of all other tests time out.
func parallelIfShort(t *testing.T) {
	t.Helper()
	if testsize.UnderRace(false, testsize.Pick(true, false)) {
		t.Parallel()
	}
}

// testTimeout bounds every wait of a test. It is not a measure of speed.
const testTimeout = 2 * time.Minute

func testContext(t *testing.T) context.Context {
	t.Helper()
	// Under the race detector, a test that takes ten seconds alone can take two minutes beside the others.
	ctx, cancel := context.WithTimeout(t.Context(), testsize.UnderRace(4*testTimeout, testTimeout))
	t.Cleanup(cancel)
	return ctx
}

// clusterOf returns a cluster name that no other test or subtest has, in any process. A node keeps
// dialing the ports of stopped members, and the system may give such a port to another test's node.
func clusterOf(tb testing.TB) string {
	tb.Helper()
	return fmt.Sprintf("test-%d-%08x", os.Getpid(), crc32.ChecksumIEEE([]byte(tb.Name())))
}

// local returns the configuration of a node on free ports, in the test's own cluster.
func local(tb testing.TB, name string) kvnode.Config {
	tb.Helper()
	return inCluster(clusterOf(tb), name)
}

func inCluster(cluster, name string) kvnode.Config {
	return kvnode.Config{Name: name, HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", Cluster: cluster, CacheDir: os.Getenv(cacheVariable)}
}

// asSample moves a node into the cluster to which the data directories under testdata belong.
func asSample(cfg kvnode.Config) kvnode.Config {
	cfg.Cluster = "test"
	return cfg
}

// onDisk returns the configuration of a node that keeps its tables on disk.
func onDisk(tb testing.TB, name, dir string) kvnode.Config {
	tb.Helper()
	cfg := local(tb, name)
	cfg.DataDir, cfg.Storage = dir, kvnode.OnDisk
	return cfg
}

func configWithDir(tb testing.TB, name, dir string, join ...string) kvnode.Config {
	tb.Helper()
	cfg := local(tb, name)
	cfg.DataDir, cfg.Join = dir, join
	return cfg
}

func open(t *testing.T, cfg kvnode.Config) *kvnode.Node {
	t.Helper()
	n, err := kvnode.Open(testContext(t), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	return n
}

func lab(t *testing.T, configure func(*kvnode.Config), names ...string) *kvnode.Lab {
	t.Helper()
	l, err := kvnode.OpenLab(testContext(t), names, func(cfg *kvnode.Config) {
		cfg.Internal.ShardDelays, cfg.CacheDir = shortShardDelays(), os.Getenv(cacheVariable)
		if cfg.Cluster = clusterOf(t); configure != nil {
			configure(cfg)
		}
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close(context.WithoutCancel(t.Context()))) })
	return l
}

func closeNode(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.NoError(t, n.Close(testContext(t)))
}

// httpServer is a node or a read replica.
type httpServer interface{ HTTPAddr() string }

func clientOf(t *testing.T, n httpServer) *rest.Client {
	t.Helper()
	client := must(newClient(n.HTTPAddr()))
	t.Cleanup(client.Close)
	return client
}

// newClient returns a client that does not take a node on a busy machine for one that has stopped.
func newClient(addr string) (*rest.Client, error) {
	return rest.NewClientWith(rest.ClientConfig{Addrs: []string{addr}, Patience: testTimeout})
}

// httpClient returns a client with connections of its own. Every httptest.Server closes the idle ones
// of http.DefaultClient when it stops, which can fail a request of another test.
func httpClient(t *testing.T) *http.Client {
	t.Helper()
	client := &http.Client{Transport: new(http.Transport)}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// retryUntil repeats a call until it returns the wanted error, which may be nil.
func retryUntil(t *testing.T, want error, call func() error) {
	t.Helper()
	err := call()
	for ctx, began := testContext(t), time.Now(); !errors.Is(err, want) && ctx.Err() == nil; err = call() {
		pauseSince(began)
	}
	require.ErrorIs(t, err, want)
}

// await waits for a condition, which may call must and require. Use it instead of require.Eventually,
// which runs the condition on another goroutine, where a panic ends all tests.
func await(t *testing.T, holds func() bool, msgAndArgs ...any) {
	t.Helper()
	require.NoError(t, catch(func() error {
		for ctx, began := testContext(t), time.Now(); !holds(); pauseSince(began) {
			if ctx.Err() != nil {
				return errors.New("the condition was never satisfied")
			}
		}
		return nil
	}), msgAndArgs...)
}

// pauseSince waits between two polls. The pauses grow, so that a short wait ends promptly and a long
// one takes little processor time.
func pauseSince(began time.Time) {
	<-time.After(min(time.Millisecond+time.Since(began)/8, 100*time.Millisecond))
}

// awaitStatus returns the node's first status that satisfies a condition.
func awaitStatus(t *testing.T, n *kvnode.Node, holds func(kvnode.Status) bool) (s kvnode.Status) {
	t.Helper()
	await(t, func() bool {
		var err error
		s, err = n.Status(t.Context())
		return err == nil && holds(s)
	})
	return s
}

func isReady(s kvnode.Status) bool { return s.Ready }

// awaitConverged waits until these nodes are ready, see each other as connected and ready, and have
// the same data. A node hears that another one is ready only some time after that one knows it.
func awaitConverged(t *testing.T, nodes ...*kvnode.Node) {
	t.Helper()
	await(t, func() bool {
		var all []kvnode.Status
		var names []string
		for _, n := range nodes {
			s, err := n.Status(t.Context())
			if err != nil || !s.Ready {
				return false
			}
			all, names = append(all, s), append(names, s.Name)
		}
		return !slices.ContainsFunc(all, func(s kvnode.Status) bool {
			return s.Digest != all[0].Digest || !nodetest.AreReady(s.Members, names...)
		})
	})
}

func awaitGone(t *testing.T, at *kvnode.Node, name string) {
	t.Helper()
	await(t, func() bool {
		return !slices.ContainsFunc(must(at.Members(t.Context())), func(m kvnode.Member) bool { return m.Name == name && m.Connected })
	})
}

func errOf[T any](_ T, err error) error { return err }

func pairsOf(entries iter.Seq2[kvnode.Entry, error]) string {
	var all []string
	for e, err := range entries {
		if err != nil {
			return err.Error()
		}
		all = append(all, e.Key+"="+string(e.Value))
	}
	return strings.Join(all, " ")
}

func atOnce(clients int, do func(i int) error) error {
	var all sync.WaitGroup
	errs := make([]error, clients)
	for i := range errs {
		all.Go(func() { errs[i] = catch(func() error { return do(i) }) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// inBackground is like atOnce, but returns immediately. The context is canceled if the clients fail,
// with their errors as its cause. The caller must call wait.
func inBackground(t *testing.T, clients int, do func(i int) error) (_ context.Context, wait func()) {
	t.Helper()
	ctx, cancel := context.WithCancelCause(testContext(t))
	result := make(chan error, 1)
	go func() {
		err := atOnce(clients, do)
		if err != nil {
			cancel(err)
		}
		result <- err
	}()
	return ctx, func() {
		defer cancel(nil)
		require.NoError(t, <-result)
	}
}

// trapOn creates the table t with a handler that traps, and a conflict in it.
func trapOn(t *testing.T, n *kvnode.Node) {
	t.Helper()
	ctx := testContext(t)
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = n.InstallPlugin(ctx, "t", examples.Trap(), kvnode.Limits{})
	require.NoError(t, err)
	_, err = n.Put(ctx, "t", []kvnode.KV{{Key: "poison", Value: []byte("0")}})
	require.NoError(t, err)
	seen, err := n.Get(ctx, "t", "poison")
	require.NoError(t, err)
	for _, value := range []string{"1", "2"} {
		_, err = n.Put(ctx, "t", []kvnode.KV{{Key: "poison", Value: []byte(value)}}, kv.WithContext(seen.Context))
		require.NoError(t, err)
	}
}

// captureLog returns a logger, and a function that returns its output so far.
func captureLog() (*slog.Logger, func() string) {
	var b lockedBuffer
	logger, queue := logqueue.Wrap(slog.New(slog.NewTextHandler(&b, nil)))
	return logger, func() string {
		queue.Flush()
		return b.String()
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// externalNATS runs a NATS server that is not part of any node.
func externalNATS(t *testing.T) string {
	t.Helper()
	return startNATS(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}).ClientURL()
}

// startNATS starts a NATS server that stops with the test.
func startNATS(t *testing.T, options *server.Options) *server.Server {
	t.Helper()
	s, err := server.NewServer(options.Clone())
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	require.True(t, s.ReadyForConnections(10*time.Second))
	return s
}

// inRepo returns the path of a file that is named relative to the root of the repository.
func inRepo(path string) string {
	return filepath.Join("..", "..", "..", "..", filepath.FromSlash(path))
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return result
}

// catch turns a panic, such as that of must, into an error.
func catch(do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v\n%s", p, debug.Stack())
		}
	}()
	return do()
}

// votersInDirectory returns the size of the largest Raft group in the catalogue of a ready node.
func votersInDirectory(n *kvnode.Node) (most int) {
	e := nodetest.Engine(n)
	if e == nil || !e.Ready() {
		return 0
	}
	for _, c := range e.Censuses() {
		most = max(most, c.Voters)
	}
	return most
}
