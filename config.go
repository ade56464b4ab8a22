package kvnode

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/rest"
)

// Defaults of a node.
const (
	DefaultHTTP    = "127.0.0.1:7070"
	DefaultRoute   = "127.0.0.1:6222"
	DefaultCluster = "kvnode"
)

// What follows a trap at the merging node.
const (
	// OnTrapRestart restarts the node within the process; it keeps its replicas. The default.
	OnTrapRestart = string(engine.RestartInPlace)
	// OnTrapExit ends the node with ErrExitOnTrap once a ready peer has confirmed everything that it holds, so that a supervisor starts it again.
	OnTrapExit = string(engine.ExitProcess)
)

// Config is everything that Open needs to know. Zero fields mean the defaults.
type Config struct {
	// Name is the node's name for people, unique among the live members. Default: the host's name.
	Name string
	// HTTP is the address (host:port) of the HTTP API; port 0 takes a free one. "-" serves no HTTP. Default 127.0.0.1:7070.
	HTTP string
	// Route is the address on which other nodes connect; port 0 takes a free one. Default 127.0.0.1:6222.
	Route string
	// Advertise is what other nodes are told instead of Route, behind NAT for example. Default: Route.
	Advertise string
	// Join are route addresses of other nodes; one is enough, gossip does the rest. Default: none, the node starts alone.
	Join []string
	// Dial maps addresses of other nodes, from Join or from what they tell of themselves, to those that are dialled in their place: proxies or tunnels.
	// Default: none.
	Dial map[string]string
	// Cluster is the cluster's name; nodes of other clusters are refused. Default "kvnode".
	Cluster string
	// DataDir keeps tables on disc, what the cluster knows, the addresses of known members, and compiled handlers. Default: none, nothing is written to disk.
	DataDir string
	// Storage is where tables are kept that are created at this node and do not say: InMemory or OnDisc, which needs a DataDir. Default InMemory.
	Storage Storage
	// CacheDir keeps compiled handlers; nodes of one user may share it. It holds executable code. Default: cache in DataDir, if there is one.
	CacheDir string
	// NATSURL names an external NATS cluster to use instead of an embedded server. Default: none.
	NATSURL string
	// OnTrap is OnTrapRestart or OnTrapExit.
	OnTrap string
	// ReadyWait is how long a joining node waits for a first peer before it serves alone. Default 3 s.
	ReadyWait time.Duration
	// AwaitOthers lets a node wait as a joining one does, though it has no Join: it may have been a member before, and the others find it when it is back.
	// Default false: a node that knows nobody serves at once, with empty tables.
	AwaitOthers bool
	// ForgetAfter is how long a member may be away before nothing waits for it any more. Default 24 h.
	ForgetAfter time.Duration
	// LateBytes bounds the memory for overwritten values, which are kept for ten minutes: a write that builds on an old read is merged with what was read.
	// Default 64 MiB.
	LateBytes int64
	// ForgetOnLeave takes the node out of the members when it is closed, for nodes that others with new names replace: quorums are right at once, and
	// nothing waits for it. First it hands over its vote for strong tables, and a ready member gets everything that it has.
	// A restart, or an exit, after a trap takes nothing out. Default: it stays a member until
	// it is forgotten.
	ForgetOnLeave bool
	// StaleAfter is how long nothing may come from another node before the connections to it are closed and dialled anew. Parts of what is large count, each
	// of 256 KiB, and a node counts as gone after three tenths of this, 1.2 s at least: that asks for links of 2 Mbit/s. With a longer time slower ones do,
	// and cuts are noticed later. Default 4 s.
	StaleAfter time.Duration
	// ClusterSecretFile holds secrets, one a line. Routes then have TLS, and lead only to nodes that
	// share one of them. Default: none, routes are open to whoever reaches them.
	ClusterSecretFile string
	// RouteTLS protects routes by certificates instead; all three files are needed. Default: none.
	RouteTLS TLSFiles
	// NATSTLS has the authority of an external NATS, and the certificate that it is shown. Default:
	// the system's authorities, and no certificate.
	NATSTLS TLSFiles
	// NATSCredentialsFile holds the JWT and the seed of a user of an external NATS. Default: none.
	NATSCredentialsFile string
	// TLS makes the HTTP API speak HTTPS. Its CA verifies clients, and the peers that requests are
	// passed on to. The files are read again when they change. Default: plain HTTP.
	TLS TLSFiles
	// RequireClientCert answers requests without a certificate from TLS.CA with 401, except those for
	// /healthz, /readyz and, with OpenMetrics, /metrics. Default false.
	RequireClientCert bool
	// UsersFile says who may do what over HTTP; the methods of Node ask for no login. Routes beyond
	// loopback then need ClusterSecretFile or RouteTLS. Default: none, everybody may do everything.
	UsersFile string
	// OpenMetrics serves GET /metrics without a login although there are users. Default false.
	OpenMetrics bool
	// AllowOrigins are web pages, such as https://app.example, that may send any request and read its
	// answer (CORS), at any address; with users they log in like other clients. Default: none, so
	// pages of another origin neither write nor read answers.
	AllowOrigins []string
	// MaxConnections bounds the open connections of the HTTP API; each costs a file descriptor.
	// Default 32768.
	MaxConnections int
	// Logger gets what an operator should know, in order and from a goroutine of its own, so it may
	// block. Open and Close wait a second at most for it. Lines beyond a backlog of 4 MiB are dropped
	// and counted. Default: nothing is logged.
	Logger *slog.Logger
	// Events receives what happens in the engine, on its own goroutines; it must not block nor call the node. Default: nowhere.
	Events func(Event)
	// Metrics is where the node registers its metrics, besides GET /metrics of its HTTP API; they are taken out again when the node ends. Several
	// nodes of one process need a Registerer each, by prometheus.WrapRegistererWith for example. Default: nowhere else.
	Metrics prometheus.Registerer
	// WrapBus may change the network's configuration before it opens, for tests and demonstrations that cut links. Default: none.
	WrapBus func(bus.Config) bus.Config
}

