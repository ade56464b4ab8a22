package systemtest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// uplink is the only address that a device knows. Like a load balancer, it may lead to any core.
type uplink struct {
	*httptest.Server

	// core is nil while the device is offline.
	core atomic.Pointer[kvnode.Node]
	// failsAfterPush makes the link fail once a core has applied a push, before the answer arrives.
	failsAfterPush atomic.Bool
	// maxPushBytes, unless it is zero, is the largest push or part that the link carries before it breaks.
	maxPushBytes atomic.Int64
	// intercept, if set, gets each request first, and reports whether it has answered.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func newUplink(t *testing.T, to *kvnode.Node) *uplink {
	t.Helper()
	u, transport := new(uplink), new(http.Transport)
	u.core.Store(to)
	u.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept := u.intercept.Load(); intercept != nil && (*intercept)(w, r) {
			return
		}
		core := u.core.Load()
		if limit := u.maxPushBytes.Load(); core == nil || strings.HasPrefix(r.URL.Path, "/v1/push") && limit > 0 && r.ContentLength > limit {
			panic(http.ErrAbortHandler)
		}
		forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: core.HTTPAddr()})
		forward.Transport, forward.ErrorHandler = transport, func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
		if r.URL.Path == "/v1/push" && u.failsAfterPush.Swap(false) {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			u.core.Store(nil)
			panic(http.ErrAbortHandler)
		}
		_ = http.NewResponseController(w).EnableFullDuplex()
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(transport.CloseIdleConnections)
	t.Cleanup(u.Close)
	return u
}

// shopDevice is a device behind an uplink of its own.
type shopDevice struct {
	*servedReplica

	t    *testing.T
	link *uplink
}

// openDevice returns a device that is ready. It has a new directory unless cfg names one.
func openDevice(t *testing.T, core *kvnode.Node, cfg kvnode.ReplicaConfig) *shopDevice {
	t.Helper()
	if cfg.DataDir == "" {
		cfg.DataDir = t.TempDir()
	}
	d := &shopDevice{t: t, link: newUplink(t, core)}
	cfg.Follow = []string{d.link.Listener.Addr().String()}
	d.servedReplica = serveReplica(t, cfg)
	return d
}

func (d *shopDevice) restart() {
	d.t.Helper()
	require.NoError(d.t, d.Close(testContext(d.t)))
	d.servedReplica = serveReplica(d.t, d.cfg)
}

// disconnect returns once the device has noticed.
func (d *shopDevice) disconnect() {
	d.t.Helper()
	d.link.core.Store(nil)
	await(d.t, func() bool {
		d.link.CloseClientConnections()
		_, hasCore := d.ReadyPeer()
		return !hasCore
	})
}

// deliverTo connects the device to a core, and returns the result of waiting for its writes.
func (d *shopDevice) deliverTo(core *kvnode.Node) error {
	d.link.core.Store(core)
	return d.client.AwaitPending(testContext(d.t))
}

// deliverWithoutAnswer lets a core apply the next push, and then leaves the device offline.
func (d *shopDevice) deliverWithoutAnswer(core *kvnode.Node) {
	d.t.Helper()
	d.link.failsAfterPush.Store(true)
	d.link.core.Store(core)
	defer follower.Of(d.Replica.Replica).AddWaiter()()
	await(d.t, func() bool { return d.link.core.Load() == nil })
	d.disconnect()
}

// sell lowers the stock of an article, as a client of the device does.
func (d *shopDevice) sell(key string, n int) {
	d.t.Helper()
	written, err := d.client.Modify(testContext(d.t), "stock", key, addStock(-n))
	require.NoError(d.t, err)
	require.True(d.t, written.Pending)
}

// pending describes the pending writes, each as KEY:STATE or KEY:REASON.
func (d *shopDevice) pending() string {
	var all []string
	for _, w := range must(d.client.Pending(testContext(d.t))) {
		if w.State == kv.PendingBlocked {
			w.State = kv.PendingState(w.Reason)
		}
		all = append(all, w.Key+":"+string(w.State))
	}
	return strings.Join(all, " ")
}

func stockOptions() kv.TableOptions {
	return kv.TableOptions{
		Type: kv.OrderedSet, Handler: "json-merge", HandlerConfig: new(`{"/n":"sum"}`), Schema: kv.NoSchema,
	}
}

