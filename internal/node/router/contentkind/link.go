package contentkind

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/content/transport"
	"github.com/kvnode/kvnode/kv"
)

const (
	// portName names the port of the bus on which chunks travel.
	portName = "content"
	// retryInterval is the time between two attempts to start, or to create the plain table.
	retryInterval = time.Second
)

// Link connects the content tables to the bus and the engine of one incarnation of the node.
type Link struct {
	// Started is when the incarnation began.
	Started time.Time

	kind   *Kind
	bus    *bus.NATS
	engine *engine.Engine
	source source.Engine
	// hasChunks is closed once the node has fetched the chunks that it needs to be ready, and isReady
	// once it has also tried to create the plain table.
	hasChunks, isReady chan struct{}

	node     atomic.Pointer[content.Node] // nil until start has succeeded
	startErr atomic.Pointer[error]
	// clearances checks whether members may be forgotten.
	clearances *clearances

	mu        sync.Mutex // held during start; guards transport
	transport *transport.Transport
}

// Connect returns the link for a new incarnation. The caller must call [Link.Run].
func (k *Kind) Connect(b *bus.NATS, e *engine.Engine) *Link {
	l := &Link{kind: k, bus: b, engine: e, source: engine.ContentSource(e), hasChunks: make(chan struct{}), isReady: make(chan struct{})}
	l.Started, l.clearances = time.Now(), newClearances(l.source.Members)
	k.link.Store(l)
	return l
}

// Run does the background work of content tables, and returns when the engine has stopped.
func (l *Link) Run() {
	defer l.kind.cfg.Memory.Track(memlimit.Caches, l.parkedBytes)()
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() { l.maintain(ctx) })
	tasks.Go(func() { l.serveClearances(ctx) })
	tasks.Go(func() {
		if l.awaitEngine(ctx) {
			l.fetchFirstChunks(ctx)
			l.createPlainTable(ctx)
		}
	})
	<-l.engine.Done()
	cancel()
	tasks.Wait()
	l.mu.Lock()
	t := l.transport
	l.mu.Unlock()
	if t != nil {
		t.Close()
	}
}

func (l *Link) parkedBytes() int64 {
	if n := l.node.Load(); n != nil {
		return n.ParkedBytes()
	}
	return 0
}

// maintain answers other members as soon as there are content tables. It starts collection, repair
// and scrub once the node has caught up.
func (l *Link) maintain(ctx context.Context) {
	if l.await(ctx, l.source.InUse()) != nil {
		return
	}
	l.retry(ctx, func() error {
		_, err := l.start()
		return err
	})
	if n := l.node.Load(); n != nil && l.await(ctx, l.hasChunks) == nil {
		n.Run(ctx, l.kind.cfg.Interval, l.kind.cfg.ScrubPeriod)
	}
}

// retry calls try until it succeeds or ctx is done, and raises an alarm for each new error.
func (l *Link) retry(ctx context.Context, try func() error) {
	last := ""
	for ctx.Err() == nil {
		switch err := try(); {
		case err == nil, isClosed(l.engine.Done()):
			return
		case err.Error() != last:
			last = err.Error()
			l.kind.cfg.Alarm(err)
		}
		_ = content.Goroutines{}.Sleep(ctx, retryInterval)
	}
}

func (l *Link) awaitEngine(ctx context.Context) bool {
	for {
		if err := l.engine.AwaitReady(ctx); !errors.Is(err, kv.ErrNotReady) || ctx.Err() != nil {
			return err == nil
		}
	}
}

// needsChunks reports whether the node must fetch its chunks before it is ready. Without a disk it
// starts with none, so a rolling restart would otherwise lose them all.
func (l *Link) needsChunks() bool { return l.kind.cfg.DataDir == "" && l.source.IsInUse() }

func (l *Link) fetchFirstChunks(ctx context.Context) {
	defer close(l.hasChunks)
	if !l.needsChunks() {
		return
	}
	l.retry(ctx, func() error {
		n, err := l.start()
		if err != nil {
			return err
		}
		if err := n.Repair(ctx); err != nil {
			return fmt.Errorf("the node is not ready until it has fetched its chunks, and keeps trying: %w", err)
		}
		return nil
	})
}

// Ready reports whether the engine is ready, and content tables do not keep the node waiting.
func (l *Link) Ready() bool {
	return l.engine.Ready() && (isClosed(l.isReady) || l.kind.cfg.PlainTable == "" && !l.needsChunks())
}

