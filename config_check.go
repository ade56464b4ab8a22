package kvnode

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
)

// minJournalBytes leaves room for a few files of the journal.
const minJournalBytes = 64 << 10

// maskedSecret takes the place of a secret in a ConfigError.
const maskedSecret = "xxxxx"

// ConfigError reports an invalid field of Config or ReplicaConfig.
type ConfigError struct {
	// Field is the name of the field, Given its value, and Want a description of valid values.
	Field, Given, Want string
}

// Error names the field, its value, and what would be valid.
func (e *ConfigError) Error() string {
	return fmt.Sprintf("config: %s %q: use %s", e.Field, e.Given, e.Want)
}

// configCheck is the result of one validation rule, with the parts of its ConfigError.
type configCheck struct {
	ok                 bool
	field, given, want string
}

// Validate returns a *ConfigError for the first invalid field. Zero fields that have a default are
// valid. It checks only the values; whether an address is free, for example, shows in Open.
func (c Config) Validate() error {
	c = c.withDefaults()
	const dialled = "host:port that others can dial, such as " + DefaultRoute
	checks := []configCheck{
		{validName(c.Name), "Name", c.Name, "1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit"},
		{c.HTTP == noHTTP || validListen(c.HTTP), "HTTP", c.HTTP, "host:port such as " + DefaultHTTP + ", or '-' for no HTTP"},
		{c.RESP == "" || validListen(c.RESP), "RESP", c.RESP, "host:port such as 127.0.0.1:6379"},
		{c.RESP != c.HTTP && c.RESP != c.Route || strings.HasSuffix(c.RESP, ":0"), "RESP", c.RESP, "a port of its own, such as 127.0.0.1:6379"},
		{c.RESPAdvertise == "" || validDial(c.RESPAdvertise), "RESPAdvertise", c.RESPAdvertise, "host:port that clients can dial, such as 192.0.2.1:6379"},
		{c.RESPAdvertise == "" || c.RESP != "", "RESP", c.RESP, "host:port such as 0.0.0.0:6379, since an address is advertised for it"},
		{validListen(c.Route), "Route", c.Route, "host:port such as " + DefaultRoute},
		{c.Advertise == "" || validDial(c.Advertise), "Advertise", c.Advertise, dialled},
		{validCluster(c.Cluster), "Cluster", c.Cluster, "1 to 128 printable bytes without spaces"},
		{c.Site == "" || validName(c.Site), "Site", c.Site, "1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit"},
		{c.OnTrap == OnTrapRestart || c.OnTrap == OnTrapExit, "OnTrap", c.OnTrap, OnTrapRestart + " or " + OnTrapExit},
		{c.BootstrapExpect >= 0, "BootstrapExpect", strconv.Itoa(c.BootstrapExpect), "the number of nodes that start the cluster, such as 3"},
		{c.ReadyWait > 0, "ReadyWait", c.ReadyWait.String(), "a positive duration such as 3s"},
		{c.ForgetAfter > 0, "ForgetAfter", c.ForgetAfter.String(), "a positive duration such as 24h"},
		{c.LeaveTimeout >= 0, "LeaveTimeout", c.LeaveTimeout.String(), "a duration such as 1h, or 0 for no limit"},
		{c.Storage == "" || c.Storage == InMemory || c.Storage == OnDisk, "Storage", string(c.Storage), "memory or disk"},
		{c.Storage != OnDisk || c.DataDir != "", "Storage", string(c.Storage), "it with a data directory, --data (Config.DataDir)"},
		{c.MaxMemory == 0 || c.MaxMemory >= memlimit.MinBytes, "MaxMemory", strconv.FormatInt(c.MaxMemory, 10), "at least 256MiB (268435456 bytes)"},
		{c.ForgetDevicesAfter >= time.Hour, "ForgetDevicesAfter", c.ForgetDevicesAfter.String(), "a duration of at least 1h, such as 2160h for 90 days"},
		{c.LateBytes > 0, "LateBytes", strconv.FormatInt(c.LateBytes, 10), "a positive number of bytes such as 67108864"},
		{c.HistoryBytes >= 0, "HistoryBytes", strconv.FormatInt(c.HistoryBytes, 10), "a positive number of bytes such as 1073741824"},
		{c.JournalBytes >= minJournalBytes, "JournalBytes", strconv.FormatInt(c.JournalBytes, 10), "at least 65536 bytes, such as 268435456"},
		{c.JournalAge > 0, "JournalAge", c.JournalAge.String(), "a positive duration such as 720h"},
		{c.StaleAfter > 0, "StaleAfter", c.StaleAfter.String(), "a positive duration such as 4s"},
	}
	for _, addr := range c.Join {
		checks = append(checks, configCheck{validDial(addr), "Join", addr, dialled})
	}
	for addr, instead := range c.Dial {
		checks = append(checks, configCheck{validDial(addr) && validDial(instead), "Dial", addr + "=" + instead, "two addresses, each " + dialled})
	}
	return firstFailure(checks, c.clientChecks(), c.routeChecks(), c.contentChecks(), c.exposureChecks())
}

