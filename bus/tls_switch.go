package bus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// A TLS switch changes the authentication of routes in a running cluster, one node at a time.
//
// SetTLS reloads the server with the new policy, which applies to new routes only, and records the
// time. Routes opened before then are outdated, but stay open, because a peer that has not switched
// yet could not open a new one. monitorSwitch probes the peers under the new policy. Once all those
// with outdated routes accept it, or the deadline has passed, it closes all routes and dials again.
//
// The deadline is switchGrace away for a change of kind. It is immediate if the new policy revokes
// trust, by removing a secret or changing the CA, unless a switch is already in progress. A policy
// that only adds trust makes no route outdated.
const (
	// switchGrace is how long routes from before a TLS switch stay open, waiting for the other
	// nodes to switch too.
	switchGrace = 5 * time.Minute
	// switchPollInterval is the minimum time between checks of whether they have.
	switchPollInterval = 500 * time.Millisecond
	// firstRedial is how long a replaced route may take to come up before it is dialled again. The
	// wait doubles up to lastRedial, after which the server's own retries, once a second, are
	// enough.
	firstRedial = 40 * time.Millisecond
	lastRedial  = 400 * time.Millisecond
)

// Security says how the traffic between nodes is protected.
type Security string

// The values that [NATS.Security] returns.
const (
	// SecurityPlain is traffic without TLS.
	SecurityPlain Security = "plain"
	// SecuritySwitching means that new routes use TLS, but some from before [NATS.SetTLS] are still
	// open.
	SecuritySwitching Security = "switching"
	// SecurityTLS means that all traffic uses the current TLS settings.
	SecurityTLS Security = "tls"
)

// switchover describes the last TLS change that made existing routes outdated. It is zero if there
// was none.
type switchover struct {
	at       time.Time // routes opened before this are outdated
	deadline time.Time // when they are closed even if they cannot be replaced
}

// outdated returns the server names of the peers that have outdated routes.
func (s switchover) outdated(routes []*server.RouteInfo) []string {
	var names []string
	for _, route := range routes {
		if !route.Start.After(s.at) {
			names = append(names, route.RemoteName)
		}
	}
	return names
}

// SetTLS replaces Config.TLS. New routes use t as soon as it returns. Existing routes are replaced
// in the background, which can lose payloads:
//
//   - After a change of kind (plain, secrets, certificates), once all connected nodes have made the
//     same change, or after five minutes at the latest. This lets a cluster switch one node at a
//     time.
//   - After a secret is removed or the CA changes, within seconds. Peers that are no longer trusted
//     are disconnected.
//
// On an error nothing changes. Errors: [ErrConfig], also for an attempt to turn TLS off; [ErrTLS]
// if the node's own certificate is unusable; [ErrClosed].
func (n *NATS) SetTLS(t RouteTLS) error {
	cfg := n.cfg
	cfg.TLS = t
	if err := cfg.Validate(); err != nil || n.server == nil {
		return err
	}
	next, err := newTLSPolicy(t)
	if err != nil {
		return err
	}
	if err := next.check(); err != nil {
		return err
	}
	return n.setTLSPolicy(next)
}

func (n *NATS) setTLSPolicy(next *tlsPolicy) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	last := n.policy.Load()
	switch {
	case !n.server.Running():
		return ErrClosed
	case next.plain() && last.plain():
		return nil
	case next.plain():
		return fmt.Errorf("%w: TLS on routes cannot be switched off while the node runs", ErrConfig)
	}
	switching := len(n.switched.outdated(n.openRoutes())) > 0
	n.plain.secure(next.config())
	n.policy.Store(next)
	if err := n.reloadLocked(n.routes); err != nil {
		n.policy.Store(last)
		return err
	}
	signal(n.policyChanged)
	switch now := time.Now(); {
	case !next.setting.sameKind(last.setting):
		n.switched = switchover{at: now, deadline: now.Add(switchGrace)}
	case next.setting.covers(last.setting):
	case switching: // a wrong secret is being corrected, and the peers may not have switched yet
		n.switched.at = now
	default:
		n.switched = switchover{at: now, deadline: now}
	}
	return nil
}

// Security reports whether the routes, or the connections to an external NATS, use TLS.
func (n *NATS) Security() Security {
	if n.server == nil {
		return n.externalSecurity()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.policy.Load().plain():
		return SecurityPlain
	case len(n.switched.outdated(n.openRoutes())) > 0, len(n.auth.admittedUntil(n.switched.at)) > 0:
		return SecuritySwitching
	default:
		return SecurityTLS
	}
}

// monitorSwitch replaces outdated routes until ctx is done. It sleeps until the first SetTLS.
func (n *NATS) monitorSwitch(ctx context.Context) {
	select {
	case <-n.policyChanged:
	case <-ctx.Done():
	}
	for sleepJittered(ctx, switchPollInterval) {
		if err := n.maybeReplaceRoutes(ctx); err != nil {
			n.reporter.post(err)
		}
	}
}