// AwaitReady waits until Ready is true. Its errors are those of the engine's AwaitReady.
func (l *Link) AwaitReady(ctx context.Context) error {
	if err := l.engine.AwaitReady(ctx); err != nil || l.Ready() {
		return err
	}
	return l.await(ctx, l.isReady)
}

func (l *Link) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-l.engine.Done():
		return kv.ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", kv.ErrNotReady, ctx.Err())
	}
}

// start returns the node of package content. It opens the port and the store if necessary.
func (l *Link) start() (*content.Node, error) {
	if n := l.node.Load(); n != nil {
		return n, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if isClosed(l.engine.Done()) {
		return nil, kv.ErrClosed
	}
	if err := l.startLocked(); err != nil {
		l.startErr.Store(&err)
		return nil, reword.As(err.Error(), kv.ErrNotReady)
	}
	return l.node.Load(), nil
}

// startLocked opens the port first, so that other members learn at once if the store is unusable.
func (l *Link) startLocked() error {
	if l.transport == nil {
		port, err := l.bus.Port(portName)
		if err != nil {
			return fmt.Errorf("network of content tables: %w", err)
		}
		t := transport.New(transport.Config{
			Send:        func(id string, payload []byte) error { return port.Send(id, bus.LaneBulk, payload) },
			IsConnected: l.isConnected, Serve: l.serve, Memory: l.kind.cfg.Memory,
		})
		l.transport = t
		port.Listen(func(from string, _ int, payload []byte) { t.Receive(from, payload) })
	}
	k := l.kind
	store, err := k.openStore()
	if err == nil {
		l.node.CompareAndSwap(nil, content.NewNode(content.Config{
			Name: k.cfg.Name, Store: store, Cluster: l.source, Network: l.transport, Scheduler: content.Goroutines{}, Counters: &k.Counters,
			HasLostKeys: k.cfg.HasLostKeys, Key: k.key, Grace: k.cfg.Grace, ReplaceAfter: 2 * k.cfg.Interval, BytesPerSecond: k.cfg.BytesPerSecond,
			HasMarker: l.source.HasMarker, Alarm: k.cfg.Alarm, Memory: k.cfg.Memory, EvictableBytes: l.engine.EvictableBytes,
		}))
	}
	return err
}

func (l *Link) isConnected(id string) bool {
	return slices.ContainsFunc(l.source.Members(), func(m source.Member) bool { return m.ID == id && m.IsConnected })
}

func (l *Link) serve(ctx context.Context, r content.Request) content.Response {
	defer func() {
		if isClosed(l.engine.Done()) {
			<-ctx.Done() // the transport then drops the response, and the caller sees this node go down
		}
	}()
	n, err := l.start()
	if err != nil {
		return content.Response{Error: err.Error()}
	}
	return n.Serve(ctx, r)
}

// Status describes this node's chunk store, or returns nil if there is none. It never waits.
func (l *Link) Status() *kv.ContentStatus {
	switch n, err := l.node.Load(), l.startErr.Load(); {
	case n != nil:
		return new(n.Status())
	case err != nil:
		return &kv.ContentStatus{Name: l.kind.cfg.Name, Error: (*err).Error()}
	case l.source.IsInUse():
		return &kv.ContentStatus{Name: l.kind.cfg.Name, Repairing: true}
	}
	return nil
}

// Leave hands off all chunks, and reports whether the node may leave the cluster permanently.
func (l *Link) Leave(ctx context.Context) bool {
	if !l.source.IsInUse() {
		return true
	}
	n, err := l.start()
	if err == nil {
		err = n.Leave(ctx)
	}
	if err != nil {
		l.kind.cfg.Alarm(fmt.Errorf("the node stays a member, because it could not hand off its chunks: %w; see 'kvnode content check' before you forget it",
			cmp.Or(context.Cause(ctx), err)))
	}
	return err == nil
}

// tableNames lists the content tables that have not lost their names.
func (l *Link) tableNames() (names []string) {
	for _, t := range l.source.Tables() {
		if l.kind.Has(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (l *Link) describe(ctx context.Context, table string) (kv.TableInfo, error) {
	info, err := l.engine.Table(ctx, table)
	return l.withChunkBytes(ctx, info), err
}

func (l *Link) withChunkBytes(ctx context.Context, info kv.TableInfo) kv.TableInfo {
	if n := l.node.Load(); n != nil && info.Keys > 0 {
		size := n.TableSize(ctx, info.Name, info.Keys)
		info.Bytes, info.TotalBytes = info.Bytes+size.Local, info.Bytes+size.Total
	}
	return info
}
