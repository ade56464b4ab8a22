package strongkind

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

const (
	// framesPort and greetingsPort name the two ports of the bus that strong tables use.
	framesPort    = "strong"
	greetingsPort = "strong-hello"
	// shardsPort is opened with the first sharded table.
	shardsPort = "strong-shards"

	// syncInterval is the time between two comparisons of the table directory with the strong tables.
	syncInterval = 250 * time.Millisecond
	// startRetryInterval is the time between two attempts to open the store or the ports.
	startRetryInterval = time.Second
)

// Member returns the running member, and starts it if necessary. Both results are nil in a cluster
// where nobody has asked for a strong table.
func (k *Kind) Member(ctx context.Context) (*member.Member, error) {
	if m := k.slot.Member(); m != nil && m.IsFounded() {
		return m, nil
	}
	e, err := router.ReadyEngine(ctx, k.host)
	if err != nil || !k.InUse(e) {
		return nil, err
	}
	return k.start(e)
}

// start gives the member the catalogue's table directories and sites, and starts it unless it is running.
func (k *Kind) start(e *engine.Engine) (*member.Member, error) {
	k.LoadDirectories(e)
	k.noteSites(e)
	m, err := k.slot.Wake()
	if err != nil && !errors.Is(err, kv.ErrClosed) {
		return nil, reword.As(err.Error(), kv.ErrNotReady)
	}
	return m, err
}

// Link connects the strong tables to the bus and the engine of one incarnation of the node.
type Link struct {
	kind                      *Kind
	bus                       *bus.NATS
	frames, greetings, shards member.Port
}

// Connect returns a link to a new bus. If the member is already running, it moves to that bus at once.
func (k *Kind) Connect(b *bus.NATS) (*Link, error) {
	l := &Link{kind: k, bus: b}
	return l, l.attach()
}

// attach opens the ports that are not open yet and hands them to the member, if that is running.
func (l *Link) attach() error {
	slot := l.kind.slot
	if slot.Member() != nil && l.greetings == nil {
		if err := l.open(&l.frames, framesPort); err != nil {
			return err
		}
		if err := l.open(&l.greetings, greetingsPort); err != nil {
			return err
		}
		slot.Attach(l.frames, l.greetings)
	}
	if slot.HasShards() && l.shards == nil {
		if err := l.open(&l.shards, shardsPort); err != nil {
			return err
		}
		slot.AttachShardPort(l.shards)
	}
	return nil
}

func (l *Link) open(port *member.Port, name string) error {
	if *port != nil {
		return nil
	}
	opened, err := l.bus.Port(name)
	if err != nil {
		return fmt.Errorf("network of strong tables: %w", err)
	}
	*port = directPort{opened}
	return nil
}

// Run starts the member once it is needed, and from then on keeps the engine's catalogue in step with
// it. It returns when the engine stops.
func (l *Link) Run(e *engine.Engine) {
	k := l.kind
	select {
	case <-e.Invited():
	case <-k.slot.Wanted():
	case <-e.Done():
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var canceller sync.WaitGroup
	defer canceller.Wait()
	canceller.Go(func() {
		defer cancel()
		<-e.Done()
	})
	var lastAlarm string
	for pause := time.Duration(0); ; {
		if !wait.Sleep(ctx, pause) {
			return
		}
		m, err := k.start(e)
		if err == nil {
			err = l.attach()
		}
		switch pause = startRetryInterval; {
		case err == nil:
			pause = syncInterval
			k.syncDirectory(ctx, e, m)
		case err.Error() != lastAlarm && !errors.Is(err, kv.ErrClosed):
			lastAlarm = err.Error()
			k.alarm(err)
		}
	}
}

// directPort delivers frames on the goroutine that read them, which saves a goroutine switch. While the
// member is busy, further frames wait in the NATS server.
type directPort struct{ *bus.Port }

func (p directPort) Listen(receive bus.Receiver) {
	p.ListenDirect(func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) })
}
