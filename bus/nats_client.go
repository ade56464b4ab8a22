package bus

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// externalQueueLen is the capacity, in messages, of the channel between the connection to an
// external NATS and pump, which drains it as fast as it can.
const externalQueueLen = 64 << 10

// client is the NATS connection of one lane, to the embedded or an external server.
type client struct {
	lane     *lane
	external External
	// connect dials the server. It is called again if the connection is closed permanently.
	connect func(retry bool) (*nats.Conn, error)
	conn    atomic.Pointer[nats.Conn]
	subs    []*nats.Subscription
	status  connStatus
	arrived chan *nats.Msg // stays empty with an embedded server; see pipe
}

// openClient connects l and subscribes it.
func (n *NATS) openClient(l *lane) error {
	c := &client{lane: l, external: n.cfg.External}
	l.client = c
	url, options, queueLen := n.cfg.URL, append(n.externalOptions(&c.status), n.cfg.External.options()...), externalQueueLen
	if n.server != nil {
		options, queueLen = n.embeddedOptions(l), 0
	}
	c.arrived = make(chan *nats.Msg, queueLen)
	options = append(
		options,
		nats.Name("kvnode "+n.cfg.Name+" lane "+l.title),
		nats.NoEcho(),
		nats.MaxReconnects(-1),
		nats.IgnoreAuthErrorAbort(), // otherwise two equal authentication errors close the connection permanently
		// Do not buffer while disconnected: the sender gets an error and sends newer data later.
		nats.ReconnectBufSize(-1),
		nats.NoCallbacksAfterClientClose(),
		nats.DisconnectErrHandler(func(*nats.Conn, error) { l.lost() }),
		nats.ReconnectHandler(func(*nats.Conn) { l.lost() }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			c.status.record(err)
			if errors.Is(err, nats.ErrSlowConsumer) {
				l.lost()
			}
			n.reporter.connectionError(err)
		}),
	)
	c.connect = func(retry bool) (*nats.Conn, error) {
		return nats.Connect(url, append(slices.Clone(options), nats.RetryOnFailedConnect(retry), c.external.loginOption(retry))...)
	}
	// The embedded server is running, so a connection to it fails only by a timeout on a busy machine.
	conn, err := c.connect(n.cfg.Persist || n.server != nil)
	if errors.Is(err, errNoCredentialsFile) {
		return err
	}
	if err != nil {
		return fmt.Errorf("connect to NATS at %s: %w: %w; %s", Redact(url), ErrUnreachable, err, c.external.hint(err))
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

// externalOptions returns the options for an external server. They tolerate many unanswered pings,
// because pings queue behind the connection's data. monitorLanes detects dead connections instead.
func (n *NATS) externalOptions(v *connStatus) []nats.Option {
	return []nats.Option{
		nats.Timeout(2 * time.Second),
		nats.PingInterval(n.cfg.StaleAfter / pingsPerStale),
		nats.MaxPingsOutstanding(lenientPings),
		nats.FlusherTimeout(n.cfg.StaleAfter),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { v.record(err) }),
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

// open adopts conn and subscribes.
func (c *client) open(conn *nats.Conn) error {
	c.conn.Store(conn)
	if err := checkMaxPayload(conn); err != nil {
		return err
	}
	if err := c.subscribe(conn); err != nil {
		return err
	}
	if err := conn.LastError(); errors.Is(err, nats.ErrPermissionViolation) {
		c.status.record(err) // the error handler records it too, but possibly after the caller has checked
	}
	return nil
}

func checkMaxPayload(conn *nats.Conn) error {
	if limit := conn.MaxPayload(); conn.IsConnected() && limit < maxFrameLen {
		return fmt.Errorf("NATS accepts messages of at most %d bytes; set its max_payload to %d or more", limit, maxFrameLen)
	}
	return nil
}

// subscribe subscribes to this node's subjects, replacing earlier subscriptions. A refusal by the
// server is not returned; it is recorded in c.status.
func (c *client) subscribe(conn *nats.Conn) error {
	for _, old := range c.subs {
		_ = old.Unsubscribe() // its connection may already be closed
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
		return nil // the subscriptions are sent once the connection is up
	}
	// On a busy machine the server may confirm late, or the connection may break first. Neither is a failure:
	// the server still gets the subscriptions, which are sent again with each new connection.
	if err := conn.FlushTimeout(closeTimeout); err != nil && conn.IsClosed() {
		return fmt.Errorf("subscribe: %w", err)
	}
	return nil
}

// subscribeHeartbeats makes the other servers forward their heartbeats. The messages are discarded:
// they only serve to advance the routes' message counters, which monitorRoutes reads.
func (c *client) subscribeHeartbeats() error {
	if _, err := c.conn.Load().ChanSubscribe(c.lane.heartbeats, c.arrived); err != nil {
		return fmt.Errorf("subscribe %s: %w", c.lane.heartbeats, err)
	}
	return nil
}

// pump moves messages from the channel, which can only bound their number, to the inbox, which
// bounds their bytes.
func (c *client) pump() {
	for {
		select {
		case msg := <-c.arrived:
			c.lane.enqueue(msg.Data)
			c.lane.inbox.notify()
		case <-c.lane.done:
			return
		}
	}
}

func (c *client) publish(subject string, frame []byte) error {
	return c.conn.Load().Publish(subject, frame)
}

// drain waits up to closeTimeout for the server to receive everything that was published.
func (c *client) drain() error { return c.conn.Load().FlushTimeout(closeTimeout) }

func (c *client) disconnect() { c.conn.Load().Close() }
