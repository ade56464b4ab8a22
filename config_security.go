package kvnode

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/certs"
	"github.com/kvnode/kvnode/rest"
)

// TLSFiles names PEM files: a certificate, its key, and the authorities that are trusted.
type TLSFiles = certs.Files

// clientChecks are the rules for the fields that say who may ask the node.
func (c Config) clientChecks() []configCheck {
	checks := append(pairChecks(c.TLS, "TLS", "--tls"), []configCheck{
		{c.TLS.CA == "" || c.TLS.Cert != "", "TLS.CA", c.TLS.CA, "it with --tls-cert and --tls-key (Config.TLS)"},
		{!c.RequireClientCert || c.TLS.CA != "", "RequireClientCert", "true", "it with the authority of these certificates, --tls-ca (Config.TLS.CA)"},
		{c.MaxConnections > 0, "MaxConnections", strconv.Itoa(c.MaxConnections), "a positive number"},
	}...)
	for _, origin := range c.AllowOrigins {
		checks = append(checks, configCheck{rest.CheckOrigin(origin) == nil, "AllowOrigins", origin, "a scheme and a host, such as https://app.example"})
	}
	return checks
}

// routeChecks are the rules for the fields that say who may be a member.
func (c Config) routeChecks() []configCheck {
	const (
		external = "it with an external NATS, --nats-url (Config.NATSURL)"
		embedded = "it without --nats-url (Config.NATSURL): with an external NATS a node has no routes"
	)
	own, secret, hasRoutes := c.RouteTLS, c.ClusterSecretFile, c.NATSURL == ""
	return slices.Concat(pairChecks(own, "RouteTLS", "--route"), pairChecks(c.NATSTLS, "NATSTLS", "--nats"), []configCheck{
		{own.Cert == "" || own.CA != "", "RouteTLS.Cert", own.Cert, "it with the authority of all nodes, --route-ca (Config.RouteTLS.CA)"},
		{own.CA == "" || own.Cert != "", "RouteTLS.CA", own.CA, "it with --route-cert and --route-key (Config.RouteTLS)"},
		{own.Cert == "" || secret == "", "RouteTLS.Cert", own.Cert, "either it or --cluster-secret-file (Config.ClusterSecretFile)"},
		{own.Cert == "" || hasRoutes, "RouteTLS.Cert", own.Cert, embedded},
		{secret == "" || hasRoutes, "ClusterSecretFile", "xxxxx", embedded}, // the secret may stand in place of its path
		{c.NATSTLS.Cert == "" || !hasRoutes, "NATSTLS.Cert", c.NATSTLS.Cert, external},
		{c.NATSTLS.CA == "" || !hasRoutes, "NATSTLS.CA", c.NATSTLS.CA, external},
		{c.NATSCredentialsFile == "" || !hasRoutes, "NATSCredentialsFile", c.NATSCredentialsFile, external},
		{
			c.UsersFile == "" || !hasRoutes || cmp.Or(secret, own.Cert) != "" || !c.routesBeyondLoopback(), "UsersFile", c.UsersFile,
			"it with --cluster-secret-file (Config.ClusterSecretFile) or --route-cert: " +
				"the routes go beyond loopback, and whoever reaches them would read and write without logging in",
		},
	})
}

// pairChecks see to it that a certificate and its key come together.
func pairChecks(f TLSFiles, field, flag string) []configCheck {
	return []configCheck{
		{f.Cert == "" || f.Key != "", field + ".Cert", f.Cert, "it with its key, " + flag + "-key (Config." + field + ".Key)"},
		{f.Key == "" || f.Cert != "", field + ".Key", f.Key, "it with its certificate, " + flag + "-cert (Config." + field + ".Cert)"},
	}
}

// routesBeyondLoopback says whether routes may come from other machines, or lead there.
func (c Config) routesBeyondLoopback() bool {
	return beyondLoopback(c.Route) || beyondLoopback(c.Advertise) ||
		slices.ContainsFunc(c.Join, func(addr string) bool { return beyondLoopback(c.dial(addr)) })
}

// beyondLoopback says whether an address, if there is one, may be of more than this machine. It
// looks up no names.
func beyondLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return addr != "" && !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
}