func firstFailure(checks ...[]configCheck) error {
	for _, check := range slices.Concat(checks...) {
		if !check.ok {
			return &ConfigError{Field: check.field, Given: check.given, Want: check.want}
		}
	}
	return nil
}

// validName uses the engine's rule.
func validName(name string) bool {
	c := engine.DefaultConfig()
	c.Name, c.Actor = name, clock.ActorFrom([clock.ActorSize]byte{1})
	return c.Validate() == nil
}

// validListen, validDial and validCluster use the rules of the bus. The bus accepts an empty
// address, meaning none, so that is excluded here.
func validListen(addr string) bool { return addr != "" && validBus(bus.Config{Route: addr}) }
func validDial(addr string) bool   { return addr != "" && validBus(bus.Config{Advertise: addr}) }
func validCluster(n string) bool   { return validBus(bus.Config{Cluster: n}) }

func validBus(c bus.Config) bool {
	c.ID = "any"
	return c.Validate() == nil
}

// exposureChecks refuses addresses beyond loopback at which the node would let anyone in.
func (c Config) exposureChecks() []configCheck {
	if c.UsersFile != "" || c.Insecure {
		return nil
	}
	const (
		otherwise = ", or --insecure (Insecure) to let anyone who reaches it read, write and install code"
		client    = "a loopback address, or add --users (UsersFile)" + otherwise
		route     = "a loopback address, or add --cluster-secret-file (ClusterSecretFile)" + otherwise
	)
	isOpenToClients := func(addr string) bool { return addr != noHTTP && !c.RequireClientCert && security.BeyondLoopback(addr) }
	hasPlainRoutes := c.NATSURL == "" && !c.securityFiles().ProtectsRoutes()
	return []configCheck{
		{!isOpenToClients(c.HTTP), "HTTP", c.HTTP, client},
		{!isOpenToClients(c.RESP), "RESP", c.RESP, client},
		{!hasPlainRoutes || !security.BeyondLoopback(c.Route), "Route", c.Route, route},
		{!hasPlainRoutes || !security.BeyondLoopback(c.Advertise), "Advertise", c.Advertise, route},
	}
}

// clientChecks validates the fields that control access by clients.
func (c Config) clientChecks() []configCheck {
	checks := append(pairChecks(c.TLS, "TLS", "--tls"), []configCheck{
		{c.TLS.CA == "" || c.TLS.Cert != "", "TLS.CA", c.TLS.CA, "it with --tls-cert and --tls-key (Config.TLS)"},
		{!c.RequireClientCert || c.TLS.CA != "", "RequireClientCert", "true", "it with the CA of these certificates, --tls-ca (Config.TLS.CA)"},
		{c.MaxConnections > 0, "MaxConnections", strconv.Itoa(c.MaxConnections), "a positive number"},
	}...)
	for _, origin := range c.AllowOrigins {
		checks = append(checks, configCheck{httpserver.CheckOrigin(origin) == nil, "AllowOrigins", origin, "a scheme and a host, such as https://app.example"})
	}
	for _, host := range c.AllowHosts {
		checks = append(checks, configCheck{httpserver.CheckHost(host) == nil, "AllowHosts", host, "a DNS name without a scheme or a port, such as kv.example"})
	}
	return checks
}

