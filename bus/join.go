package bus

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	probeInterval = 500 * time.Millisecond
	// joinPollInterval is how often Joined checks for a first route.
	joinPollInterval = 10 * time.Millisecond
)

// Joined waits until the routes to one other node are up. It returns nil immediately if there is no
// node to join or the NATS is external.
//
// When ctx is done it returns [ErrNotJoined], with the response from each address in Config.Join.
// These may include [ErrPassword], [ErrNotNode] and [ErrUnreachable]. It fails early if all
// addresses belong to another cluster ([ErrClusterName]), if all have mismatched TLS ([ErrTLS]), or
// if all speak HTTP ([ErrHTTP]). The node keeps dialling after any error.
func (n *NATS) Joined(ctx context.Context) error {
	addrs := n.joinAddrs()
	if n.server == nil || len(addrs) == 0 {
		return nil
	}
	// Ctx's deadline would look like an address that timed out.
	probing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	results := newProbeResults(len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { n.probeRepeatedly(probing, addr, func(err error) { results.set(i, err) }) })
	}
	defer wg.Wait()
	defer cancel()
	poll := time.NewTicker(joinPollInterval)
	defer poll.Stop()
	for {
		if len(n.connectedPeers()) > 0 {
			return nil
		}
		select {
		case <-poll.C:
		case <-results.changed:
			switch {
			case results.allAre(errSelf):
				return nil
			case results.allAre(ErrClusterName), results.allAre(errHTTP), results.allAre(ErrTLS):
				return n.joinError(addrs, results)
			}
		case <-ctx.Done():
			return n.joinError(addrs, results)
		}
	}
}

// Identify returns the ID of the node whose route address is addr. That may be this node.
func (n *NATS) Identify(ctx context.Context, addr string) (id string, err error) {
	if n.server == nil {
		return "", fmt.Errorf("%w: a node at an external NATS has no routes", ErrConfig)
	}
	switch name, err := n.probe(ctx, n.cfg.RewriteRoute(addr)); {
	case errors.Is(err, errSelf):
		return n.cfg.ID, nil
	case err != nil:
		return "", err
	default:
		return url.PathUnescape(strings.ReplaceAll(name, "=", "%")) // see escape
	}
}

// joinAddrs returns Config.Join without this node's own address.
func (n *NATS) joinAddrs() []string {
	own := []string{n.cfg.Advertise, n.cfg.Route, n.listens, n.RouteAddr()}
	return slices.DeleteFunc(slices.Clone(n.cfg.Join), func(addr string) bool { return slices.Contains(own, addr) })
}

func (n *NATS) joinError(addrs []string, results *probeResults) error {
	named := &joinError{kind: ErrNotJoined}
	for i, addr := range addrs {
		err := results.get(i)
		if err == nil {
			err = errors.New("answers, but no route came up")
			if refused := n.reporter.refusal(); refused != nil {
				err = refused
			}
		}
		named.causes = append(named.causes, fmt.Errorf("%s: %w", addr, err))
	}
	switch own := n.policy.Load().check(); {
	case results.allAre(errHTTP):
		named.kind = ErrHTTP
	case results.allAre(ErrTLS):
		named.kind = errAllTLSMismatch
	case own != nil:
		named.kind = own
	}
	return named
}

// joinError lists the response from every address. kind is the overall conclusion.
type joinError struct {
	kind   error
	causes []error
}

func (e *joinError) Error() string {
	texts := make([]string, len(e.causes))
	for i, cause := range e.causes {
		texts[i] = cause.Error()
	}
	return "join: " + e.kind.Error() + ": " + strings.Join(texts, "; ")
}

func (e *joinError) Unwrap() []error { return append([]error{ErrNotJoined, e.kind}, e.causes...) }

// probeResults holds the latest result of probing each address.
type probeResults struct {
	changed chan struct{}

	mu   sync.Mutex // guards errs
	errs []error
}

func newProbeResults(count int) *probeResults {
	a := &probeResults{changed: make(chan struct{}, 1), errs: make([]error, count)}
	for i := range a.errs {
		a.errs[i] = errNotProbed
	}
	return a
}

var (
	errNotProbed      = fmt.Errorf("%w: no answer yet", ErrUnreachable)
	errAllTLSMismatch = errors.New("no route can be opened")
	errSelf           = errors.New("it is this node itself")
	errHTTP           = fmt.Errorf("%w: it speaks HTTP", ErrNotNode)
)

func (a *probeResults) set(i int, err error) {
	a.mu.Lock()
	a.errs[i] = err
	a.mu.Unlock()
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

func (a *probeResults) get(i int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.errs[i]
}

func (a *probeResults) allAre(target error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(a.errs, func(err error) bool { return !errors.Is(err, target) })
}

// probeRepeatedly probes addr and passes each result to answer, until ctx is done.
func (n *NATS) probeRepeatedly(ctx context.Context, addr string, answer func(error)) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		_, err := n.probe(ctx, n.cfg.RewriteRoute(addr))
		if ctx.Err() != nil {
			return
		}
		answer(err)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// diagnose probes every address that this node dials, and returns an error for the first that
// belongs to another cluster.
func (n *NATS) diagnose(ctx context.Context) error {
	for _, addr := range n.dialledAddrs() {
		if _, err := n.probe(ctx, addr); errors.Is(err, ErrClusterName) {
			return fmt.Errorf("%s: %w", addr, err)
		}
	}
	return nil
}
