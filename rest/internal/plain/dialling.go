package plain

import (
	"context"
	"slices"
	"time"
)

// orphanDialTimeout is how long a dial goes on after its request has ended.
const orphanDialTimeout = 30 * time.Second

// pendingDial is a connection that is being made.
type pendingDial struct {
	generation uint64
	cancel     context.CancelFunc
	done       chan struct{} // closed when what follows is set
	conn       *clientConn
	err        error
}

// dial connects. If ctx ends first, the connection is made for a later request: otherwise a caller
// whose deadlines are shorter than a handshake would never get one.
func (c *Client) dial(ctx context.Context, generation uint64) (*clientConn, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &pendingDial{generation: generation, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		defer cancel()
		conn, err := c.Dial(lasting)
		if err == nil {
			d.conn, err = newClientConn(c, conn, generation)
		}
		d.err = err
	}()
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		go c.adopt(d)
		return nil, ctx.Err()
	}
}

// adopt waits for a dial in the place of its request.
func (c *Client) adopt(d *pendingDial) {
	defer time.AfterFunc(orphanDialTimeout, d.cancel).Stop()
	c.addOrphan(d)
	defer c.removeOrphan(d)
	<-d.done
	if d.err == nil && !c.putIdle(d.conn) {
		d.conn.close()
	}
}

// addOrphan cancels a dial whose connection would not be kept.
func (c *Client) addOrphan(d *pendingDial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.orphans) == MaxIdle || d.generation != c.generation.Load() {
		d.cancel()
		return
	}
	c.orphans = append(c.orphans, d)
}

func (c *Client) removeOrphan(d *pendingDial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orphans = slices.DeleteFunc(c.orphans, func(other *pendingDial) bool { return other == d })
}
