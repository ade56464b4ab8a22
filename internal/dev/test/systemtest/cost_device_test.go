package systemtest_test

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// These tests count the TCP payload between a follower and its core, including HTTP and syncs, for edits that change
// two places of a drawing.

// maxLinkBytes is the limit for one edit in each direction.
const maxLinkBytes = 1500

// followedDrawing is a drawing at a node, and a follower behind a link that counts its bytes.
type followedDrawing struct {
	t        *testing.T
	core     *kvnode.Node
	follower *servedReplica
	link     *cuttingLink
	value    []byte
	numEdits int
}

func forEachDrawing(t *testing.T, table kv.TableOptions, isDevice bool, test func(*followedDrawing)) {
	t.Helper()
	for _, size := range []int{100_000, push.MaxValueBytes - 1000} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			d := &followedDrawing{t: t, core: open(t, local(t, "a")), value: drawing.New(size, 1)}
			must(d.core.CreateTable(testContext(t), "drawings", table))
			must(d.core.Put(testContext(t), "drawings", oneKey("plan", string(d.value))))
			d.link = newCuttingLink(t, d.core.HTTPAddr(), 1<<40)
			cfg := kvnode.ReplicaConfig{Follow: []string{d.link.Addr().String()}, ReadLocal: true}
			if isDevice {
				cfg.DataDir = t.TempDir()
			}
			d.follower = serveReplica(t, cfg)
			require.NoError(t, d.follower.Sync(testContext(t)))
			test(d)
		})
	}
}

func drawingsTable() kv.TableOptions { return kv.TableOptions{Handler: "json-merge"} }

func (d *followedDrawing) next() []kv.KV {
	d.numEdits++
	d.value = drawing.Move(d.value, d.numEdits)
	return []kv.KV{{Key: "plan", Value: d.value}}
}

func (d *followedDrawing) editAtCore() { must(d.core.Put(testContext(d.t), "drawings", d.next())) }

func (d *followedDrawing) editAtDevice() {
	must(d.follower.Put(testContext(d.t), "drawings", d.next()))
}

// requireBytes checks what an action costs until the follower shows the latest value.
func (d *followedDrawing) requireBytes(what string, maxUp, maxDown int64, action func()) {
	d.t.Helper()
	up, down := -d.link.bytesUp.Load(), -d.link.bytesDown.Load()
	action()
	awaitBytes(d.t, d.follower, "drawings", "plan", d.value)
	up, down = up+d.link.bytesUp.Load(), down+d.link.bytesDown.Load()
	d.t.Logf("%s: %d bytes up, %d down", what, up, down)
	require.LessOrEqual(d.t, up, maxUp, what)
	require.LessOrEqual(d.t, down, maxDown, what)
}

func TestCostOfEditsAtADevice(t *testing.T) {
	t.Parallel()
	forEachDrawing(t, drawingsTable(), true, func(d *followedDrawing) {
		for range 3 {
			d.requireBytes("an edit of the device, and its echo", maxLinkBytes, maxLinkBytes, d.editAtDevice)
		}
		for range 3 {
			d.requireBytes("an edit of another", maxLinkBytes, maxLinkBytes, d.editAtCore)
		}
		d.requireBytes("five edits in a row", 5*maxLinkBytes, 5*maxLinkBytes, func() {
			for range 5 {
				d.editAtDevice()
			}
		})
		d.requireBytes("two concurrent edits", 2*maxLinkBytes, 2*maxLinkBytes, func() {
			read := must(d.core.Get(testContext(d.t), "drawings", "plan"))
			for _, shape := range []int{100, 101} {
				must(d.core.Put(testContext(d.t), "drawings", []kv.KV{{Key: "plan", Value: drawing.Move(read.Value, shape)}}, kv.WithContext(read.Context)))
			}
			d.value = awaitMerged(d.t, d.core, "drawings", "plan").Value
		})
		d.requireBytes("an edit of their merge", maxLinkBytes, maxLinkBytes, d.editAtDevice)
	})
}

// The limits include about 0.8 kB in each direction with which any device connects.
func TestCostOfEditsThatADeviceHasMissed(t *testing.T) {
	t.Parallel()
	forEachDrawing(t, drawingsTable(), true, func(d *followedDrawing) {
		restartAfter := func(numEdits int) func() {
			return func() {
				require.NoError(d.t, d.follower.Close(testContext(d.t)))
				for range numEdits {
					d.editAtCore()
				}
				d.follower = serveReplica(d.t, d.follower.cfg)
				require.NoError(d.t, d.follower.Sync(testContext(d.t)))
			}
		}
		d.requireBytes("a restart", 2*maxLinkBytes, 2*maxLinkBytes, restartAfter(0))
		d.requireBytes("the first edit after it", maxLinkBytes, maxLinkBytes, d.editAtCore)
		d.requireBytes("a restart after three edits", 2*maxLinkBytes, 2*maxLinkBytes, restartAfter(3))
	})
}

