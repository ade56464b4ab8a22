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
	// switchGrace is how long routes from before a switch wait for the other nodes to switch too.
	switchGrace = 5 * time.Minute
	// switchLook is the shortest pause between looks at whether they have.
	switchLook = 500 * time.Millisecond
	// firstRedial is how long a replaced route has to come up before it is dialled again. The time
	// doubles up to lastRedial; from then on the server's own attempts, a second apart, will do.
	firstRedial = 40 * time.Millisecond
	lastRedial  = 400 * time.Millisecond
)

// Security says how the traffic between nodes is protected.
type Security string

// What [NATS.Security] answers.
const (
	// SecurityPlain is traffic without TLS.
	SecurityPlain Security = "plain"
	// SecuritySwitching means that new routes have TLS, and some from before [NATS.SetTLS] still stand.
	SecuritySwitching Security = "switching"
	// SecurityTLS means that all traffic has TLS as it is set now.
	SecurityTLS Security = "tls"
)

// switchover is the last change of TLS that makes standing routes outdated. Zero: there was none.
type switchover struct {
	at       time.Time // routes that began before this are outdated
	deadline time.Time // they are closed then, whether or not they can be replaced
}

// outdated returns the server names of the nodes to which outdated routes lead.
func (s switchover) outdated(routes []*server.RouteInfo) []string {
	var names []string
	for _, route := range routes {
		if !route.Start.After(s.at) {
			names = append(names, route.RemoteName)
		}
	}
	return names
}

// SetTLS replaces Config.TLS. New routes follow t when it returns, and those that stand are replaced
// in the background, which can lose payloads:
//
//   - After a change of kind (plain, secrets, certificates) once all connected nodes have made it
//     too, and after five minutes at the latest. So a cluster can switch node by node.
//   - After a secret was removed or the CA has changed, within seconds. Who no longer fits is out.
//
// Errors, after which nothing has changed: [ErrConfig], also for going back to plain routes;
// [ErrTLS] if the node's own certificate is of no use; [ErrClosed].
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
	case switching: // a wrong secret is put right, and the others may not have switched yet
		n.switched.at = now
	default:
		n.switched = switchover{at: now, deadline: now}
	}
	return nil
}

// Security says whether the routes have TLS, or else the connections to an external NATS.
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

// tendSwitch replaces outdated routes, until ctx ends. Before the first SetTLS there are none.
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
	// Nodes that are switched together are not called on in the middle of their reloads.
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
	outdated := last.outdated(n.standing()) // the other ends may have replaced them meanwhile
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

// logAwaited says which addresses have not switched yet, if that has changed.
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

// canvass returns the addresses of the nodes that would take a new route, by server name, and
// reports those whose TLS does not fit. While it is patient, a node that is still plain is no error.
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

// replaceRoutes closes all routes, and dials anew. Taking addresses out closes only what this node
// has dialled under them. Those that others opened or gossip brought go when a certificate is pinned
// that nobody has.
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

// redial takes out and puts back the addresses of those nodes to which routes are missing, so that the
// server dials at once. Two nodes that dial each other at the same moment both refuse a duplicate.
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

// pause waits between least and twice as long, so that nodes fall out of step. It reports whether ctx goes on.
func pause(ctx context.Context, least time.Duration) bool {
	select {
	case <-time.After(least + rand.N(least)):
		return true
	case <-ctx.Done():
		return false
	}
}