// routeChecks validates the fields that control which nodes may join.
func (c Config) routeChecks() []configCheck {
	const (
		external = "it with an external NATS, --nats-url (Config.NATSURL)"
		embedded = "it without --nats-url (Config.NATSURL): with an external NATS a node has no routes"
	)
	own, secret, hasRoutes := c.RouteTLS, c.ClusterSecretFile, c.NATSURL == ""
	return slices.Concat(pairChecks(own, "RouteTLS", "--route"), pairChecks(c.NATSTLS, "NATSTLS", "--nats"), []configCheck{
		{own.Cert == "" || own.CA != "", "RouteTLS.Cert", own.Cert, "it with the CA of all nodes, --route-ca (Config.RouteTLS.CA)"},
		{own.CA == "" || own.Cert != "", "RouteTLS.CA", own.CA, "it with --route-cert and --route-key (Config.RouteTLS)"},
		{own.Cert == "" || secret == "", "RouteTLS.Cert", own.Cert, "either it or --cluster-secret-file (Config.ClusterSecretFile)"},
		{own.Cert == "" || hasRoutes, "RouteTLS.Cert", own.Cert, embedded},
		{secret == "" || hasRoutes, "ClusterSecretFile", maskedSecret, embedded}, // masked, in case the secret itself was given instead of a path
		{c.NATSTLS.Cert == "" || !hasRoutes, "NATSTLS.Cert", c.NATSTLS.Cert, external},
		{c.NATSTLS.CA == "" || !hasRoutes, "NATSTLS.CA", c.NATSTLS.CA, external},
		{c.NATSCredentialsFile == "" || !hasRoutes, "NATSCredentialsFile", c.NATSCredentialsFile, external},
	})
}

// pairChecks requires that a certificate and its key are given together.
func pairChecks(f TLSFiles, field, flag string) []configCheck {
	return []configCheck{
		{f.Cert == "" || f.Key != "", field + ".Cert", f.Cert, "it with its key, " + flag + "-key (Config." + field + ".Key)"},
		{f.Key == "" || f.Cert != "", field + ".Key", f.Key, "it with its certificate, " + flag + "-cert (Config." + field + ".Cert)"},
	}
}

// contentChecks validates the fields for content tables.
func (c Config) contentChecks() []configCheck {
	own := c.Content
	_, hasSlots := content.ResolveSlots(own.Slots, c.Name)
	return []configCheck{
		{hasSlots, "Content.Slots", own.Slots, "a range from 0 to 255 such as 170-84, none, or from-name with a name such as a-0-84"},
		{own.Weight > 0, "Content.Weight", strconv.Itoa(own.Weight), "a positive number"},
		{own.Weight == 1 || own.Slots == "", "Content.Weight", strconv.Itoa(own.Weight), "either it or --slots (Config.Content.Slots)"},
		{own.MaxBytes >= 0, "Content.MaxBytes", strconv.FormatInt(own.MaxBytes, 10), "a positive number of bytes"},
		{own.Rate > 0, "Content.Rate", strconv.FormatInt(own.Rate, 10), "a positive number of bytes per second"},
		{own.Grace > 0, "Content.Grace", own.Grace.String(), "a positive duration such as 10m"},
		{own.Interval >= time.Millisecond, "Content.Interval", own.Interval.String(), "a duration of at least 1ms"},
		{own.ScrubPeriod >= time.Millisecond, "Content.ScrubPeriod", own.ScrubPeriod.String(), "a duration of at least 1ms"},
		{c.PlainTable == "" || tablerules.IsName(c.PlainTable), "PlainTable", c.PlainTable, "the name of a table"},
		{c.PlainTable == "" || c.HTTP != noHTTP, "PlainTable", c.PlainTable, "it with an address for --http (Config.HTTP)"},
	}
}