// createStock creates the table stock, with ten of each article.
func createStock(t *testing.T, n *kvnode.Node, keys ...string) {
	t.Helper()
	must(n.CreateTable(testContext(t), "stock", stockOptions()))
	for _, key := range keys {
		must(n.Put(testContext(t), "stock", oneKey(key, `{"n":10}`)))
	}
}

func addStock(n int) kv.UpdateFunc {
	return func(e kv.Entry) ([]byte, error) { return fmt.Appendf(nil, `{"n":%d}`, stockIn(e)+n), nil }
}

func stockIn(e kv.Entry) int {
	var doc struct{ N int }
	_ = json.Unmarshal(e.Value, &doc) // an absent key has none
	return doc.N
}

type keyReader interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
}

// awaitStock waits until all stores show a stock that is neither pending nor unresolved.
func awaitStock(t *testing.T, key string, want int, stores ...keyReader) {
	t.Helper()
	for _, s := range stores {
		retryUntil(t, nil, func() error {
			e, err := s.Get(t.Context(), "stock", key)
			if err == nil && (stockIn(e) != want || e.Pending || e.State != kv.Single && e.State != kv.Resolved) {
				err = fmt.Errorf("%s is %s (%s %s, pending: %t), want %d", key, e.Value, e.State, e.Reason, e.Pending, want)
			}
			return err
		})
	}
}

func TestADevicesWriteCountsOnceAlthoughItIsRepeatedAtAnotherCore(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createStock(t, a, "tea")
	d := openDevice(t, a, kvnode.ReplicaConfig{})

	d.disconnect()
	d.sell("tea", 3)
	must(a.Modify(ctx, "stock", "tea", addStock(100)))
	require.Equal(t, "tea:waiting", d.pending())

	d.deliverWithoutAnswer(a)
	awaitStock(t, "tea", 107, a, b)
	d.sell("tea", 1)
	require.Equal(t, "tea:sent tea:waiting", d.pending())
	must(a.Modify(ctx, "stock", "tea", addStock(-7)))

	d.restart()
	e := must(d.client.Get(ctx, "stock", "tea"))
	require.True(t, e.Pending)
	require.Equal(t, 6, stockIn(e), "it is ready without a network, and reads its own writes")
	require.Equal(t, 2, must(d.client.Status(ctx)).ReadReplica.Pending.Writes)

	require.NoError(t, d.deliverTo(b))
	e = must(d.Get(ctx, "stock", "tea"))
	require.False(t, e.Pending)
	require.Equal(t, 99, stockIn(e))
	require.Empty(t, d.pending())
	awaitStock(t, "tea", 99, a, b)
}

func TestADeviceDeliversWhatAPoorLinkCanCarry(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n)
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	incompressible := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(incompressible) // it never fails
	must(d.Put(ctx, "stock", oneKey("large", string(incompressible))))
	for i := range 8 {
		must(d.Put(ctx, "stock", oneKey(strconv.Itoa(i), string(incompressible[i*1000:][:1000]))))
	}

	d.link.maxPushBytes.Store(4000) // less than the smallest part
	d.link.core.Store(n)
	defer follower.Of(d.Replica.Replica).AddWaiter()()
	await(t, func() bool { return d.pending() == "large:sent" })
	require.Equal(t, 8, must(n.Count(ctx, "stock", kv.Query{})))
	d.link.maxPushBytes.Store(0)
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, 9, must(n.Count(ctx, "stock", kv.Query{})))
}

func TestWritesOfADeviceAreBlockedWhenTheirTableIsCreatedAgain(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice", "salt")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	d.sell("tea", 3)
	d.sell("rice", 1)
	require.NoError(t, n.DropTable(ctx, "stock"))
	createStock(t, n, "rice")
	must(n.Put(ctx, "stock", oneKey("tea", `{"n":50}`)))

	require.ErrorIs(t, d.deliverTo(n), kv.ErrBlocked)
	require.Equal(t, "tea:table_replaced rice:table_replaced", d.pending())
	require.NoError(t, d.Sync(ctx))
	require.Equal(t, `rice={"n":9} tea={"n":7}`, pairsOf(d.Match(ctx, "stock", kv.Pattern{})), "blocked writes are shown over the new copy")
	require.ErrorIs(t, errOf(d.Put(ctx, "stock", oneKey("tea", "{}"), kv.WithAck(kv.AckAll))), kv.ErrBlocked, "it would overtake them")

	require.Equal(t, 1, must(d.client.DiscardPending(ctx, kv.PendingKeys{Table: "stock", Key: "rice"})))
	must(n.AlterTable(ctx, "stock", kv.TableOptions{AcceptOldWrites: true}))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 47, n, d)
	awaitStock(t, "rice", 10, n, d)
}

