package node

import (
	"context"
	"io"
	"sync"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

// HTTPAddr implements the method of kvnode.Node.
func (n *Node) HTTPAddr() string { return n.http.Addr }

// Drain implements the method of kvnode.Node.
func (n *Node) Drain() {
	if n.http.Server != nil {
		n.http.Server.Drain()
	}
	if n.redis.server != nil {
		n.redis.server.Drain()
	}
}

// prepareHTTP listens before the node joins its cluster, so that a start that fails on a busy port has
// no effect on other nodes. The port and its connections stay open during a restart in place.
func (n *Node) prepareHTTP() error {
	config := n.cfg.HTTP
	config.Store = n
	config.Logger, config.Users, config.TLS = n.cfg.Logger, n.credentials.Users, n.credentials.HTTP
	config.Memory, config.ReplayModule, config.Connections = n.memory, handlers.Replayer{Memory: n.memory}.Replay, n.connections
	config.Erasures = n.erasureVersion
	config.Metrics, config.Requests, config.Feed = n.Metrics.Handler(), n.Metrics.Requests(), currentFeeds{n}
	if n.cfg.Content.PlainTable != "" {
		config.PlainTable = currentPlainTable{n}
	}
	return n.http.Open(n.cfg.HTTPAddr, config)
}

// currentFeeds is the publisher of whichever incarnation is running.
type currentFeeds struct{ node *Node }

// Serve ends the feed together with the incarnation. Its replica then connects again.
func (f currentFeeds) Serve(ctx context.Context, client publisher.Client, req feed.Request, sink publisher.Sink) error {
	i := f.node.current.Load()
	if i == nil {
		return kv.ErrNotReady
	}
	ctx, cancel := context.WithCancel(ctx)
	var canceller sync.WaitGroup
	defer canceller.Wait()
	defer cancel()
	canceller.Go(func() {
		select {
		case <-i.engine.Done():
			cancel()
		case <-ctx.Done():
		}
	})
	return i.publisher.Serve(ctx, client, req, sink)
}

func (f currentFeeds) Sync(user, id string, s feed.Sync) error {
	if i := f.node.current.Load(); i != nil {
		return i.publisher.Sync(user, id, s)
	}
	return publisher.ErrNoFeed
}

func (f currentFeeds) Confirm(user, id string, deliveries []push.Delivery) {
	if i := f.node.current.Load(); i != nil {
		i.publisher.Confirm(user, id, deliveries)
	}
}

func (f currentFeeds) SendEntry(ctx context.Context, user, id string, r feed.EntryRequest, w io.Writer) error {
	if i := f.node.current.Load(); i != nil {
		return i.publisher.SendEntry(ctx, user, id, r, w)
	}
	return kv.ErrNotReady
}

func (f currentFeeds) OptionsOf(table string) kv.TableOptions {
	if i := f.node.current.Load(); i != nil {
		return i.publisher.OptionsOf(table)
	}
	return kv.TableOptions{}
}

// currentPlainTable is the table of the plain HTTP API in whichever incarnation is running.
type currentPlainTable struct{ node *Node }

func (p currentPlainTable) current() (valueio.PlainTable, error) {
	if i := p.node.current.Load(); i != nil {
		return i.contentLink.PlainTable(), nil
	}
	return nil, kv.ErrNotReady
}

func (p currentPlainTable) Name() string { return p.node.cfg.Content.PlainTable }

func (p currentPlainTable) Exists() bool {
	t, err := p.current()
	return err == nil && t.Exists()
}

func (p currentPlainTable) Open(ctx context.Context, key string) (valueio.Opened, error) {
	t, err := p.current()
	if err != nil {
		return valueio.Opened{}, err
	}
	return t.Open(ctx, key)
}

func (p currentPlainTable) Check(ctx context.Context, key string, holds valueio.Condition) error {
	t, err := p.current()
	if err != nil {
		return err
	}
	return t.Check(ctx, key, holds)
}

func (p currentPlainTable) Put(ctx context.Context, key string, value io.Reader, holds valueio.Condition) (existed bool, err error) {
	t, err := p.current()
	if err != nil {
		return false, err
	}
	return t.Put(ctx, key, value, holds)
}

func (p currentPlainTable) Delete(ctx context.Context, key string, holds valueio.Condition) (existed bool, err error) {
	t, err := p.current()
	if err != nil {
		return false, err
	}
	return t.Delete(ctx, key, holds)
}
