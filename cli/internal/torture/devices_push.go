package torture

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
)

// Random faults rarely hit the few milliseconds of a push. So the devices reach each node through an HTTP
// proxy, which can hold a push at one of its steps until the device or the node has been killed.

// pushStep is a point in the delivery of a write.
type pushStep string

const (
	beforePush       pushStep = "before the push arrives"
	duringPush       pushStep = "while the core applies the push"
	beforePushAnswer pushStep = "before the answer arrives"
	beforeSync       pushStep = "before the sync arrives"
	afterSync        pushStep = "after the sync has arrived"
)

func pushSteps() []pushStep {
	return []pushStep{beforePush, duringPush, beforePushAnswer, beforeSync, afterSync}
}

// interruptPushes kills a device, and then its core, at each step of a push. No editor may be active.
func (s *deviceSet) interruptPushes(ctx context.Context) {
	random := rand.New(rand.NewPCG(s.run.o.Seed, ^uint64(0)))
	for _, step := range pushSteps() {
		for _, victim := range []string{"device", "core"} {
			if ctx.Err() != nil || len(s.run.ledger.Violations()) > 0 {
				return
			}
			s.run.setActivity("kill the %s %s", victim, step)
			s.awaitDelivery(ctx)
			s.interruptPush(ctx, step, victim == "core", random)
			s.count(victim+" killed "+string(step), 1)
			s.awaitDelivery(ctx)
			if _, ok := s.run.awaitConvergence(ctx); ok {
				s.run.edits.checkpoint(s.run.snapshots[0])
				s.compare(ctx)
			}
		}
	}
}

func (s *deviceSet) interruptPush(ctx context.Context, step pushStep, killsCore bool, random *rand.Rand) {
	b := &breakpoint{step: step, reached: make(chan *node, 1), released: make(chan struct{})}
	release := sync.OnceFunc(func() { close(b.released) })
	defer release()
	s.proxies.breakpoint.Store(b)
	waiting, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	edit := func() { poll(waiting, func() bool { return s.edit(ctx, 0, random) }) }
	edit()
	select {
	case core := <-b.reached:
		if killsCore {
			s.run.restartNode(ctx, core, action{fault: Kill})
		} else {
			s.faults.restart(ctx, s.run.cluster.replicas[0], action{fault: Kill})
		}
		release()
		edit() // it may follow a write whose outcome the device does not know
	case <-waiting.Done():
		if ctx.Err() == nil {
			s.run.ledger.Fail("no write of the first device has reached the step %q", step)
		}
	}
}

// breakpoint holds the next delivery at one step.
type breakpoint struct {
	step      pushStep
	hasPushed atomic.Bool
	// reached gets the core, and released is closed when the request is to be aborted.
	reached  chan *node
	released chan struct{}
}

// pushProxies is an HTTP proxy in front of each node.
type pushProxies struct {
	addrs      []string // by node
	servers    []*http.Server
	serving    sync.WaitGroup
	breakpoint atomic.Pointer[breakpoint]
}

func openPushProxies(ctx context.Context, nodes []*node) (*pushProxies, error) {
	p := &pushProxies{}
	for _, n := range nodes {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", anyPort)
		if err != nil {
			p.close()
			return nil, fmt.Errorf("proxy for node %s: %w", n.name, err)
		}
		server := &http.Server{Handler: p.handler(n), ReadHeaderTimeout: settleTimeout}
		p.addrs, p.servers = append(p.addrs, listener.Addr().String()), append(p.servers, server)
		p.serving.Go(func() { _ = server.Serve(listener) }) // it ends only by close
	}
	return p, nil
}

func (p *pushProxies) close() {
	for _, server := range p.servers {
		_ = server.Close() // nothing is left to report it to
	}
	p.serving.Wait()
}

func (p *pushProxies) handler(n *node) http.HandlerFunc {
	forward := &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: n.http}) },
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), // nodes are killed
	}
	return func(w http.ResponseWriter, r *http.Request) {
		b := p.breakpoint.Load()
		if b == nil || !b.matches(r) || !p.breakpoint.CompareAndSwap(b, nil) {
			forward.ServeHTTP(w, r)
			return
		}
		switch b.step {
		case beforePush, beforeSync:
			b.reached <- n
		case duringPush:
			b.reached <- n
			forward.ServeHTTP(lostResponse{}, r)
		case beforePushAnswer, afterSync:
			forward.ServeHTTP(lostResponse{}, r)
			b.reached <- n
		}
		<-b.released
		w.WriteHeader(http.StatusBadGateway)
	}
}

// matches reports whether the breakpoint's step belongs to this request.
func (b *breakpoint) matches(r *http.Request) bool {
	isPush := r.URL.Path == "/v1/push"
	if b.step != beforeSync && b.step != afterSync {
		return isPush
	}
	if isPush {
		b.hasPushed.Store(true)
	}
	return b.hasPushed.Load() && strings.HasSuffix(r.URL.Path, "/sync")
}

// lostResponse is an http.ResponseWriter that discards everything.
type lostResponse struct{}

func (lostResponse) Header() http.Header         { return http.Header{} }
func (lostResponse) Write(b []byte) (int, error) { return len(b), nil }
func (lostResponse) WriteHeader(int)             {}