func TestARestoredTableAcceptsTheWritesOfDevices(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.Modify(ctx, "stock", "tea", addStock(100)))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	d.sell("tea", 3)

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 7, n, d)
	d.disconnect()
	d.sell("tea", 1)

	other := open(t, local(t, "b"))
	must(other.Restore(ctx, bytes.NewReader(backup.Bytes())))
	require.NoError(t, d.deliverTo(other), "a new cluster has another secret")
	awaitStock(t, "tea", 9, other, d)
}

func TestADeviceHasOnlyTheKeysOfItsPrefixes(t *testing.T) {
	t.Parallel()
	root, shop := newTokenUser("root", "admin"), withPrefix("shop", "stock:shop1/")
	cfg := local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(root, shop))
	ctx, n := testContext(t), open(t, cfg)
	grant := func(prefix string) {
		overwrite(t, cfg.UsersFile, usersText(root, tokenUser{line: strings.Replace(shop.line, "shop1/", prefix, 1)}))
		must(n.Reload(ctx, cfg))
	}
	createStock(t, n, "shop1/tea", "shop1/rice", "shop2/tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{FollowToken: shop.token})
	keys := func() string { return strings.ReplaceAll(pairsOf(d.Match(ctx, "stock", kv.Pattern{})), `{"n":`, "{") }
	require.Equal(t, "shop1/rice={10} shop1/tea={10}", keys())
	require.Equal(t, 2, must(d.client.Table(ctx, "stock")).Keys, "the core would refuse to describe the table")

	d.disconnect()
	require.ErrorIs(t, errOf(d.client.Put(ctx, "stock", oneKey("shop2/tea", "{}"))), access.ErrForbidden)
	d.sell("shop1/tea", 3)
	grant("shop2/")
	require.ErrorIs(t, d.deliverTo(n), kv.ErrBlocked)
	require.Equal(t, "shop1/tea:forbidden", d.pending())
	require.NoError(t, d.Sync(ctx))
	require.Equal(t, "shop1/tea={7} shop2/tea={10}", keys(), "the revoked keys leave the copy")

	grant("shop1/")
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, "shop1/rice={10} shop1/tea={7}", keys())
	awaitStock(t, "shop1/tea", 7, n, d)
}

func TestAClonedDeviceBlocksWhatTheOriginalMayHaveDelivered(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	original := openDevice(t, n, kvnode.ReplicaConfig{})
	original.disconnect()
	original.sell("tea", 3)
	require.NoError(t, original.Close(ctx))
	image := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.CopyFS(image, os.DirFS(original.cfg.DataDir)))
	original.restart()
	original.sell("tea", 1)
	require.NoError(t, original.deliverTo(n))
	awaitReceipts(t, n, 1)

	clone := openDevice(t, nil, kvnode.ReplicaConfig{DataDir: image})
	require.ErrorIs(t, clone.deliverTo(n), kv.ErrBlocked)
	require.Equal(t, "tea:diverged", clone.pending())
	clone.sell("rice", 1)
	awaitStock(t, "rice", 9, n, clone)
	awaitStock(t, "tea", 6, n)

	require.Equal(t, 1, must(clone.client.RetryPending(ctx, kv.PendingKeys{All: true})))
	require.NoError(t, clone.deliverTo(n))
	original.sell("rice", 1)
	require.NoError(t, original.deliverTo(n))
	awaitStock(t, "tea", 3, n, clone, original)
}

func TestASaleWhoseAnswerWasLostCountsOnceInARestoredCluster(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createStock(t, n, "tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	d.sell("tea", 3)
	d.deliverWithoutAnswer(n)
	d.sell("tea", 1)
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup, kv.BackupTables("stock")))

	other := open(t, onDisk(t, "b", t.TempDir()))
	createStock(t, other)
	require.ErrorContains(t, d.deliverTo(other), "kvnode cluster accept")
	must(other.Restore(ctx, bytes.NewReader(backup.Bytes())))
	require.NoError(t, d.deliverTo(other))
	awaitStock(t, "tea", 6, other, d)
}