// DefaultConfig returns the defaults; the name is the host's.
func DefaultConfig() Config {
	name, err := os.Hostname()
	if err != nil {
		name = "node"
	}
	return Config{
		Name: name, HTTP: DefaultHTTP, Route: DefaultRoute, Cluster: DefaultCluster, OnTrap: OnTrapRestart, Storage: InMemory, ReadyWait: 3 * time.Second,
		ForgetAfter: 24 * time.Hour, LateBytes: engine.DefaultConfig().LateBytes, StaleAfter: bus.DefaultStaleAfter, MaxConnections: rest.DefaultConfig().MaxConnections,
		Logger: slog.New(slog.DiscardHandler), Events: func(Event) {}, WrapBus: func(c bus.Config) bus.Config { return c },
	}
}

// withDefaults fills the zero fields.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	for _, f := range []struct{ field, value *string }{
		{&c.Name, &d.Name}, {&c.HTTP, &d.HTTP}, {&c.Route, &d.Route}, {&c.Cluster, &d.Cluster}, {&c.OnTrap, &d.OnTrap},
	} {
		if *f.field == "" {
			*f.field = *f.value
		}
	}
	c.Storage = cmp.Or(c.Storage, d.Storage)
	c.MaxConnections = cmp.Or(c.MaxConnections, d.MaxConnections)
	if c.ReadyWait == 0 {
		c.ReadyWait = d.ReadyWait
	}
	if c.ForgetAfter == 0 {
		c.ForgetAfter = d.ForgetAfter
	}
	if c.LateBytes == 0 {
		c.LateBytes = d.LateBytes
	}
	if c.StaleAfter == 0 {
		c.StaleAfter = d.StaleAfter
	}
	if c.Logger == nil {
		c.Logger = d.Logger
	}
	if c.Events == nil {
		c.Events = d.Events
	}
	if c.WrapBus == nil {
		c.WrapBus = d.WrapBus
	}
	return c
}

// noHTTP is the HTTP address that means: no HTTP API.
const noHTTP = "-"

// ConfigError is a field of Config that holds nonsense.
type ConfigError struct {
	// Field is the name of the field, Given what it holds, Want what is right.
	Field, Given, Want string
}

// Error names the field, what it holds and what is right.
func (e *ConfigError) Error() string {
	return fmt.Sprintf("config: %s %q: use %s", e.Field, e.Given, e.Want)
}

// configCheck is one rule for a field, and the ConfigError if it is broken.
type configCheck struct {
	ok                 bool
	field, given, want string
}

