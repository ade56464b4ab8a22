package systemtest_test

import (
	"bytes"
	"fmt"
	"io"
	"iter"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// These tests count the bytes that an edit of a large document costs an HTTP client, headers included. Each edit changes
// two places. -v prints the figures.

// maxEditBytes limits each request, response and event if the client has the earlier value.
const maxEditBytes = 1500

func TestCostOfAnEditForAClient(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100_000, 1 << 20} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), nodeWithDrawing(t, size)
			editor, reader, watcher := meteredClientOf(t, n), meteredClientOf(t, n), meteredClientOf(t, n)
			seen := must(editor.Get(ctx, "boards", "k"))
			must(reader.Get(ctx, "boards", "k"))
			must(watcher.Get(ctx, "boards", "k"))
			next := watcher.watch(kv.Pattern{Key: "k"})
			requireFollowed := func(name string, numSiblings int) {
				t.Helper()
				want := awaitMerged(t, n, "boards", "k")
				require.Len(t, want.Siblings, numSiblings)
				// The previous event may be repeated, and a save beside a sibling first settles the key.
				event := next()
				for len(event.Siblings) != numSiblings || !bytes.Equal(event.Value, want.Value) {
					event = next()
				}
				requireSameValues(t, want, event)
				watcher.requireCost("event after " + name)
				reader.reset()
				requireSameValues(t, want, must(reader.Get(ctx, "boards", "k")))
				reader.requireCost("get after " + name)
			}
			save := func(name string, from kv.Entry, shape int) kv.Entry {
				t.Helper()
				editor.reset()
				defer editor.requireCost(name)
				return must(editor.Save(ctx, "boards", from, drawing.Move(from.Value, shape)))
			}

			own := save("save", seen, 1)
			requireFollowed("a save", 1)
			save("save after a save", own, 2)
			requireFollowed("a save", 1)
			late := save("save of an older entry", own, 3)
			requireFollowed("a late save", 2)
			save("save beside a sibling", late, 4)
			requireFollowed("a save beside a sibling", 2)
			save("save of a merged value", must(reader.Get(ctx, "boards", "k")), 5)
			requireFollowed("a save of a merged value", 1)
		})
	}
}

func TestCostOfSiblingsForAClientWithoutAnEarlierValue(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), nodeWithDrawing(t, 100_000)
	seen := must(n.Get(ctx, "boards", "k"))
	for shape := range 2 {
		must(n.Save(ctx, "boards", seen, drawing.Move(seen.Value, shape)))
	}
	client := meteredClientOf(t, n)
	requireSameValues(t, must(n.Get(ctx, "boards", "k")), must(client.Get(ctx, "boards", "k")))
	down := client.down.takePerMessage()
	t.Logf("%d bytes down", down)
	require.Less(t, down, int64(118_000), "one value, whose quotes are escaped")
}

func TestCostOfModifyInALoop(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), nodeWithDrawing(t, 100_000)
	retryUntil(t, nil, func() error { return createBank(ctx, n) })
	must(n.CreateTable(ctx, "carts", kv.TableOptions{}))
	must(n.CreateTable(ctx, "stock", stockOptions()))
	doc := drawing.New(100_000, 1)
	for _, table := range []string{"bank", "carts", "stock"} {
		must(n.Put(ctx, table, []kv.KV{{Key: "k", Value: doc}}))
	}
	replica := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	device := openDevice(t, n, kvnode.ReplicaConfig{Name: "d", Tables: []string{"stock"}})
	device.disconnect()

	for _, c := range []struct {
		name, table string
		at          httpServer
	}{
		{"three-way table", "boards", n},
		{"eventual table", "carts", n},
		{"strong table", "bank", n},
		{"read replica", "boards", replica},
		{"device", "stock", device},
	} {
		client := meteredClientOf(t, c.at)
		want := must(n.Get(ctx, c.table, "k")).Value
		await(t, func() bool { // a replica may lag
			e, _ := client.Get(ctx, c.table, "k")
			return slices.Equal(e.Value, want)
		})
		for shape := range 3 {
			client.reset()
			must(client.Modify(ctx, c.table, "k", func(e kv.Entry) ([]byte, error) { return drawing.Move(e.Value, shape), nil }))
			client.requireCost("modify: " + c.name)
			want = drawing.Move(want, shape)
		}
		require.Equal(t, string(want), string(must(clientOf(t, c.at).Value(ctx, c.table, "k"))))
	}
}

