package rest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// watchdog cancels a request whose node is frozen or unreachable. The connection alone cannot show
// that: the kernel keeps it open for a stopped process, and a live node may be silent for a long
// time, as during a count or before a backup. So once no byte has moved for ClientConfig.Patience,
// the watchdog requests /healthz on another connection, and cancels the request only if that gets
// no response either.
type watchdog struct {
	client *Client
	node   *endpoint
	cancel context.CancelCauseFunc
	timer  atomic.Pointer[time.Timer]
	// progress counts the reads of the request's and the response's bodies.
	progress atomic.Uint64
	// isPaused is set while the caller has a response but is not reading it, so that nobody is
	// waiting for the node.
	isPaused atomic.Bool
}

// sendWatched is sendVia with a watchdog, which lasts until the response is closed.
func (c *Client) sendWatched(ctx context.Context, node *endpoint, client *http.Client, r request) (*http.Response, error) {
	if r.isProbe {
		return node.sendVia(ctx, client, r)
	}
	ctx, dog := c.startWatchdog(ctx, node)
	if r.stream != nil {
		r.stream = watchedUpload{r.stream, dog}
	}
	resp, err := node.sendVia(ctx, client, r)
	if err != nil || r.answer != nil {
		dog.stop()
		return resp, err
	}
	dog.follow(resp)
	return resp, nil
}

// startWatchdog returns the context for a request. The caller must call stop or follow.
func (c *Client) startWatchdog(ctx context.Context, node *endpoint) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	dog := &watchdog{client: c, node: node, cancel: cancel}
	dog.schedule(ctx)
	return ctx, dog
}

// follow keeps the watchdog running until the response is closed.
func (d *watchdog) follow(resp *http.Response) {
	d.isPaused.Store(true)
	resp.Body = watchedBody{resp.Body, d}
}

func (d *watchdog) schedule(ctx context.Context) {
	before := d.progress.Load()
	isStalled := func() bool { return ctx.Err() == nil && !d.isPaused.Load() && d.progress.Load() == before }
	d.timer.Store(time.AfterFunc(d.client.nodes.timeout, func() {
		if isStalled() && d.client.isSilent(ctx, d.node) && isStalled() {
			d.cancel(ErrNotResponding)
		}
		if ctx.Err() == nil {
			d.schedule(ctx)
		}
	}))
}

func (d *watchdog) stop() {
	d.cancel(nil)
	d.timer.Load().Stop()
}

// watchedUpload tells a watchdog that the node is consuming the request's body.
type watchedUpload struct {
	body io.Reader
	dog  *watchdog
}

func (u watchedUpload) Read(p []byte) (int, error) {
	u.dog.progress.Add(1)
	return u.body.Read(p)
}

// watchedBody tells a watchdog when the caller is waiting for the response's body.
type watchedBody struct {
	body io.ReadCloser
	dog  *watchdog
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.dog.isPaused.Store(false)
	defer b.dog.isPaused.Store(true)
	defer b.dog.progress.Add(1)
	return b.body.Read(p)
}

func (b watchedBody) Close() error {
	defer b.dog.stop()
	return b.body.Close()
}

// awaitFailure takes the place of a watchdog on the fast path, which calls it once a request has
// lasted for ClientConfig.Patience. It returns nil when ctx is done.
func (c *Client) awaitFailure(ctx context.Context, node *endpoint) error {
	for !c.isSilent(ctx, node) {
		if !wait.Sleep(ctx, c.nodes.timeout) {
			return nil
		}
	}
	return ErrNotResponding
}

// healthCheck is the latest health check of a node. All requests of a client share it, so that many
// idle watches cause no more checks than one.
type healthCheck struct {
	lock     chan struct{} // a mutex that can be waited for with a context; guards the fields below
	ended    time.Time
	isSilent bool
}

// isSilent reports whether a node fails to respond to a health check. It returns false if ctx is
// done.
func (c *Client) isSilent(ctx context.Context, node *endpoint) bool {
	asked, check := time.Now(), &node.health
	select {
	case check.lock <- struct{}{}:
		defer func() { <-check.lock }()
	case <-ctx.Done():
		return false
	}
	if check.ended.After(asked) || !check.isSilent && asked.Sub(check.ended) < c.nodes.timeout {
		return check.isSilent
	}
	isSilent := c.checkHealth(ctx, node)
	if ctx.Err() != nil {
		return false
	}
	check.ended, check.isSilent = time.Now(), isSilent
	return isSilent
}

// checkHealth requests /healthz, and reports whether the node is silent. Any response counts as a
// sign of life. So does a refused connection, which is no reason to cancel a request: a node that
// is shutting down finishes its requests, and one that has died breaks their connections anyway.
func (c *Client) checkHealth(ctx context.Context, node *endpoint) (isSilent bool) {
	checking, cancel := context.WithCancel(context.Background()) // without the caller's httptrace
	outcome := make(chan error, 1)
	var check sync.WaitGroup
	defer check.Wait()
	defer cancel()
	check.Go(func() { outcome <- c.sendProbe(checking, node, "/healthz") })
	// Several short waits are used instead of one deadline, which would expire while this process
	// itself is suspended.
	for range giveUpAfter {
		select {
		case err := <-outcome:
			return isUnroutable(err)
		case <-ctx.Done():
			return false
		case <-time.After(c.nodes.timeout):
		}
	}
	return true
}

func isUnroutable(err error) bool {
	return errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}
