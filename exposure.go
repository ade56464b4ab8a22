package kvnode

import (
	"fmt"

	"github.com/kvnode/kvnode/bus"
)

// exposed returns the addresses beyond loopback at which the node lets in everybody.
func (n *Node) exposed(i *incarnation) (addrs []string) {
	if n.credentials.users == nil && !n.cfg.RequireClientCert && beyondLoopback(i.http) {
		addrs = append(addrs, i.http)
	}
	if route := i.bus.ListenAddr(); beyondLoopback(route) && i.bus.Security() == bus.SecurityPlain {
		addrs = append(addrs, route)
	}
	return addrs
}

// warnOfExposure logs what others on the network can do, or read.
func (n *Node) warnOfExposure(i *incarnation) {
	log := n.cfg.Logger.With("node", n.cfg.Name)
	for _, addr := range n.exposed(i) {
		log.Warn("whoever reaches this address may read, write and install code: see --users and --cluster-secret-file", "address", addr)
	}
	if n.credentials.users == nil {
		return
	}
	if n.credentials.http == nil && beyondLoopback(i.http) {
		log.Warn("passwords and tokens travel in the clear: see --tls-cert", "address", i.http)
	}
	if n.cfg.NATSURL != "" && i.bus.Security() == bus.SecurityPlain {
		log.Warn("all data travel through the external NATS in the clear, and --users does not guard them there: see --nats-ca")
	}
}

// describeExposure adds to a status who can get at the node's data.
func (n *Node) describeExposure(i *incarnation, s *Status) {
	s.Routes, s.Exposed = string(i.bus.Security()), len(n.exposed(i)) > 0
	s.CertificatesEnding = n.credentials.ending()
	s.Users, s.OtherUsers = n.credentials.users.Fingerprint(), i.fingerprints.mismatches(s.Members)
}

// openFingerprints lets the node compare its users with those of the others. At an external NATS a
// node without users stays out of it: its account there may not allow further subjects or connections.
func (i *incarnation) openFingerprints(n *Node) error {
	if n.cfg.NATSURL != "" && n.credentials.users == nil {
		return nil
	}
	port, err := i.bus.Port(usersPort)
	if err != nil {
		return fmt.Errorf("network: %w", err)
	}
	i.fingerprints = newFingerprints(port, n.credentials.users.Fingerprint, n.cfg.Logger.With("node", n.cfg.Name))
	return nil
}

// compareUsers asks the members for their users before it is due. It does not block.
func (n *Node) compareUsers() {
	if i := n.peek(); i != nil && i.fingerprints != nil {
		tell(i.fingerprints.due, struct{}{})
	}
}
