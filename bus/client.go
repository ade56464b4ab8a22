package bus

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// arrivals is the room, in messages, between an external NATS and the pump, which empties it as fast as it can.
const arrivals = 64 << 10

// client connects a lane to its server, embedded or external.
type client struct {
	lane *lane
	// connect makes a connection; it is made anew if the server has closed it for good.
	connect func(retry bool) (*nats.Conn, error)
	conn    atomic.Pointer[nats.Conn]
	subs    []*nats.Subscription
	verdict verdict
	arrived chan *nats.Msg
}

// openClient connects l and subscribes it.
func (n *NATS) openClient(l *lane) error {
	c := &client{lane: l}
	l.client = c
	url, options, room := n.cfg.URL, append(n.externalOptions(&c.verdict), n.cfg.External.options()...), arrivals
	if n.server != nil {
		options, room = n.embeddedOptions(c), pipeArrivals
	}
	c.arrived = make(chan *nats.Msg, room)
	options = append(
		options,
		nats.Name("kvnode "+n.cfg.Name+" lane "+l.title),
		nats.NoEcho(),
		nats.MaxReconnects(-1),
		nats.IgnoreAuthErrorAbort(), // without it a server that refuses the same twice ends the connection for good
		nats.ReconnectBufSize(-1),   // what cannot be sent now is lost: the sender is told, and sends something newer later
		nats.NoCallbacksAfterClientClose(),
		nats.DisconnectErrHandler(func(*nats.Conn, error) { l.lost() }),
		nats.ReconnectHandler(func(*nats.Conn) { l.lost() }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			c.verdict.hear(err)
			if errors.Is(err, nats.ErrSlowConsumer) {
				l.lost()
			}
			n.watch.connectionError(err)
		}),
	)
	c.connect = func(retry bool) (*nats.Conn, error) {
		return nats.Connect(url, append(slices.Clone(options), nats.RetryOnFailedConnect(retry))...)
	}
	conn, err := c.connect(n.cfg.Persist)
	if err != nil {
		return fmt.Errorf("connect to NATS at %s: %w: %w; %s", Redact(url), ErrUnreachable, err, n.cfg.External.hint(err))
	}
	if n.server == nil {
		l.wg.Go(c.pump)
	}
	if err := c.open(conn); err != nil {
		l.close()
		return err
	}
	return nil
}

// externalOptions has patience with pings, which wait behind the data of their connection. What is dead is found by tendLanes.
func (n *NATS) externalOptions(v *verdict) []nats.Option {
	return []nats.Option{
		nats.Timeout(2 * time.Second),
		nats.PingInterval(n.cfg.StaleAfter / pingsInSilence),
		nats.MaxPingsOutstanding(patientPings),
		nats.FlusherTimeout(n.cfg.StaleAfter),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { v.hear(err) }),
		nats.ReconnectWait(250 * time.Millisecond),
		nats.ReconnectJitter(100*time.Millisecond, 100*time.Millisecond),
	}
}

// clients returns the connections of all lanes.
func (n *NATS) clients() (all []*client) {
	for _, l := range n.openLanes() {
		all = append(all, l.client)
	}
	return all
}

// open takes over conn and subscribes.
func (c *client) open(conn *nats.Conn) error {
	c.conn.Store(conn)
	if err := checkMaxPayload(conn); err != nil {
		return err
	}
	if err := c.subscribe(conn); err != nil {
		return err
	}
	if err := conn.LastError(); errors.Is(err, nats.ErrPermissionViolation) {
		c.verdict.hear(err) // the connection tells it too, but perhaps too late for whoever asks now
	}
	return nil
}

func checkMaxPayload(conn *nats.Conn) error {
	if limit := conn.MaxPayload(); conn.IsConnected() && limit < maxFrameLen {
		return fmt.Errorf("NATS takes messages of at most %d bytes; set its max_payload to %d or more", limit, maxFrameLen)
	}
	return nil
}

// subscribe asks for what is sent to this node, in place of earlier subscriptions. That the server refuses it is no error, but a verdict.
func (c *client) subscribe(conn *nats.Conn) error {
	for _, old := range c.subs {
		_ = old.Unsubscribe() // its connection may be gone, and the subscription with it
	}
	c.subs = nil
	for _, subject := range []string{c.lane.broadcast, c.lane.subjectOf(c.lane.self)} {
		sub, err := conn.ChanSubscribe(subject, c.arrived)
		if err != nil {
			return fmt.Errorf("subscribe %s: %w", subject, err)
		}
		c.subs = append(c.subs, sub)
	}
	if !conn.IsConnected() {
		return nil // the server hears of them when it is there
	}
	if err := conn.FlushTimeout(closeTimeout); err != nil {
		return fmt.Errorf("subscribe: %w", err)
	}
	return nil
}

// hearPulses makes the other servers send their pulses. This one counts what arrives, and that is all they are for.
func (c *client) hearPulses() error {
	if _, err := c.conn.Load().ChanSubscribe(c.lane.pulses, c.arrived); err != nil {
		return fmt.Errorf("subscribe %s: %w", c.lane.pulses, err)
	}
	return nil
}

// collect moves the messages that have arrived to the inbox, and reports whether there were any.
func (c *client) collect() (found bool) {
	for {
		select {
		case msg := <-c.arrived:
			if msg.Subject != c.lane.pulses {
				c.lane.keep(msg.Data)
				found = true
			}
		default:
			return found
		}
	}
}

// pump moves messages to the inbox, which is bounded in bytes where a channel can only count.
func (c *client) pump() {
	for {
		select {
		case msg := <-c.arrived:
			c.lane.keep(msg.Data)
			c.lane.inbox.ring()
		case <-c.lane.done:
			return
		}
	}
}

func (c *client) publish(subject string, frame []byte) error {
	return c.conn.Load().Publish(subject, frame)
}

// drain waits until the server has all that was published, for closeTimeout at most.
func (c *client) drain() error { return c.conn.Load().FlushTimeout(closeTimeout) }

func (c *client) hangUp() { c.conn.Load().Close() }