// Validate refuses nonsense with a *ConfigError about the first field that is wrong. Zero fields that have a default are right. It looks at the values
// alone: whether an address is free shows when the node opens.
func (c Config) Validate() error {
	c = c.withDefaults()
	const dialled = "host:port that others can dial, such as " + DefaultRoute
	checks := []configCheck{
		{validName(c.Name), "Name", c.Name, "1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit"},
		{c.HTTP == noHTTP || validListen(c.HTTP), "HTTP", c.HTTP, "host:port such as " + DefaultHTTP + ", or '-' for no HTTP"},
		{validListen(c.Route), "Route", c.Route, "host:port such as " + DefaultRoute},
		{c.Advertise == "" || validDial(c.Advertise), "Advertise", c.Advertise, dialled},
		{validCluster(c.Cluster), "Cluster", c.Cluster, "1 to 128 printable bytes without spaces"},
		{c.OnTrap == OnTrapRestart || c.OnTrap == OnTrapExit, "OnTrap", c.OnTrap, OnTrapRestart + " or " + OnTrapExit},
		{c.ReadyWait > 0, "ReadyWait", c.ReadyWait.String(), "a positive time such as 3s"},
		{c.ForgetAfter > 0, "ForgetAfter", c.ForgetAfter.String(), "a positive time such as 24h"},
		{c.Storage == InMemory || c.Storage == OnDisc, "Storage", string(c.Storage), string(InMemory) + " or " + string(OnDisc)},
		{c.Storage != OnDisc || c.DataDir != "", "Storage", string(c.Storage), "it with a data directory, --data (Config.DataDir)"},
		{c.LateBytes > 0, "LateBytes", strconv.FormatInt(c.LateBytes, 10), "a positive number of bytes such as 67108864"},
		{c.StaleAfter > 0, "StaleAfter", c.StaleAfter.String(), "a positive time such as 4s"},
	}
	for _, addr := range c.Join {
		checks = append(checks, configCheck{validDial(addr), "Join", addr, dialled})
	}
	for addr, instead := range c.Dial {
		checks = append(checks, configCheck{validDial(addr) && validDial(instead), "Dial", addr + "=" + instead, "two addresses, each " + dialled})
	}
	for _, check := range slices.Concat(checks, c.clientChecks(), c.routeChecks()) {
		if !check.ok {
			return &ConfigError{Field: check.field, Given: check.given, Want: check.want}
		}
	}
	return nil
}

// dial returns the address to dial for a node at addr.
func (c Config) dial(addr string) string {
	if instead, ok := c.Dial[addr]; ok {
		return instead
	}
	return addr
}

// suspectAfter is how long a member may be silent before it counts as gone.
func (c Config) suspectAfter() time.Duration {
	return max(engine.DefaultConfig().SuspectAfter, c.StaleAfter*3/10)
}

// validName asks the engine, which has the rule.
func validName(name string) bool {
	c := engine.DefaultConfig()
	c.Name, c.Actor = name, clock.ActorFrom([clock.ActorSize]byte{1})
	return c.Validate() == nil
}

// validListen, validDial and validCluster ask the bus, which has the rules. It takes an empty address for none, hence the first condition.
func validListen(addr string) bool { return addr != "" && validBus(bus.Config{Route: addr}) }
func validDial(addr string) bool   { return addr != "" && validBus(bus.Config{Advertise: addr}) }
func validCluster(n string) bool   { return validBus(bus.Config{Cluster: n}) }

func validBus(c bus.Config) bool {
	c.ID = "any"
	return c.Validate() == nil
}

// ErrDataDir says that the data directory cannot be used.
var ErrDataDir = errors.New("data directory cannot be written: choose another with --data, or mend its permissions, or make room on its disk")

// ErrStore is returned when what is on disc cannot be used; the chain says why, and what to do.
var ErrStore = errors.New("what is in the data directory cannot be used")

// probeBytes is what is written to find out whether there is room.
const probeBytes = 64 << 10

// prepareDataDir makes sure that the data directory is there and can be written. It returns the folder for compiled handlers.
func (c Config) prepareDataDir() (cache string, err error) {
	if c.DataDir == "" {
		return c.CacheDir, nil
	}
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return "", fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	if err := probe(c.DataDir); err != nil {
		return "", fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	if c.CacheDir != "" {
		return c.CacheDir, nil
	}
	return filepath.Join(c.DataDir, "cache"), nil
}

// probe writes a file and removes it.
func probe(dir string) error {
	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, probeBytes))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}
