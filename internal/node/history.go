package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/content/transport"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

const (
	historyPort = "history"
	// historyCallBytes is what a call counts in the transport's flow control: about a full page.
	historyCallBytes = 256 << 10
)

// historyLink connects an incarnation's history service to the other members. Its requests travel as the data of the
// transport that content tables use, on a port of their own. Until a table has a history, it only serves the locks of restores.
type historyLink struct {
	service *history.Service
	source  history.Engine
	inUse   <-chan struct{}
	bus     *bus.NATS
	memory  *memlimit.Limit

	mu        sync.Mutex // guards what follows
	transport *transport.Transport
	isClosed  bool
}

// historyOf returns the service that answers for a table's history.
func (n *Node) historyOf(ctx context.Context, table string) (*history.Service, error) {
	if _, err := n.Router.ErasingEngine(ctx, table); errors.Is(err, kv.ErrUnsupported) { // the table is strong
		return nil, kinds.RefuseHistory(table)
	}
	i, err := n.incarnation(ctx)
	if err != nil {
		return nil, err
	}
	return i.history.service, nil
}

func newHistoryLink(n *Node, i *incarnation) *historyLink {
	l := &historyLink{bus: i.bus, memory: n.memory}
	l.source, l.inUse = i.engine.HistorySource()
	l.service = history.NewService(history.Config{Name: n.cfg.Name, Engine: l.source, Call: l.call, Owner: n.ownerOf})
	return l
}

// run returns when the engine has stopped.
func (l *historyLink) run(e *engine.Engine) {
	defer l.close()
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() {
		if l.awaitUse(ctx, e) {
			l.service.Run(ctx)
		}
	})
	<-e.Done()
	cancel()
	tasks.Wait()
}

func (l *historyLink) awaitUse(ctx context.Context, e *engine.Engine) bool {
	for e.AwaitReady(ctx) != nil {
		if !wait.Sleep(ctx, engine.TickInterval) {
			return false
		}
	}
	_, _ = l.open() // each call tries again
	if hasHistories := l.service.Start(); hasHistories {
		return true
	}
	select {
	case <-l.inUse:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l *historyLink) open() (*transport.Transport, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed {
		return nil, kv.ErrClosed
	}
	if l.transport != nil {
		return l.transport, nil
	}
	port, err := l.bus.Port(historyPort)
	if err != nil {
		return nil, fmt.Errorf("network of histories: %w", err)
	}
	t := transport.New(transport.Config{
		Send:        func(id string, payload []byte) error { return port.Send(id, bus.LaneBulk, payload) },
		IsConnected: l.isConnected, Serve: l.serve, Memory: l.memory,
	})
	l.transport = t
	port.Listen(func(from string, _ int, payload []byte) { t.Receive(from, payload) })
	return t, nil
}

func (l *historyLink) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosed = true
	if l.transport != nil {
		l.transport.Close()
	}
}

func (l *historyLink) isConnected(id string) bool {
	return slices.ContainsFunc(l.source.Members(), func(m source.Member) bool { return m.ID == id && m.IsConnected })
}

func (l *historyLink) call(ctx context.Context, id string, request []byte) ([]byte, error) {
	t, err := l.open()
	if err != nil {
		return nil, err
	}
	response, err := t.Call(ctx, id, content.Request{Size: historyCallBytes, Data: request})
	if response.Error != "" {
		return nil, errors.New(response.Error)
	}
	return response.Data, err
}

func (l *historyLink) serve(ctx context.Context, r content.Request) content.Response {
	answer, err := l.service.Serve(ctx, r.Data)
	if err != nil {
		return content.Response{Error: err.Error()}
	}
	return content.Response{Data: answer}
}