// A watch of more keys than its two ends remember gets whole values again.
func TestCostOfAWatchOfManyKeysIsBounded(t *testing.T) {
	t.Parallel()
	const numKeys = 300
	ctx, n := testContext(t), nodeWithDrawing(t, 2000)
	watcher := meteredClientOf(t, n)
	next := watcher.watch(kv.Pattern{})
	write := func(key, shape int) {
		t.Helper()
		value := drawing.Move(drawing.New(2000, uint64(key)), shape)
		must(n.Put(ctx, "boards", []kv.KV{{Key: fmt.Sprint("board/", key), Value: value}}))
		require.Equal(t, value, next().Value)
	}
	for key := range numKeys {
		write(key, 0)
	}
	watcher.reset()
	write(numKeys-100, 1)
	watcher.requireCost("event of a recent key")
	write(0, 1)
	require.Greater(t, watcher.down.takePerMessage(), int64(2000))
	for key := numKeys - 1; key > 0; key-- {
		write(key, 2)
	}
}

func nodeWithDrawing(t *testing.T, size int) *kvnode.Node {
	t.Helper()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "boards", kv.TableOptions{Handler: "json-merge"}))
	must(n.Put(ctx, "boards", []kv.KV{{Key: "k", Value: drawing.New(size, 1)}}))
	return n
}

func requireSameValues(t *testing.T, want, got kv.Entry) {
	t.Helper()
	values := func(e kv.Entry) []string {
		all := []string{string(e.Value)}
		for _, v := range e.Siblings {
			all = append(all, string(v.Value))
		}
		return all
	}
	require.True(t, slices.Equal(values(want), values(got)), "the values differ")
	if got.Base != nil {
		require.Equal(t, want.Base.Value, got.Base.Value)
	}
}

// meteredClient is a client whose connections count their bytes.
type meteredClient struct {
	*rest.Client

	t        *testing.T
	up, down traffic
}

// traffic counts the bytes of one direction, and the events of watches in them. It is safe for concurrent use.
type traffic struct {
	mu               sync.Mutex
	bytes, numEvents int64
}

func (c *traffic) add(p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += int64(len(p))
	c.numEvents += int64(bytes.Count(p, []byte(`{"type":"put"`)))
}

// takePerMessage resets the count, and returns the bytes for each event if there were several. A watch may report a
// merged key twice: for its write, and for the handler's result.
func (c *traffic) takePerMessage() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	perMessage := c.bytes / max(c.numEvents, 1)
	c.bytes, c.numEvents = 0, 0
	return perMessage
}

func meteredClientOf(t *testing.T, n httpServer) *meteredClient {
	t.Helper()
	listener := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	c := &meteredClient{t: t, Client: must(newClient(listener.Addr().String()))}
	t.Cleanup(func() {
		c.Close()
		_ = listener.Close()
	})
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			if node, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.HTTPAddr()); err == nil {
				go relayCounted(node, conn, &c.up)
				go relayCounted(conn, node, &c.down)
			}
		}
	}()
	return c
}

// relayCounted counts bytes before it passes them on, so the count is complete when a response has arrived.
func relayCounted(to io.WriteCloser, from io.Reader, count *traffic) {
	defer func() { _ = to.Close() }()
	for buffer := make([]byte, 64<<10); ; {
		n, readErr := from.Read(buffer)
		count.add(buffer[:n])
		if _, err := to.Write(buffer[:n]); err != nil || readErr != nil {
			return
		}
	}
}

func (c *meteredClient) reset() {
	c.up.takePerMessage()
	c.down.takePerMessage()
}

// requireCost checks and resets the counts.
func (c *meteredClient) requireCost(name string) {
	c.t.Helper()
	up, down := c.up.takePerMessage(), c.down.takePerMessage()
	c.t.Logf("%s: %d bytes up, %d down", name, up, down)
	require.Positive(c.t, down, name)
	require.LessOrEqual(c.t, max(up, down), int64(maxEditBytes), name)
}

// watch subscribes to the table boards, and returns a function that waits for the next entry.
func (c *meteredClient) watch(p kv.Pattern) func() kv.Entry {
	c.t.Helper()
	next, stop := iter.Pull2(must(c.Watch(testContext(c.t), "boards", p)))
	c.t.Cleanup(stop)
	c.reset()
	return func() kv.Entry {
		change, err, _ := next()
		require.NoError(c.t, err)
		return change.Entry
	}
}
