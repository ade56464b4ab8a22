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

	"github.com/kvnode/kvnode/rest/internal/plain"
)

// giveUpAfter is after how many times the client's patience a silent node counts as gone.
const giveUpAfter = 5

// endpoint is one address of a client.
type endpoint struct {
	// url has no login. Base is its text, and prefix its path, both without a slash at the end.
	url           *url.URL
	base, prefix  string
	authorization string
	plain         *plain.Client
	health        healthCheck
}

// endpoints chooses the node to ask. The system accepts connections for a process that is stopped, and
// a write that was sent there cannot be taken back; so a node that has not answered lately is probed
// before it gets a request. Safe for concurrent use.
type endpoints struct {
	all     []*endpoint
	timeout time.Duration
	// probe asks whether a node is ready.
	probe func(context.Context, *endpoint) error

	mu           sync.Mutex // guards what follows
	at           int        // the one in use
	lastResponse time.Time  // when it answered last; zero after a failure
}

// current returns the one in use, and whether it has answered lately.
func (e *endpoints) current() (_ *endpoint, isLive bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.all[e.at], time.Since(e.lastResponse) < e.timeout
}

// rotated lists all, beginning with the one in use.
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

// note records how a request ended. The late answer of a node that was left does not lead back to it.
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

// skip makes the next request begin with the node after this one, unless another is in use already.
func (e *endpoints) skip(node *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.all[e.at] == node {
		e.at, e.lastResponse = (e.at+1)%len(e.all), time.Time{}
	}
}

// choose returns the node to ask, out of some candidates.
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

// search returns the first candidate that says that it is ready, or else the first that answers as a
// node does. Each is probed when the one before it has failed, or has used up the patience.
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

// headStart is the patience, or less where the caller's deadline would not leave every node its turn.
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

// onSilence calls leave if awaitSilence finds that, from when the patience is used up until stop is
// called. Most answers come before it needs a goroutine.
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

// awaitSilence returns true when a node gives no sign of life and one of the others does, which is
// then in use; false when ctx ends. A node that only works for long on a request answers its probes.
func (e *endpoints) awaitSilence(ctx context.Context, node *endpoint, others []*endpoint) bool {
	for {
		found, _ := e.search(ctx, append([]*endpoint{node}, others...)) // when none answers, waiting is all there is
		if cmp.Or(found, node) != node && ctx.Err() == nil {
			e.use(found)
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(e.timeout):
		}
	}
}

// isFromNode says whether an error is what a node has answered.
func isFromNode(err error) bool {
	others := []error{ErrUnreachable, ErrBadAnswer, context.Canceled, context.DeadlineExceeded}
	return !slices.ContainsFunc(others, func(other error) bool { return errors.Is(err, other) })
}

// failures says for each of several nodes why it has not done what was asked.
type failures []error

func (f failures) Unwrap() []error { return f }

func (f failures) Error() string {
	if len(f) == 1 {
		return f[0].Error()
	}
	return f[0].Error() + "; " + f[1:].Error()
}
