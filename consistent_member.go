package kvnode

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

// A cluster that has no consistent tables pays nothing for them. A node opens their store and their
// ports when the catalogue invites it, or when it finds such a store.

const (
	// consistentFolder is where the data directory has the consistent tables. They do not share the
	// engine's store: that is set aside or written anew from memory, and a voter must forget nothing.
	consistentFolder = "consistent"
	// The ports of the bus that they use.
	consistentFrames = "strong"
	consistentHellos = "strong-hello"

	// censusInterval is the pause between two comparisons of the catalogue with the consistent tables.
	censusInterval = 250 * time.Millisecond
	// wakePause is that between two tries to open a store or the ports.
	wakePause = time.Second
)

func (n *Node) newSlot() *member.Slot {
	cfg := member.Config{Name: n.cfg.Name, Logger: n.cfg.Logger.With("node", n.cfg.Name), Alarm: n.alarmOfConsistent}
	if n.cfg.DataDir != "" {
		cfg.Dir = filepath.Join(n.cfg.DataDir, consistentFolder)
	}
	return member.NewSlot(cfg)
}

func (n *Node) alarmOfConsistent(err error) {
	n.event(engine.Event{Kind: engine.EventAlarm, Err: fmt.Errorf("consistent tables: %w", err)})
}

// HasConsistentTables reports whether the cluster may have consistent tables; see [kv.Discerner].
func (n *Node) HasConsistentTables() bool {
	i := n.peek()
	return i == nil || !i.engine.Ready() || n.hasConsistent(i.engine)
}

func (n *Node) hasConsistent(e *engine.Engine) bool {
	return isClosed(e.Invited()) || isClosed(n.consistent.Wanted())
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// member returns nil in a cluster where nobody has asked for a consistent table.
func (n *Node) member(ctx context.Context) (*member.Member, error) {
	if m := n.consistent.Member(); m != nil && m.IsFounded() {
		return m, nil
	}
	e, err := n.readyEngine(ctx)
	if err != nil || !n.hasConsistent(e) {
		return nil, err
	}
	return n.wake(e)
}

// wake returns the member, which knows what the catalogue knows.
func (n *Node) wake(e *engine.Engine) (*member.Member, error) {
	n.consistent.Recall(e.Censuses())
	m, err := n.consistent.Wake()
	if err != nil && !errors.Is(err, kv.ErrClosed) {
		return nil, &member.ExplainedError{Text: err.Error(), As: []error{ErrNotReady}}
	}
	return m, err
}

// consistentPorts are those of one incarnation.
type consistentPorts struct{ frames, hellos member.Port }

// attach opens what is not open yet, and puts a slot that is awake on it.
func (p *consistentPorts) attach(i *incarnation, slot *member.Slot) error {
	if slot.Member() == nil || p.hellos != nil {
		return nil
	}
	open := func(port *member.Port, name string) error {
		opened, err := i.bus.Port(name)
		if err != nil {
			return fmt.Errorf("network of consistent tables: %w", err)
		}
		*port = directPort{opened}
		return nil
	}
	if p.frames == nil {
		if err := open(&p.frames, consistentFrames); err != nil {
			return err
		}
	}
	if err := open(&p.hellos, consistentHellos); err != nil {
		return err
	}
	slot.Attach(p.frames, p.hellos)
	return nil
}

// directPort has its frames passed on by the goroutine that has read them, which saves waking another. While the member is
// busy they wait in the server.
type directPort struct{ *bus.Port }

func (p directPort) Listen(receive bus.Receiver) {
	p.ListenDirect(func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) })
}

// mindConsistent wakes the member when it is needed, and then keeps the catalogue in step with it, until the engine ends.
func (n *Node) mindConsistent(i *incarnation) {
	select {
	case <-i.engine.Invited():
	case <-n.consistent.Wanted():
	case <-i.engine.Done():
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	i.chores.Go(func() {
		defer cancel()
		<-i.engine.Done()
	})
	var last string
	for pause := time.Duration(0); ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		m, err := n.wake(i.engine)
		if err == nil {
			err = i.ports.attach(i, n.consistent)
		}
		switch pause = wakePause; {
		case err == nil:
			pause = censusInterval
			n.compareCensus(ctx, i.engine, m)
		case err.Error() != last && !errors.Is(err, kv.ErrClosed):
			last = err.Error()
			n.alarmOfConsistent(err)
		}
	}
}
