package bus

import (
	"fmt"
	"net"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// SetRoutes sets the members' route addresses (host:port), which this node keeps dialling
// indefinitely. They replace those of the previous call. The addresses in Config.Join always stay,
// and the node's own is skipped. A call that changes nothing is cheap, and with an external NATS it
// has no effect.
//
// It is needed because the server gives up on an address learnt by gossip after one failed attempt.
// Two nodes that know each other only through a third would not reconnect after a network split.
//
// Connections to addresses that are left out are closed. Errors: [ErrConfig] for a malformed
// address, in which case nothing changes; [ErrClosed].
func (n *NATS) SetRoutes(addrs []string) error {
	for _, addr := range addrs {
		if err := checkAddr("route", addr, true); err != nil {
			return err
		}
	}
	if n.server == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	routes := n.explicitRoutes(addrs)
	if slices.Equal(routes, n.routes) {
		return nil
	}
	if !n.server.Running() {
		return ErrClosed
	}
	if err := n.reloadLocked(routes); err != nil {
		return err
	}
	n.routes = routes
	return nil
}

// reloadLocked reloads the running server with these explicit routes and the ping limit that
// n.strict selects.
func (n *NATS) reloadLocked(routes []string) error {
	options, err := n.optionsWith(routes)
	if err != nil {
		return err
	}
	if err := n.server.ReloadOptions(options); err != nil {
		return fmt.Errorf("reload routes: %w", err)
	}
	return nil
}

// RouteAddr returns the host:port at which other nodes can open a route to this one, which is
// Config.Advertise if that is set. It is empty with an external NATS.
func (n *NATS) RouteAddr() string {
	if n.listens == "" || n.cfg.Advertise != "" {
		return n.cfg.Advertise
	}
	host, port, err := net.SplitHostPort(n.listens)
	if err != nil {
		return n.listens
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = machineAddr()
	}
	return net.JoinHostPort(host, port)
}

// ListenAddr returns the host:port that the embedded server is bound to, regardless of what is
// advertised. It is empty with an external NATS.
func (n *NATS) ListenAddr() string { return n.listens }

// machineAddr returns an address of this machine that other nodes may be able to reach: the first
// global unicast address, preferring IPv4, or else loopback.
func machineAddr() string {
	best := "127.0.0.1"
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return best
	}
	for _, addr := range addrs {
		prefix, ok := addr.(*net.IPNet)
		if !ok || !prefix.IP.IsGlobalUnicast() {
			continue
		}
		if prefix.IP.To4() != nil {
			return prefix.IP.String()
		}
		if best == "127.0.0.1" {
			best = prefix.IP.String()
		}
	}
	return best
}

// dialledAddrs returns the current explicit routes.
func (n *NATS) dialledAddrs() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.routes)
}

// openRoutes returns the open connections to other nodes.
func (n *NATS) openRoutes() []*server.RouteInfo {
	routez, err := n.server.Routez(nil)
	if err != nil {
		return nil // the server is down
	}
	return routez.Routes
}

// connectedPeers returns the server names of the nodes to which all pooled connections are up. The
// first connection alone proves little, because it counts as up before the peer has checked the
// password.
func (n *NATS) connectedPeers() map[string]bool {
	connections, names := make(map[string]int), make(map[string]bool)
	for _, route := range n.openRoutes() {
		if route.Account == "" { // a pooled connection
			connections[route.RemoteID]++
		}
		if connections[route.RemoteID] >= routePoolSize {
			names[route.RemoteName] = true
		}
	}
	return names
}
