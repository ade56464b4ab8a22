package systemtest_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func natsPage() string { return string(must(os.ReadFile(inRepo("docs/operations/nats.md")))) }

// natsOptions reads a configuration file of the manual. It moves the server to free ports on loopback.
func natsOptions(t *testing.T, name, hubAddr string) *server.Options {
	t.Helper()
	text := regexp.MustCompile("(?s)`" + name + "`:\n\n```text\n(.*?)```").FindStringSubmatch(natsPage())[1]
	text = regexp.MustCompile(`listen: "[^"]*"`).ReplaceAllString(text, `listen: "127.0.0.1:-1"`)
	text = strings.NewReplacer("$KV_PASSWORD", "kv", "$LEAF_PASSWORD", "leaf", "$APP_PASSWORD", "app", "$HUB_URL", `"nats-leaf://leaf:leaf@`+hubAddr+`"`).Replace(text)
	options := new(server.Options)
	require.NoError(t, options.ProcessConfigString(text))
	options.NoSigs, options.NoLog, options.LeafNode.ReconnectInterval = true, true, 50*time.Millisecond
	options.LeafNode.NoAdvertise = true // or a leaf would learn the address of the hub, and get around a cut link
	options.AuthTimeout, options.LeafNode.AuthTimeout = testTimeout.Seconds(), testTimeout.Seconds()
	return options
}

func natsURL(s *server.Server, login string) string {
	return "nats://" + login + "@" + s.Addr().String()
}

// leafLink carries the connection of a leaf node to its hub, unless it is cut.
type leafLink struct {
	addr string

	mu    sync.Mutex
	isCut bool
	open  []net.Conn
	// numRestarts counts the restarts of a router on the way. The packets of older connections vanish.
	numRestarts atomic.Int64
}

