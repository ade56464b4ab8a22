package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/base/wait"
)

// giveUpAfter is the multiple of ClientConfig.Patience after which a silent node is considered
// down.
const giveUpAfter = 5

// endpoint is one address of a client.
type endpoint struct {
	// isCore says that the client belongs to a read replica.
	isCore bool
	// url has no credentials. base is its text and prefix its path, both without a trailing slash.
	url           *url.URL
	base, prefix  string
	authorization string
	token         tokenFunc // replaces authorization, unless it is nil
	plain         *plain.Client
	health        healthCheck
}

// endpoints chooses the node for each request. The kernel accepts connections even for a stopped
// process, and a write sent there cannot be taken back. A node that has not responded recently is
// therefore probed before it gets a request. It is safe for concurrent use.
type endpoints struct {
	all     []*endpoint
	timeout time.Duration
	// probe checks whether a node is ready.
	probe func(context.Context, *endpoint) error

	mu           sync.Mutex // guards the fields below
	at           int        // index of the node in use
	lastResponse time.Time  // of that node; zero after a failure
}

// current returns the node in use, and whether it has responded recently.
func (e *endpoints) current() (_ *endpoint, isLive bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.all[e.at], time.Since(e.lastResponse) < e.timeout
}

// rotated returns all nodes, starting with the one in use.
func (e *endpoints) rotated() []*endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Concat(e.all[e.at:], e.all[:e.at])
}

func (e *endpoints) use(node *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.at, e.lastResponse = slices.Index(e.all, node), time.Now()
}

// note records whether a node responded. A late response from a node that is no longer in use is
// ignored.
func (e *endpoints) note(node *endpoint, hasAnswered bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.all[e.at] != node:
	case hasAnswered:
		e.lastResponse = time.Now()
	default:
		e.lastResponse = time.Time{}
	}
}

// skip moves on to the next node, unless another node is already in use.
func (e *endpoints) skip(node *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.all[e.at] == node {
		e.at, e.lastResponse = (e.at+1)%len(e.all), time.Time{}
	}
}

// choose returns the candidate to use for a request.
func (e *endpoints) choose(ctx context.Context, candidates []*endpoint) (*endpoint, error) {
	if node, isLive := e.current(); isLive && slices.Contains(candidates, node) {
		return node, nil
	}
	node, err := e.search(ctx, candidates)
	if err == nil {
		e.use(node)
	}
	return node, err
}

// search returns the first candidate that is ready or, failing that, the first that responds like a
// node. The probes are staggered: each starts when the previous one has failed or used up its head
// start.
func (e *endpoints) search(ctx context.Context, candidates []*endpoint) (*endpoint, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var probes sync.WaitGroup
	errs := make(failures, len(candidates))
	headStart := e.headStart(ctx)
	for i, node := range candidates {
		ended := make(chan struct{})
		probes.Go(func() {
			defer close(ended)
			if errs[i] = e.probeInTime(ctx, node); errs[i] == nil {
				cancel()
			}
		})
		select {
		case <-ended:
		case <-time.After(headStart):
		}
	}
	probes.Wait()
	for _, fits := range []func(error) bool{func(err error) bool { return err == nil }, isFromNode} {
		if i := slices.IndexFunc(errs, fits); i >= 0 {
			return candidates[i], nil
		}
	}
	return nil, errs
}

// headStart returns the timeout, shortened if necessary so that every node is probed before the
// deadline of ctx.
func (e *endpoints) headStart(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(e.timeout, time.Until(deadline)/time.Duration(len(e.all)+1))
	}
	return e.timeout
}

func (e *endpoints) probeInTime(ctx context.Context, node *endpoint) error {
	limit := giveUpAfter * e.timeout
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w within %s", ErrUnreachable, limit))
	defer cancel()
	return e.probe(ctx, node)
}

// onSilence watches a node during a request. Once the timeout has passed, it runs awaitSilence in a
// goroutine, and calls the function leave if that switches to another node. The returned function
// stops the watch. Most responses arrive within the timeout, and so need no goroutine.
func (e *endpoints) onSilence(ctx context.Context, node *endpoint, others []*endpoint, leave func()) (stop func()) {
	begun := make(chan context.CancelFunc, 1)
	timer := time.AfterFunc(e.timeout, func() {
		defer close(begun)
		waiting, cancel := context.WithCancel(ctx)
		begun <- cancel
		if e.awaitSilence(waiting, node, others) {
			leave()
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		for cancel := range begun { // until the goroutine has ended
			cancel()
		}
	}
}

// awaitSilence waits until node is silent while one of the others responds, switches to that one
// and returns true. It returns false when ctx is done. A node that is merely slow with a request
// still answers its probes.
func (e *endpoints) awaitSilence(ctx context.Context, node *endpoint, others []*endpoint) bool {
	for {
		found, _ := e.search(ctx, append([]*endpoint{node}, others...)) // if none responds, keep waiting
		if cmp.Or(found, node) != node && ctx.Err() == nil {
			e.use(found)
			return true
		}
		if !wait.Sleep(ctx, e.timeout) {
			return false
		}
	}
}

// isFromNode reports whether err is nil or was sent by a node, as opposed to a failure to reach
// one.
func isFromNode(err error) bool {
	others := []error{ErrUnreachable, ErrBadAnswer, context.Canceled, context.DeadlineExceeded}
	return !slices.ContainsFunc(others, func(other error) bool { return errors.Is(err, other) })
}

// failures holds the error of each node that was tried.
type failures []error

func (f failures) Unwrap() []error { return f }

func (f failures) Error() string {
	if len(f) == 1 {
		return f[0].Error()
	}
	return f[0].Error() + "; " + f[1:].Error()
}