func (n *NATS) maybeReplaceRoutes(ctx context.Context) error {
	n.mu.Lock()
	last := n.switched
	n.mu.Unlock()
	// Wait a little, so that nodes that switch together are not probed in the middle of their
	// reloads.
	if last.at.IsZero() || time.Since(last.at) < switchPollInterval {
		return nil
	}
	if len(last.outdated(n.openRoutes())) == 0 {
		n.auth.closeAdmitted(last.at)
		n.awaited = ""
		return nil
	}
	inGrace := time.Now().Before(last.deadline)
	ready := n.probePeers(ctx, inGrace)
	outdated := last.outdated(n.openRoutes()) // the peers may have replaced them meanwhile
	awaited := slices.ContainsFunc(outdated, func(name string) bool { return ready[name] == "" })
	if awaited && inGrace {
		n.logAwaited(ready, last.deadline)
		return nil
	}
	if len(outdated) == 0 {
		return nil
	}
	if err := n.replaceRoutes(); err != nil {
		return err
	}
	n.auth.closeAdmitted(last.at)
	n.cfg.Logger.Info("routes are replaced after a change of their TLS", "node", n.cfg.Name)
	for delay := firstRedial; delay <= lastRedial && sleepJittered(ctx, delay); delay *= 2 {
		if err := n.redial(ready); err != nil {
			return err
		}
	}
	return nil
}

// logAwaited logs the addresses that have not switched yet, if they differ from the last time.
func (n *NATS) logAwaited(ready map[string]string, deadline time.Time) {
	addrs := n.dialledAddrs()
	for _, addr := range ready {
		addrs = slices.DeleteFunc(addrs, func(a string) bool { return a == addr })
	}
	if awaited := strings.Join(addrs, ","); awaited != n.awaited {
		n.awaited = awaited
		n.cfg.Logger.Info("routes are switching, and wait for other nodes to be reloaded", "node", n.cfg.Name, "until", deadline, "awaited", awaited)
	}
}

// probePeers returns the addresses of the nodes that would accept a new route, by server name, and
// reports TLS mismatches. During the grace period, a peer that has no TLS yet is not reported.
func (n *NATS) probePeers(ctx context.Context, inGrace bool) map[string]string {
	addrs := n.dialledAddrs()
	names := make([]string, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			if inGrace && greetsWithoutTLS(ctx, addr) {
				return
			}
			var err error
			names[i], err = n.probe(ctx, addr)
			if expected := inGrace && errors.Is(err, errPlainPeer); !expected && errors.Is(err, ErrTLS) {
				n.reporter.post(fmt.Errorf("%s: %w", addr, err))
			}
		})
	}
	wg.Wait()
	ready := make(map[string]string)
	for i, name := range names {
		if name != "" {
			ready[name] = addrs[i]
		}
	}
	return ready
}

// replaceRoutes closes all routes and dials again. Removing the addresses closes only the routes
// that this node dialled explicitly. To close inbound and gossiped routes too, it briefly pins a
// certificate that nobody has.
func (n *NATS) replaceRoutes() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	options, err := n.optionsWith(nil)
	if err != nil {
		return err
	}
	options.Cluster.TLSPinnedCerts = server.PinnedCertSet{strings.Repeat("0", 64): {}}
	if err := n.server.ReloadOptions(options); err != nil {
		return fmt.Errorf("close routes: %w", err)
	}
	return n.reloadLocked(n.routes)
}

// redial removes and restores the addresses of the nodes that lack routes, which makes the server
// dial them immediately. Routes can be missing because two nodes that dial each other at the same
// time both reject the other's connection as a duplicate.
func (n *NATS) redial(nodes map[string]string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	routed, kept := n.connectedPeers(), slices.Clone(n.routes)
	for name, addr := range nodes {
		if !routed[name] {
			kept = slices.DeleteFunc(kept, func(a string) bool { return a == addr })
		}
	}
	if len(kept) == len(n.routes) {
		return nil
	}
	return errors.Join(n.reloadLocked(kept), n.reloadLocked(n.routes))
}

// sleepJittered waits for between one and two times the given duration, to desynchronise the nodes.
// It returns false if ctx is done first.
func sleepJittered(ctx context.Context, least time.Duration) bool {
	return wait.Sleep(ctx, least+rand.N(least))
}

// plainOptions tracks the options without TLS that the server may still reference. It works around
// a race in the server: a new route fetches the options first, and checks later whether TLS is
// required. If a reload enables TLS in between, the server panics unless the older options have a
// TLS configuration too.
type plainOptions []weak.Pointer[server.Options]

func (p *plainOptions) add(options *server.Options) {
	*p = slices.DeleteFunc(*p, func(w weak.Pointer[server.Options]) bool { return w.Value() == nil })
	*p = append(*p, weak.Make(options))
}

// secure adds config to the tracked options. Call it before a reload that enables TLS. Routes read
// the field only after that reload has required TLS, under the server's lock. The reload must use a
// different *tls.Config, or the server sees no change.
func (p *plainOptions) secure(config *tls.Config) {
	for _, w := range *p {
		if options := w.Value(); options != nil {
			options.Cluster.TLSConfig = config
		}
	}
	*p = nil
}