func newLeafLink(t *testing.T, hubAddr string) *leafLink {
	t.Helper()
	listener := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	link := &leafLink{addr: listener.Addr().String()}
	var running sync.WaitGroup
	running.Go(func() {
		for leaf, err := listener.Accept(); err == nil; leaf, err = listener.Accept() {
			hub, err := new(net.Dialer).DialContext(t.Context(), "tcp", hubAddr)
			if err != nil {
				_ = leaf.Close()
				continue
			}
			link.update(func() { link.open = append(link.open, leaf, hub) })
			openedAfter := link.numRestarts.Load()
			running.Go(func() { _, _ = io.Copy(routedWriter{link, hub, openedAfter}, leaf) })
			running.Go(func() { _, _ = io.Copy(routedWriter{link, leaf, openedAfter}, hub) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		link.setCut(true)
		running.Wait()
	})
	return link
}

// routedWriter writes to a connection until the router restarts, and then discards all data without an error.
type routedWriter struct {
	link        *leafLink
	conn        net.Conn
	openedAfter int64
}

func (w routedWriter) Write(p []byte) (int, error) {
	if w.link.numRestarts.Load() != w.openedAfter {
		return len(p), nil
	}
	return w.conn.Write(p)
}

func (l *leafLink) setCut(to bool) { l.update(func() { l.isCut = to }) }

func (l *leafLink) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	if l.isCut {
		for _, conn := range l.open {
			_ = conn.Close()
		}
		l.open = nil
	}
}

func TestLeafNodesMergeAfterACutLinkAndARestart(t *testing.T) {
	t.Parallel()
	ctx, hub := testContext(t), startNATS(t, natsOptions(t, "hub.conf", ""))
	hubAddr := fmt.Sprint("127.0.0.1:", must(hub.Varz(nil)).LeafNode.Port)
	config := func(name string, s *server.Server) kvnode.Config {
		cfg := onDisk(t, name, t.TempDir())
		cfg.NATSURL, cfg.ReadyWait = natsURL(s, "kvnode:kv"), 300*time.Millisecond
		return cfg
	}
	office := open(t, config("office", hub))
	require.NoError(t, office.AwaitReady(ctx))
	must(office.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/count":"sum"}`)}))
	must(office.Put(ctx, "stock", oneKey("lamp", `{"count":100}`)))
	northLink, southLink := newLeafLink(t, hubAddr), newLeafLink(t, hubAddr)
	northConfig := config("north", startNATS(t, natsOptions(t, "leaf.conf", northLink.addr)))
	southConfig := config("south", startNATS(t, natsOptions(t, "leaf.conf", southLink.addr)))
	await(t, func() bool { return hub.NumLeafNodes() == 2 })
	north, south := open(t, northConfig), open(t, southConfig)
	awaitConverged(t, office, north, south)

	app := must(nats.Connect(natsURL(hub, "app:app"), nats.Timeout(testTimeout)))
	defer app.Close()
	heard := must(app.SubscribeSync(">"))
	publishing, stop := context.WithCancel(ctx)
	var publisher sync.WaitGroup
	defer publisher.Wait()
	defer stop()
	client := clientOf(t, office)
	publisher.Go(func() { _ = publishChanges(publishing, client, app, kv.SinceStart) })

	northLink.setCut(true)
	southLink.setCut(true)
	sell := func(at *kvnode.Node, count int) {
		seen := must(at.Get(ctx, "stock", "lamp"))
		var left int
		must(fmt.Sscanf(string(seen.Value), `{"count":%d}`, &left))
		must(at.Save(ctx, "stock", seen, fmt.Appendf(nil, `{"count":%d}`, left-count)))
	}
	for _, n := range []*kvnode.Node{office, north, south} {
		awaitStatus(t, n, func(s kvnode.Status) bool { return numConnected(s) == 1 })
	}
	sell(office, 1)
	sell(north, 2)
	sell(south, 4)
	closeNode(t, north)
	north = open(t, northConfig)
	require.NoError(t, north.AwaitReady(ctx))
	sell(north, 8)
	require.JSONEq(t, `{"count":90}`, string(must(north.Get(ctx, "stock", "lamp")).Value))

	northLink.setCut(false)
	southLink.setCut(false)
	awaitConverged(t, office, north, south)
	for _, n := range []*kvnode.Node{office, north, south} {
		require.JSONEq(t, `{"count":85}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
	}
	for last := ""; last != `{"count":85}`; {
		message := must(heard.NextMsgWithContext(ctx))
		require.Equal(t, "stock.changed lamp", message.Subject+" "+message.Header.Get("Key"), "another account hears nothing of the nodes")
		last = string(message.Data)
	}
}

func TestALeafNodeReconnectsAfterARouterHasRestarted(t *testing.T) {
	t.Parallel()
	ctx, hub := testContext(t), startNATS(t, natsOptions(t, "hub.conf", ""))
	link := newLeafLink(t, fmt.Sprint("127.0.0.1:", must(hub.Varz(nil)).LeafNode.Port))
	options := natsOptions(t, "leaf.conf", link.addr)

	// A ping queues behind the data, so the link must outlast the largest value at the slowest rate that the manual allows.
	const slowestBitsPerSecond = 2_000_000
	shortestWait := options.PingInterval * time.Duration(options.MaxPingsOut)
	require.Greater(t, shortestWait, time.Second*8*kv.MaxValueBytes/slowestBitsPerSecond)
	require.Less(t, shortestWait+options.PingInterval, time.Minute)

	options.LeafNode.PingInterval = options.PingInterval / testsize.Pick[time.Duration](25, 1)
	nodeAt := func(name string, s *server.Server) *kvnode.Node {
		cfg := onDisk(t, name, t.TempDir())
		cfg.NATSURL, cfg.ReadyWait = natsURL(s, "kvnode:kv"), 300*time.Millisecond
		return open(t, cfg)
	}
	office := nodeAt("office", hub)
	require.NoError(t, office.AwaitReady(ctx))
	must(office.CreateTable(ctx, "stock", kv.TableOptions{Ack: kv.AckLocal}))
	leaf := startNATS(t, options)
	await(t, func() bool { return hub.NumLeafNodes() == 1 })
	north := nodeAt("north", leaf)
	awaitConverged(t, office, north)

	link.numRestarts.Add(1)
	must(north.Put(ctx, "stock", oneKey("lamp", "7")))
	await(t, func() bool {
		e, err := office.Get(ctx, "stock", "lamp")
		return err == nil && string(e.Value) == "7"
	})
}

func numConnected(s kvnode.Status) (n int) {
	for _, m := range s.Members {
		if m.Connected {
			n++
		}
	}
	return n
}

func TestTheManualHasTheRecipeThatIsTested(t *testing.T) {
	t.Parallel()
	recipe := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(natsPage())[1]
	require.Contains(t, string(must(os.ReadFile("nats_leaf_test.go"))), recipe)
}

func publishChanges(ctx context.Context, client *rest.Client, conn *nats.Conn, since string) error {
	changes, err := client.Follow(ctx, "stock", kv.Pattern{}, since, 0)
	if err != nil {
		return err
	}
	for change, err := range changes {
		if err == nil && change.Mark == "" {
			header := nats.Header{"Key": {url.QueryEscape(change.Entry.Key)}}
			err = conn.PublishMsg(&nats.Msg{Subject: "stock.changed", Header: header, Data: change.Entry.Value})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
