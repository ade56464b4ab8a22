package plain

import (
	"context"
	"slices"
	"time"
)

// spareDialTime is how long a dial goes on after its request has ended.
const spareDialTime = 30 * time.Second

// dialling is a connection that is being made.
type dialling struct {
	era    uint64
	cancel context.CancelFunc
	done   chan struct{} // closed when what follows is set
	line   *line
	err    error
}

// dial connects. If ctx ends first, the connection is made for a later request: otherwise a caller
// whose deadlines are shorter than a handshake would never get one.
func (c *Client) dial(ctx context.Context, era uint64) (*line, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &dialling{era: era, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		defer cancel()
		conn, err := c.Dial(lasting)
		if err == nil {
			d.line, err = newLine(c, conn, era)
		}
		d.err = err
	}()
	select {
	case <-d.done:
		return d.line, d.err
	case <-ctx.Done():
		go c.adopt(d)
		return nil, ctx.Err()
	}
}

// adopt waits for a dial in the place of its request.
func (c *Client) adopt(d *dialling) {
	defer time.AfterFunc(spareDialTime, d.cancel).Stop()
	c.addSpare(d)
	defer c.removeSpare(d)
	<-d.done
	if d.err == nil && !c.keep(d.line) {
		d.line.close()
	}
}

// addSpare cancels a dial whose connection would not be kept.
func (c *Client) addSpare(d *dialling) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spare) == MaxIdle || d.era != c.era.Load() {
		d.cancel()
		return
	}
	c.spare = append(c.spare, d)
}

func (c *Client) removeSpare(d *dialling) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spare = slices.DeleteFunc(c.spare, func(other *dialling) bool { return other == d })
}
