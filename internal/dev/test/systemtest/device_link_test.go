package systemtest_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	numPhotos  = 10
	photoBytes = 300_000
)

// cuttingLink is a TCP proxy that ends each connection after a number of bytes, in both directions together.
type cuttingLink struct {
	net.Listener

	limit              int64
	bytes, connections atomic.Int64
	// bytesUp and bytesDown divide bytes into those of clients and those of the server.
	bytesUp, bytesDown atomic.Int64
	// isNarrow stops each connection that has carried narrowBytes, until it is cleared.
	isNarrow atomic.Bool
	widened  chan struct{}
}

// narrowBytes is enough for all small values of a test, and for no large one.
const narrowBytes = 50_000

func newCuttingLink(t *testing.T, to string, limit int64) *cuttingLink {
	t.Helper()
	l := &cuttingLink{Listener: must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")), limit: limit, widened: make(chan struct{})}
	var running sync.WaitGroup
	running.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			far, err := new(net.Dialer).DialContext(t.Context(), "tcp", to)
			if err != nil {
				_ = near.Close()
				continue
			}
			l.connections.Add(1)
			carried := new(atomic.Int64)
			running.Go(func() { l.carry(near, far, carried, &l.bytesUp) })
			running.Go(func() { l.carry(far, near, carried, &l.bytesDown) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		l.widen()
		running.Wait()
	})
	return l
}

func (l *cuttingLink) widen() {
	if l.isNarrow.Swap(false) {
		close(l.widened)
	}
}

func (l *cuttingLink) carry(from, to net.Conn, carried, direction *atomic.Int64) {
	defer func() { _, _ = from.Close(), to.Close() }()
	for buffer := make([]byte, 4096); carried.Load() < l.limit; {
		n, err := from.Read(buffer)
		direction.Add(int64(n))
		if l.bytes.Add(int64(n)); carried.Add(int64(n)) > narrowBytes && l.isNarrow.Load() {
			<-l.widened
		}
		if _, failure := to.Write(buffer[:n]); err != nil || failure != nil {
			return
		}
	}
}

// report logs the traffic, also of a test that fails.
func (l *cuttingLink) report(t *testing.T) {
	t.Helper()
	t.Logf("%d bytes in %d connections", l.bytes.Load(), l.connections.Load())
}

func photo(i int) []byte {
	incompressible := make([]byte, photoBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(incompressible) // it never fails
	return incompressible
}

func awaitBytes(t *testing.T, s keyReader, table, key string, want []byte) {
	t.Helper()
	retryUntil(t, nil, func() error {
		e, err := s.Get(t.Context(), table, key)
		if err == nil && (e.Pending || !bytes.Equal(e.Value, want)) {
			err = fmt.Errorf("%s in %s has %d bytes (pending: %t), want %d others", key, table, len(e.Value), e.Pending, len(want))
		}
		return err
	})
}

// openBehindCuts returns a node with the tables photos and prices, and a device whose connections are cut.
func openBehindCuts(t *testing.T, limit int64) (*kvnode.Node, *servedReplica, *cuttingLink) {
	t.Helper()
	n := open(t, local(t, "a"))
	for _, table := range []string{"photos", "prices"} {
		must(n.CreateTable(testContext(t), table, kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	}
	link := newCuttingLink(t, n.HTTPAddr(), limit)
	return n, serveReplica(t, kvnode.ReplicaConfig{DataDir: t.TempDir(), Follow: []string{link.Addr().String()}}), link
}

func forEachCut(t *testing.T, test func(t *testing.T, limit int64)) {
	t.Helper()
	for _, limit := range []int64{1_000_000, 100_000} {
		t.Run(strconv.FormatInt(limit, 10), func(t *testing.T) {
			t.Parallel()
			test(t, limit)
		})
	}
}

func TestLargeValuesReachADeviceWhoseConnectionsAreCut(t *testing.T) {
	t.Parallel()
	forEachCut(t, func(t *testing.T, limit int64) {
		t.Helper()
		n, d, link := openBehindCuts(t, limit)
		defer link.report(t)
		ctx := testContext(t)
		link.isNarrow.Store(true)
		for i := range numPhotos {
			must(n.Put(ctx, "photos", oneKey(strconv.Itoa(i), string(photo(i)))))
		}
		for _, table := range []string{"photos", "prices"} {
			must(n.Put(ctx, table, oneKey("tea", "3")))
			awaitBytes(t, d, table, "tea", []byte("3"))
		}
		require.Equal(t, 1, must(d.Count(ctx, "photos", kv.Query{})), "the small value has arrived before the large ones")

		link.widen()
		require.NoError(t, d.Sync(ctx))
		for i := range numPhotos {
			require.Equal(t, photo(i), must(d.Get(ctx, "photos", strconv.Itoa(i))).Value, "a sync waits for large values too")
		}
		require.Less(t, link.bytes.Load(), int64(numPhotos*photoBytes*13/10))
	})
}

func TestLargeValuesLeaveADeviceWhoseConnectionsAreCut(t *testing.T) {
	t.Parallel()
	forEachCut(t, func(t *testing.T, limit int64) {
		t.Helper()
		n, d, link := openBehindCuts(t, limit)
		defer link.report(t)
		ctx := testContext(t)
		var photos []kv.KV
		for i := range numPhotos {
			photos = append(photos, oneKey(strconv.Itoa(i), string(photo(i)))...)
		}
		must(d.Put(ctx, "photos", photos))
		for _, table := range []string{"photos", "prices"} {
			must(d.Put(ctx, table, oneKey("tea", "3")))
			awaitBytes(t, n, table, "tea", []byte("3"))
		}
		for i := range numPhotos {
			awaitBytes(t, n, "photos", strconv.Itoa(i), photo(i))
			awaitBytes(t, d, "photos", strconv.Itoa(i), photo(i))
		}
		require.Less(t, link.bytes.Load(), int64(2*numPhotos*photoBytes*13/10), "each value returns in the feed")
	})
}

// Each table is larger than a connection, although its values are small, or are in a strong table.
func TestADeviceCatchesUpWhateverTheSizeOfItsConnections(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n, d, link := openBehindCuts(t, 100_000)
	defer link.report(t)
	must(n.CreateTable(ctx, "ledger", kv.TableOptions{Consistency: kv.Strong}))
	require.NoError(t, d.Sync(ctx))
	require.NoError(t, d.Close(ctx))
	want := []kv.KV{{Key: "large", Value: photo(0)}}
	for i := range 20 {
		want = append(want, kv.KV{Key: strconv.Itoa(i), Value: photo(1)[i*15_000:][:15_000]})
	}
	tables := []string{"ledger", "photos", "recent"}
	must(n.CreateTable(ctx, "recent", kv.TableOptions{}))
	for _, table := range tables {
		must(n.Put(ctx, table, want))
	}

	d.cfg.ReadLocal = true
	d = serveReplica(t, d.cfg)
	require.NoError(t, d.Sync(ctx))
	for _, table := range tables {
		for _, pair := range want {
			require.True(t, bytes.Equal(pair.Value, must(d.Get(ctx, table, pair.Key)).Value), "%s in %s", pair.Key, table)
		}
	}
	must(n.Put(ctx, "ledger", oneKey("large", string(photo(2)))))
	awaitBytes(t, d, "ledger", "large", photo(2))
}

func TestTheSumsOfALargeTablePassConnectionsThatAreCut(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	client := must(rest.NewClient(newCuttingLink(t, n.HTTPAddr(), 100_000).Addr().String()))
	defer client.Close()
	body := must(client.OpenFeed(ctx, feed.Request{IsDevice: true}))
	defer func() { _ = body.Close() }()
	f := feedtest.NewReader(t, body, func(id string, s feed.Sync) error { return client.SyncFeed(ctx, id, s) })
	sums := &feed.Sums{Table: "prices", Buckets: slices.Repeat([]uint64{1}, 1<<15)}
	f.SyncWith(feed.Sync{Sums: sums, Report: feed.Report{Pending: new(kv.PendingSummary)}})
	require.NotZero(t, f.Frames[len(f.Frames)-1].Answered)
}

func TestASmallWriteWaitsForOnePartOfALargeOne(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	var numParts atomic.Int64
	var hasOvertaken atomic.Bool
	onPart := func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/push/parts" {
			return false
		}
		switch numParts.Add(1) {
		case 1:
			_, _ = d.Put(ctx, "photos", oneKey("tea", "3")) // the next part checks it
		case 2:
			hasOvertaken.Store(errOf(n.Get(ctx, "photos", "tea")) == nil)
		}
		return false
	}
	d.link.intercept.Store(&onPart)
	must(d.Put(ctx, "photos", oneKey("large", string(photo(0)))))
	awaitBytes(t, n, "photos", "large", photo(0))
	require.True(t, hasOvertaken.Load())
}

func TestAnOlderDeviceIsToldToUpgradeAndKeepsItsQueue(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "notes", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	must(d.Put(ctx, "notes", oneKey("k", "written offline")))
	var isUpgraded atomic.Bool
	asOlderDevice := func(_ http.ResponseWriter, r *http.Request) bool {
		if !isUpgraded.Load() {
			r.Header.Del("Replica-Ancestors")
		}
		return false
	}
	d.link.intercept.Store(&asOlderDevice)
	d.link.core.Store(n)
	await(t, func() bool { return strings.Contains(must(d.Status(ctx)).ReadReplica.Problem, "upgrade it") }, "the device is not told to upgrade")
	require.Len(t, must(d.Pending(ctx)), 1)
	isUpgraded.Store(true)
	awaitBytes(t, n, "notes", "k", []byte("written offline"))
}
