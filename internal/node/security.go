package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/kv"
)

// Reload sets the memory limit and reads the credentials again, those of the routes from files; see
// kvnode.Node.Reload.
func (n *Node) Reload(ctx context.Context, maxMemory int64, files security.Files) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	n.memory.Set(maxMemory)
	err := errors.Join(n.credentials.Reload(), security.ReloadError("routes", n.reloadRoutes(ctx, files)))
	n.compareUsers()
	return err
}

// reloadRoutes reads the credentials of the routes again and applies them to the bus. It retries if
// the node restarts in place meanwhile.
func (n *Node) reloadRoutes(ctx context.Context, files security.Files) error {
	// A setting that is removed by mistake must not bring back the node's own secret, which the other members may lack.
	n.wasGivenSecret = n.wasGivenSecret || n.cfg.Files.ProtectsRoutes() || files.ProtectsRoutes()
	if !n.wasGivenSecret {
		files = n.withOwnSecret(files)
	}
	next, err := security.ReadRoutes(files, n.cfg.Logger)
	if err != nil {
		return err
	}
	for {
		i, err := n.incarnation(ctx)
		if err != nil {
			return err
		}
		if err := n.credentials.SetRoutes(i.bus, next); !errors.Is(err, bus.ErrClosed) || n.current.Load() == i {
			return err
		}
	}
}

// protectData keeps a data directory that has been served with users from being served without.
func (n *Node) protectData() error {
	switch {
	case n.credentials.Users != nil:
		return n.dir.RequireUsers()
	case n.cfg.Insecure:
		return nil
	}
	return n.dir.CheckOpenAccess()
}

// openUserCheck lets the node compare its users with those of the other members. It does nothing if
// the node has no users and uses an external NATS, because the node's account there may not allow
// further subjects or connections.
func (i *incarnation) openUserCheck(n *Node) (err error) {
	if n.cfg.Bus.URL != "" && n.credentials.Users == nil {
		return nil
	}
	if i.userCheck, err = security.NewUserCheck(i.bus, n.credentials, n.cfg.Logger.With("node", n.cfg.Name)); err != nil {
		return fmt.Errorf("network: %w", err)
	}
	return nil
}

// compareUsers triggers a comparison of users ahead of its schedule. It does not block.
func (n *Node) compareUsers() {
	if i := n.current.Load(); i != nil {
		i.userCheck.Trigger()
	}
}

// exposedAddrs returns the addresses beyond loopback at which the node requires no authentication.
func (n *Node) exposedAddrs(i *incarnation) (addrs []string) {
	for _, addr := range []string{n.http.Addr, n.redis.addr} {
		if n.credentials.Users == nil && !n.cfg.HTTP.RequireClientCert && security.BeyondLoopback(addr) {
			addrs = append(addrs, addr)
		}
	}
	if route := i.bus.ListenAddr(); security.BeyondLoopback(route) && i.bus.Security() == bus.SecurityPlain {
		addrs = append(addrs, route)
	}
	return addrs
}

// warnOfExposure logs what others on the network can do or read.
func (n *Node) warnOfExposure(i *incarnation) {
	log := n.cfg.Logger.With("node", n.cfg.Name)
	for _, addr := range n.exposedAddrs(i) {
		log.Warn("whoever reaches this address may read, write and install code: see --users and --cluster-secret-file", "address", addr)
	}
	n.credentials.WarnOfClearText(n.http.Addr, log)
	n.credentials.WarnOfClearText(n.redis.addr, log)
	if n.credentials.Users != nil && n.cfg.Bus.URL != "" && i.bus.Security() == bus.SecurityPlain {
		log.Warn("all data travels through the external NATS in the clear, and --users does not protect it there: see --nats-ca")
	}
}

// addSecurityStatus fills in the fields of a status that say who can reach the node's data.
func (n *Node) addSecurityStatus(i *incarnation, s *kv.Status) {
	s.Routes, s.Exposed = string(i.bus.Security()), len(n.exposedAddrs(i)) > 0
	s.CertificatesEnding, s.FailingIssuers = n.credentials.Expiring(), n.credentials.Users.FailingIssuers()
	s.Users, s.OtherUsers = n.credentials.Users.Fingerprint(), i.userCheck.Mismatches(s.Members)
}
