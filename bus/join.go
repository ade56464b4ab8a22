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
	// joinLook is the pause between looks for a first route.
	joinLook = 10 * time.Millisecond
)

// Joined waits until the routes to one other node are up. It returns nil at once if nobody is to be joined or the NATS is external.
//
// It gives up when ctx ends: [ErrNotJoined], with what each address of Config.Join answered; and at once when every address
// belongs to another cluster: [ErrClusterName], naming both; when the TLS of none fits: [ErrTLS]; or when HTTP is spoken at all of them: [ErrHTTP]. [ErrPassword],
// [ErrNotNode] and [ErrUnreachable] can be among the answers. The node goes on dialling after any error.
func (n *NATS) Joined(ctx context.Context) error {
	addrs := n.joinAddrs()
	if n.server == nil || len(addrs) == 0 {
		return nil
	}
	probing, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a deadline of ctx would look like an address without answer
	answers := newAnswers(len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { n.probeOften(probing, addr, func(err error) { answers.set(i, err) }) })
	}
	defer wg.Wait()
	defer cancel()
	look := time.NewTicker(joinLook)
	defer look.Stop()
	for {
		if len(n.routed()) > 0 {
			return nil
		}
		select {
		case <-look.C:
		case <-answers.news:
			switch {
			case answers.allAre(errSelf):
				return nil
			case answers.allAre(ErrClusterName), answers.allAre(errHTTP), answers.allAre(ErrTLS):
				return n.joinError(addrs, answers)
			}
		case <-ctx.Done():
			return n.joinError(addrs, answers)
		}
	}
}

// Identify returns the ID of the node that takes routes at an address, which may be this one.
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

func (n *NATS) joinError(addrs []string, answers *answers) error {
	named := &joinError{kind: ErrNotJoined}
	for i, addr := range addrs {
		err := answers.get(i)
		if err == nil {
			err = errors.New("answers, but no route came up")
			if refused := n.watch.refusal(); refused != nil {
				err = refused
			}
		}
		named.causes = append(named.causes, fmt.Errorf("%s: %w", addr, err))
	}
	switch own := n.guard.Load().check(); {
	case answers.allAre(errHTTP):
		named.kind = ErrHTTP
	case answers.allAre(ErrTLS):
		named.kind = errNoneFits
	case own != nil:
		named.kind = own
	}
	return named
}

// joinError lists what every address answered. Its kind is what that comes to.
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

// answers holds the latest answer of every address.
type answers struct {
	news chan struct{}

	mu   sync.Mutex // guards errs
	errs []error
}

func newAnswers(count int) *answers {
	a := &answers{news: make(chan struct{}, 1), errs: make([]error, count)}
	for i := range a.errs {
		a.errs[i] = errNotAsked
	}
	return a
}

var (
	errNotAsked = fmt.Errorf("%w: no answer yet", ErrUnreachable)
	errNoneFits = errors.New("no route can be opened")
	errSelf     = errors.New("it is this node itself")
	errHTTP     = fmt.Errorf("%w: it speaks HTTP", ErrNotNode)
)

func (a *answers) set(i int, err error) {
	a.mu.Lock()
	a.errs[i] = err
	a.mu.Unlock()
	select {
	case a.news <- struct{}{}:
	default:
	}
}

func (a *answers) get(i int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.errs[i]
}

func (a *answers) allAre(target error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(a.errs, func(err error) bool { return !errors.Is(err, target) })
}

// probeOften asks addr who it is, again and again until ctx ends.
func (n *NATS) probeOften(ctx context.Context, addr string, answer func(error)) {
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

// diagnose asks every address that this node dials who it is, and returns the first that is of another cluster.
func (n *NATS) diagnose(ctx context.Context) error {
	for _, addr := range n.explicit() {
		if _, err := n.probe(ctx, addr); errors.Is(err, ErrClusterName) {
			return fmt.Errorf("%s: %w", addr, err)
		}
	}
	return nil
}
