package readreplica

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/readreplica/internal/hedge"
	"github.com/kvnode/kvnode/rest"
)

var _ follower.Transport = (*cores)(nil)

// cores makes the clients of the cores. Each has one address, because a client that failed over could
// write at a core whose feed the replica does not follow.
type cores struct {
	// device is nil for another replica. loginMu is held while its login changes, and is taken before its locks.
	device  *device.Device
	loginMu sync.Mutex
	// replaceMu is held while a login is read and replaced, and is taken before loginMu.
	replaceMu sync.Mutex
	// hasOtherToken wakes adoptTokens, and stopAdopting ends it. Both are nil unless the replica is a device.
	hasOtherToken chan struct{}
	stopAdopting  func()
	// renewed is the last token that a device's function has given for the login of that time.
	renewed atomic.Pointer[string]
	// link repeats the unanswered requests of a device.
	link hedge.Link

	mu       sync.Mutex // guards the fields below
	cfg      Config     // only its login and its proxy are used
	question login.Question
	// current and bulk are clients of addr, the core that was last used. Either may be nil.
	addr          string
	current, bulk *rest.Client
}

func (c *cores) newClient(addr string) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.question == login.Required {
		return nil, errUnidentified
	}
	return rest.NewClientWith(c.clientConfig(c.cfg, addr))
}

func (c *cores) login() (Config, login.Question) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg, c.question
}

func (c *cores) setLogin(cfg Config, question login.Question) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
	c.cfg, c.question, c.current, c.bulk = cfg, question, nil, nil
}

// identifiedClient is client for a request that must not be sent under another user's login. field is current or bulk.
func (c *cores) identifiedClient(field **rest.Client, addr string) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.question == login.Required {
		return nil, errUnidentified
	}
	return c.clientLocked(field, addr)
}

// client returns the client of a core, and closes that of the previous one.
func (c *cores) client(addr string) (*rest.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clientLocked(&c.current, addr)
}

func (c *cores) clientLocked(field **rest.Client, addr string) (*rest.Client, error) {
	if c.addr != addr {
		c.closeLocked()
		c.addr, c.current, c.bulk = addr, nil, nil
	}
	if *field != nil {
		return *field, nil
	}
	var err error
	if *field, err = rest.NewClientWith(c.clientConfig(c.cfg, addr)); err == nil {
		(*field).MarkAsReplica()
	}
	return *field, err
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
	if c.bulk != nil {
		c.bulk.Close()
	}
}

// open gives each feed its own client, since most are only probes.
func (c *cores) open(ctx context.Context, addr string, r feed.Request) (io.ReadCloser, error) {
	if err := c.maybeIdentify(ctx, addr, login.Optional); err != nil {
		return nil, withAdvice(err)
	}
	client, err := c.newClient(addr)
	if err != nil {
		return nil, err
	}
	defer client.Close() // this leaves an open feed alone
	frames, err := client.OpenFeed(ctx, r)
	return frames, withAdvice(err)
}

func withAdvice(err error) error {
	if advice := adviceFor(err); advice != "" {
		return reword.As(fmt.Sprintf("%v (%s)", err, advice), err, follower.ErrMisconfigured)
	}
	return err
}

// adviceFor names the setting that may have caused an error of a feed, or returns "". The error also
// reaches the replica's clients, who must not take it for one of their own.
func adviceFor(err error) string {
	switch {
	case errors.Is(err, access.ErrUnauthenticated), errors.Is(err, rest.ErrCertificateRefused):
		return "this is the replica's own login: check its --follow-token-file, --follow-user or --follow-cert"
	case errors.Is(err, rest.ErrWantsTLS), errors.As(err, new(x509.UnknownAuthorityError)):
		return "give the replica the CA of the nodes with --follow-ca"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the node has no TLS: follow it without https:// and --follow-ca"
	case errors.Is(err, rest.ErrRedirected), errors.Is(err, rest.ErrBadAnswer) && errors.Is(err, rest.ErrFromProxy):
		return "check --follow and --follow-proxy, and whether the network has a captive portal"
	case errors.Is(err, rest.ErrBadAnswer):
		return "a replica follows a node's --http address, not its --route"
	}
	return ""
}

func (c *cores) sync(ctx context.Context, addr, feedID string, s feed.Sync) error {
	if err := c.maybeIdentify(ctx, addr, login.Required); err != nil {
		return err
	}
	client, err := c.identifiedClient(&c.current, addr)
	if err != nil {
		return err
	}
	if err = client.SyncFeed(ctx, feedID, s); errors.Is(err, rest.ErrNoResource) {
		return reword.As("the node does not know the feed: if this recurs, make the load balancer keep each client on one node", err)
	}
	return err
}
