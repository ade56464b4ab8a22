package readreplica

import (
	"context"
	"io"
	"sync"

	"github.com/kvnode/kvnode/internal/feed"
	"github.com/kvnode/kvnode/internal/feed/follower"
	"github.com/kvnode/kvnode/rest"
)

var _ follower.Transport = (*cores)(nil)

// cores makes the clients of the cores. Each has one address, because a client that failed over could
// write at a core whose feed the replica does not follow.
type cores struct {
	mu  sync.Mutex // guards the fields below
	cfg Config     // only its login is used
	// current is the client of addr, the core that was last used. It may be nil.
	addr    string
	current *rest.Client
}

func (c *cores) newClient(addr string) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return rest.NewClientWith(c.cfg.client(addr))
}

func (c *cores) setLogin(cfg Config) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
	c.cfg, c.current = cfg, nil
}

// client returns the client of a core, and closes that of the previous one.
func (c *cores) client(addr string) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.addr == addr {
		return c.current, nil
	}
	c.closeLocked()
	var err error
	c.addr = addr
	c.current, err = rest.NewClientWith(c.cfg.client(addr))
	return c.current, err
}

func (c *cores) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

func (c *cores) closeLocked() {
	if c.current != nil {
		c.current.Close()
	}
}

// Open implements follower.Transport. A feed has its own client, since most are only probes.
func (c *cores) Open(ctx context.Context, addr string, r feed.Request) (io.ReadCloser, error) {
	client, err := c.newClient(addr)
	if err != nil {
		return nil, err
	}
	defer client.Close() // this leaves an open feed alone
	return client.OpenFeed(ctx, r)
}

// Sync implements follower.Transport.
func (c *cores) Sync(ctx context.Context, addr, feedID string, s feed.Sync) error {
	client, err := c.client(addr)
	if err != nil {
		return err
	}
	return client.SyncFeed(ctx, feedID, s)
}
