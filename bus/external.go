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
	// monitorInterval is how often the connections to an external NATS are checked.
	monitorInterval = time.Second
	// refusalExpiry is how long a permission violation counts against a connection. Whatever was
	// refused is retried meanwhile, so the record expires only once the server stops refusing.
	refusalExpiry = 3 * monitorInterval
)

// Health reports whether the node can use an external NATS. It returns nil, [ErrUnreachable], or
// [ErrRefused] if the server rejects the login or denies a permission. The node keeps retrying in
// either case. With an embedded server it always returns nil, whether or not peers are reachable.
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

// monitorLanes keeps the lanes connected to an external NATS and reports failures, until ctx is
// done.
func (n *NATS) monitorLanes(ctx context.Context) {
	ticker := time.NewTicker(monitorInterval)
	defer ticker.Stop()
	var heard uint64
	var silence time.Duration
	healthy := true
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		now := uint64(0)
		for _, c := range n.clients() {
			now += c.conn.Load().Stats().InMsgs // includes fragments
		}
		if silence += monitorInterval; now != heard {
			heard, silence = now, 0
		}
		var wg sync.WaitGroup
		for _, c := range n.clients() {
			// Concurrently: detecting a dead connection is slow.
			wg.Go(func() { c.repair(ctx, silence, n.cfg.StaleAfter) })
		}
		wg.Wait()
		err := n.Health()
		switch {
		case err != nil:
			n.reporter.post(err)
		case !healthy:
			n.cfg.Logger.Info("the external NATS carries what is sent again", "node", n.cfg.Name)
		}
		healthy = err == nil
	}
}

// connStatus records the latest errors of a lane's connection to an external server.
type connStatus struct {
	mu      sync.Mutex // guards what follows
	refused error      // the latest permission violation, or nil
	at      time.Time  // when it occurred
	connErr error      // the latest other error, which explains a lost connection
}

// record notes an error of the connection.
func (v *connStatus) record(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if errors.Is(err, nats.ErrPermissionViolation) {
		v.refused, v.at = err, time.Now()
	} else {
		v.connErr = err
	}
}

func (v *connStatus) get() (refused, connErr error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.refused != nil && time.Since(v.at) > refusalExpiry {
		v.refused = nil
	}
	return v.refused, v.connErr
}

func (c *client) health() error {
	conn := c.conn.Load()
	refused, connErr := c.status.get()
	switch {
	case refused != nil:
		return fmt.Errorf("%w: %w; allow its user to publish and to subscribe to %s>", ErrRefused, refused, c.lane.prefix)
	case conn.IsConnected():
		return checkMaxPayload(conn)
	case isRefusal(connErr):
		return fmt.Errorf("%w: %w; check the user and the password in its URL, or the credentials file", ErrRefused, connErr)
	case connErr == nil:
		return ErrUnreachable
	default:
		return fmt.Errorf("%w: %w", ErrUnreachable, connErr)
	}
}

// isRefusal reports whether err means that the server rejected the login.
func isRefusal(err error) bool {
	for _, refusal := range []error{nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrAccountAuthExpired} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}

// repair reopens a connection that was closed permanently, which some server errors cause, and
// retries refused subscriptions. If nothing has arrived for staleAfter, it pings the server and
// reconnects unless that is answered: the connection may have died silently.
func (c *client) repair(ctx context.Context, silence, staleAfter time.Duration) {
	conn := c.conn.Load()
	refused, _ := c.status.get()
	var err error
	switch {
	case conn.IsClosed():
		err = c.reopen()
	case !conn.IsConnected():
	case refused != nil:
		err = c.subscribe(conn)
	case silence >= staleAfter:
		ctx, cancel := context.WithTimeout(ctx, staleAfter)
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
