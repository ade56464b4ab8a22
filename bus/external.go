package bus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// tendInterval is the pause between looks at the connections to an external NATS.
	tendInterval = time.Second
	// pardon is how long the server must not have refused anything, while all of it is tried again, before a node counts as let in.
	pardon = 3 * tendInterval
)

// Health returns nil while the network carries what is sent. With an external NATS it says what is wrong: [ErrUnreachable], or [ErrRefused] where the server
// does not let the node in, or refuses what it needs. The node goes on trying. An embedded server is always well; who can be reached is another question.
func (n *NATS) Health() error {
	if n.server != nil {
		return nil
	}
	for _, c := range n.clients() {
		if err := c.health(); err != nil {
			return fmt.Errorf("external NATS %s: %w", Redact(n.cfg.URL), err)
		}
	}
	return nil
}

// tendLanes keeps the lanes connected to an external NATS, and tells when they are not, until ctx ends.
func (n *NATS) tendLanes(ctx context.Context) {
	ticker := time.NewTicker(tendInterval)
	defer ticker.Stop()
	var heard uint64
	var silence time.Duration
	well := true
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		now := uint64(0)
		for _, c := range n.clients() {
			now += c.conn.Load().Stats().InMsgs // parts of payloads too
		}
		if silence += tendInterval; now != heard {
			heard, silence = now, 0
		}
		var wg sync.WaitGroup
		for _, c := range n.clients() {
			wg.Go(func() { c.tend(ctx, silence, n.cfg.StaleAfter) }) // a dead connection takes its time to show
		}
		wg.Wait()
		err := n.Health()
		switch {
		case err != nil:
			n.watch.tell(err)
		case !well:
			n.cfg.Logger.Info("the external NATS carries what is sent again", "node", n.cfg.Name)
		}
		well = err == nil
	}
}

// verdict is what an external server thinks of a lane.
type verdict struct {
	mu      sync.Mutex // guards what follows
	refused error      // what it has refused, nil if nothing
	at      time.Time  // when it did so last
	away    error      // the last error of another kind: why the connection does not stand, if it does not
}

// hear notes an error of the connection.
func (v *verdict) hear(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if errors.Is(err, nats.ErrPermissionViolation) {
		v.refused, v.at = err, time.Now()
	} else {
		v.away = err
	}
}

func (v *verdict) get() (refused, away error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.refused != nil && time.Since(v.at) > pardon {
		v.refused = nil
	}
	return v.refused, v.away
}

func (c *client) health() error {
	conn := c.conn.Load()
	refused, away := c.verdict.get()
	switch {
	case refused != nil:
		return fmt.Errorf("%w: %w; allow its user to publish and to subscribe to %s>", ErrRefused, refused, c.lane.prefix)
	case conn.IsConnected():
		return checkMaxPayload(conn)
	case isRefusal(away):
		return fmt.Errorf("%w: %w; check the user and the password in its URL, or the credentials file", ErrRefused, away)
	case away == nil:
		return ErrUnreachable
	default:
		return fmt.Errorf("%w: %w", ErrUnreachable, away)
	}
}

// isRefusal says whether a server did not let the node in.
func isRefusal(err error) bool {
	for _, refusal := range []error{nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrAccountAuthExpired} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}

// tend replaces a connection that was closed for good, as some errors of the server do, tries again what was refused, and breaks a connection on which
// nothing comes: it may be dead, and nobody said so.
func (c *client) tend(ctx context.Context, silence, patience time.Duration) {
	conn := c.conn.Load()
	refused, _ := c.verdict.get()
	var err error
	switch {
	case conn.IsClosed():
		err = c.reopen()
	case !conn.IsConnected():
	case refused != nil:
		err = c.subscribe(conn)
	case silence >= patience:
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if conn.FlushWithContext(ctx) != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = conn.ForceReconnect()
		}
	}
	if err != nil {
		c.lane.logger.Debug("nats connection", "lane", c.lane.title, "error", err)
	}
}

func (c *client) reopen() error {
	conn, err := c.connect(true)
	if err != nil {
		return err
	}
	c.conn.Store(conn)
	c.lane.lost()
	return c.subscribe(conn)
}
