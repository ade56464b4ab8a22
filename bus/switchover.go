package bus

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// switchGrace is how long routes from before a TLS switch stay open, waiting for the other
	// nodes to switch too.
	switchGrace = 5 * time.Minute
	// switchPollInterval is the minimum time between checks of whether they have.
	switchLook = 500 * time.Millisecond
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
	next, err := newGuard(t)
	if err != nil {
		return err
	}
	if err := next.check(); err != nil {
		return err
	}
	return n.setGuard(next)
}

func (n *NATS) setGuard(next *guard) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	last := n.guard.Load()
	switch {
	case !n.server.Running():
		return ErrClosed
	case next.plain() && last.plain():
		return nil
	case next.plain():
		return fmt.Errorf("%w: TLS on routes cannot be switched off while the node runs", ErrConfig)
	}
	switching := len(n.switched.outdated(n.standing())) > 0
	n.plain.secure(next.config())
	n.guard.Store(next)
	if err := n.reloadLocked(n.routes); err != nil {
		n.guard.Store(last)
		return err
	}
	signal(n.guarded)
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
	case n.guard.Load().plain():
		return SecurityPlain
	case len(n.switched.outdated(n.standing())) > 0, len(n.gate.admittedUntil(n.switched.at)) > 0:
		return SecuritySwitching
	default:
		return SecurityTLS
	}
}

// monitorSwitch replaces outdated routes until ctx is done. It sleeps until the first SetTLS.
func (n *NATS) tendSwitch(ctx context.Context) {
	select {
	case <-n.guarded:
	case <-ctx.Done():
	}
	for pause(ctx, switchLook) {
		if err := n.maybeReplaceRoutes(ctx); err != nil {
			n.watch.tell(err)
		}
	}
}

func (n *NATS) maybeReplaceRoutes(ctx context.Context) error {
	n.mu.Lock()
	last := n.switched
	n.mu.Unlock()
	// Wait a little, so that nodes that switch together are not probed in the middle of their
	// reloads.
	if last.at.IsZero() || time.Since(last.at) < switchLook {
		return nil
	}
	if len(last.outdated(n.standing())) == 0 {
		n.gate.dismiss(last.at)
		n.awaited = ""
		return nil
	}
	patient := time.Now().Before(last.deadline)
	fit := n.canvass(ctx, patient)
	outdated := last.outdated(n.standing()) // the peers may have replaced them meanwhile
	awaited := slices.ContainsFunc(outdated, func(name string) bool { return fit[name] == "" })
	if awaited && patient {
		n.logAwaited(fit, last.deadline)
		return nil
	}
	if len(outdated) == 0 {
		return nil
	}
	if err := n.replaceRoutes(); err != nil {
		return err
	}
	n.gate.dismiss(last.at)
	n.cfg.Logger.Info("routes are replaced after a change of their TLS", "node", n.cfg.Name)
	for wait := firstRedial; wait <= lastRedial && pause(ctx, wait); wait *= 2 {
		if err := n.redial(fit); err != nil {
			return err
		}
	}
	return nil
}

// logAwaited logs the addresses that have not switched yet, if they differ from the last time.
func (n *NATS) logAwaited(fit map[string]string, deadline time.Time) {
	addrs := n.explicit()
	for _, addr := range fit {
		addrs = slices.DeleteFunc(addrs, func(a string) bool { return a == addr })
	}
	if awaited := strings.Join(addrs, ","); awaited != n.awaited {
		n.awaited = awaited
		n.cfg.Logger.Info("routes are switching, and wait for other nodes to be reloaded", "node", n.cfg.Name, "until", deadline, "awaited", awaited)
	}
}

// probePeers returns the addresses of the nodes that would accept a new route, by server name, and
// reports TLS mismatches. During the grace period, a peer that has no TLS yet is not reported.
func (n *NATS) canvass(ctx context.Context, patient bool) map[string]string {
	addrs := n.explicit()
	names := make([]string, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			if patient && greetsUnasked(ctx, addr) {
				return
			}
			var err error
			names[i], err = n.probe(ctx, addr)
			if expected := patient && errors.Is(err, errPlainPeer); !expected && errors.Is(err, ErrTLS) {
				n.watch.tell(fmt.Errorf("%s: %w", addr, err))
			}
		})
	}
	wg.Wait()
	fit := make(map[string]string)
	for i, name := range names {
		if name != "" {
			fit[name] = addrs[i]
		}
	}
	return fit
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
	routed, kept := n.routed(), slices.Clone(n.routes)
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

// sleepJittered waits between least and twice that, to desynchronise the nodes. It returns false if
// ctx is done first.
func pause(ctx context.Context, least time.Duration) bool {
	select {
	case <-time.After(least + rand.N(least)):
		return true
	case <-ctx.Done():
		return false
	}
}
