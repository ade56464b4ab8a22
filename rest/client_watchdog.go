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
)

// watchdog ends a request whose node is frozen or unreachable. The connection cannot tell: the kernel keeps
// it open for a stopped process, and a live node may be silent for long, as in a count or before a backup.
// So once a request has waited for the client's patience without a byte moving, the watchdog asks for
// /healthz on another connection, and ends the request only if that goes unanswered too.
type watchdog struct {
	client *Client
	node   *endpoint
	cancel context.CancelCauseFunc
	timer  atomic.Pointer[time.Timer]
	// progress counts the reads of the request's and the answer's bodies.
	progress atomic.Uint64
	// isPaused says that the caller has an answer and is not reading it, so nobody waits for the node.
	isPaused atomic.Bool
}

// sendTo is sendUnwatched under a watchdog, which lasts until the answer is closed.
func (c *Client) sendTo(ctx context.Context, node *endpoint, r request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	dog := &watchdog{client: c, node: node, cancel: cancel}
	dog.schedule(ctx)
	if r.stream != nil {
		r.stream = watchedUpload{r.stream, dog}
	}
	resp, err := c.sendUnwatched(ctx, node, r)
	if err != nil || r.answer != nil {
		dog.stop()
		return resp, err
	}
	dog.isPaused.Store(true)
	resp.Body = watchedBody{resp.Body, dog}
	return resp, nil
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

// watchedUpload tells a watchdog that the node takes a request's body.
type watchedUpload struct {
	body io.Reader
	dog  *watchdog
}

func (u watchedUpload) Read(p []byte) (int, error) {
	u.dog.progress.Add(1)
	return u.body.Read(p)
}

// watchedBody tells a watchdog when the caller waits for an answer's body.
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

// healthCheck is the latest one of a node. All requests of a client share it, so that many quiet watches
// cost the node no more than one.
type healthCheck struct {
	lock     chan struct{} // holds a value while somebody checks; guards what follows
	ended    time.Time
	isSilent bool
}

// isSilent reports whether a node leaves a health check unanswered. It is false when ctx ends.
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

// checkHealth takes any answer for a sign of life, and a refused connection too: a node that shuts down
// finishes its requests, and one that has died breaks their connections.
func (c *Client) checkHealth(ctx context.Context, node *endpoint) (isSilent bool) {
	checking, cancel := context.WithCancel(context.Background()) // the caller's trace is not for this request
	outcome := make(chan error, 1)
	var check sync.WaitGroup
	defer check.Wait()
	defer cancel()
	check.Go(func() {
		_, err := c.sendUnwatched(checking, node, request{method: http.MethodGet, path: "/healthz", answer: new(HealthJSON)}) //nolint:bodyclose // it was decoded
		outcome <- err
	})
	// Several short waits, and not one deadline: that would pass while this process itself is suspended.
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