// A replica sends only its periodic syncs, whose number depends on the time that an edit takes.
func TestCostOfEditsAtAReadReplica(t *testing.T) {
	t.Parallel()
	for name, table := range map[string]kv.TableOptions{"eventual": {}, "strong": {Consistency: kv.Strong}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachDrawing(t, table, false, func(d *followedDrawing) {
				for range 3 {
					d.requireBytes("an edit", math.MaxInt64, maxLinkBytes, d.editAtCore)
				}
			})
		})
	}
}

func TestCostOfTheEchoOfANewValue(t *testing.T) {
	t.Parallel()
	n, d, link := openBehindCuts(t, 1<<40)
	require.NoError(t, d.Sync(testContext(t)))
	before := link.bytesDown.Load()
	must(d.Put(testContext(t), "photos", oneKey("new", string(photo(0)))))
	awaitBytes(t, n, "photos", "new", photo(0))
	awaitBytes(t, d, "photos", "new", photo(0))
	t.Logf("%d bytes down", link.bytesDown.Load()-before)
	require.Less(t, link.bytesDown.Load()-before, int64(4*maxLinkBytes))
}

// The second core has never sent the device a value, so it finds both sources among its earlier versions.
func TestCostOfEditsAfterADeviceHasMovedToAnotherCore(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, func(c *kvnode.Config) { c.HTTP = "127.0.0.1:0" }, "a", "b")
	a, b, value := l.Node("a"), l.Node("b"), drawing.New(100_000, 1)
	must(a.CreateTable(ctx, "drawings", drawingsTable()))
	must(a.Put(ctx, "drawings", oneKey("plan", string(value))))
	d := openDevice(t, a, kvnode.ReplicaConfig{})
	d.disconnect()
	must(d.Put(ctx, "drawings", oneKey("plan", string(drawing.Move(value, 0)))))
	for shape := 1; shape <= 3; shape++ {
		value = drawing.Move(value, shape)
		must(a.Put(ctx, "drawings", oneKey("plan", string(value))))
	}
	link := newCuttingLink(t, b.HTTPAddr(), 1<<40)
	require.NoError(t, d.Close(ctx))
	d.cfg.Follow = []string{link.Addr().String()}
	d.servedReplica = serveReplica(t, d.cfg)
	require.NoError(t, d.client.AwaitPending(ctx))
	merged := must(b.Get(ctx, "drawings", "plan")).Value
	require.JSONEq(t, string(drawing.Move(value, 0)), string(merged))
	awaitBytes(t, d, "drawings", "plan", merged)
	t.Logf("%d bytes up, %d down", link.bytesUp.Load(), link.bytesDown.Load())
	require.Less(t, max(link.bytesUp.Load(), link.bytesDown.Load()), int64(5*maxLinkBytes))
}

func TestAnEditCountsOnceWhateverBecomesOfItsPatch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// spoil changes a push with patches.
		spoil          func(*push.Write)
		withoutPatches bool
		numPatched     int64
	}{
		"a feed without patches":              {withoutPatches: true},
		"an unknown base and a damaged patch": {numPatched: 2, spoil: func(w *push.Write) { w.Base[7]++ }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			stock := func(count int) []byte {
				return []byte(`{"n":` + strconv.Itoa(count) + `,"plan":` + string(drawing.New(50_000, 1)) + "}")
			}
			must(n.CreateTable(ctx, "stock", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/n":"sum"}`)}))
			must(n.Put(ctx, "stock", oneKey("tea", string(stock(10)))))
			d := openDevice(t, n, kvnode.ReplicaConfig{})
			d.disconnect()
			var numPatched atomic.Int64
			intercept := func(_ http.ResponseWriter, r *http.Request) bool {
				if c.withoutPatches {
					r.Header.Del("Replica-Patches")
				}
				return spoilPatches(r, func(write *push.Write) bool {
					numPatched.Add(1)
					c.spoil(write)
					return false
				})
			}
			d.link.intercept.Store(&intercept)
			must(d.Put(ctx, "stock", oneKey("tea", string(stock(7)))))
			must(n.Put(ctx, "stock", oneKey("tea", string(stock(110)))))
			require.NoError(t, d.deliverTo(n))
			require.JSONEq(t, string(stock(107)), string(must(d.Get(ctx, "stock", "tea")).Value))
			require.Equal(t, c.numPatched, numPatched.Load())
		})
	}
}

// spoilPatches passes the write of a push with patches to spoil, and returns the result of that.
func spoilPatches(r *http.Request, spoil func(*push.Write) bool) bool {
	if r.URL.Path != "/v1/push" {
		return false
	}
	request := must(push.DecodeRequest(must(io.ReadAll(r.Body))))
	isAnswered := request.HasPatches() && spoil(&request.Writes[0])
	body := request.Encode()
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return isAnswered
}

// awaitMerged reads a key until it is available. It is not while a watcher's read of it still compiles the handler.
func awaitMerged(t *testing.T, n *kvnode.Node, table, key string) (e kv.Entry) {
	t.Helper()
	await(t, func() bool {
		e = must(n.Get(testContext(t), table, key))
		return e.State != kv.Unavailable
	})
	return e
}
