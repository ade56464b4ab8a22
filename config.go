package kvnode

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/tuning"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/httpport"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
)

// Design decisions.
//
// Why is a member with data not forgotten by default?
//
// A node cannot tell a dead member from the other side of a network split. Forgetting eventually discards the bases
// and tombstones that a merge with that member needs. Keeping a dead member only costs space and a place in quorums,
// and the health check reports it.
//
// Why does an empty node wait for the nodes in Join?
//
// An empty node that finds nobody cannot tell a new cluster from a network split. If it serves, applications create
// their keys again, and a merge later adds both creations up. No merge can repair that, so the node needs evidence,
// as with Consul's bootstrap_expect. A node without a disk does not wait, because all of its starts are empty.

// Defaults of a node.
const (
	DefaultHTTP    = "127.0.0.1:7070"
	DefaultRoute   = "127.0.0.1:6222"
	DefaultCluster = "kvnode"
)

// Values of Config.OnTrap: what a node does when a handler traps while the node is merging a conflict.
const (
	// OnTrapRestart restarts the node within the process, keeping its data. This is the default.
	OnTrapRestart = string(engine.RestartInPlace)
	// OnTrapExit stops the node with ErrExitOnTrap, so that a supervisor can start it again. It
	// first waits until a ready peer has confirmed all of its data.
	OnTrapExit = string(engine.ExitProcess)
)

// Config configures a node. A zero field means its default.
type Config struct {
	// Name identifies the node to people, and must be unique among the live members. Default: the
	// name with which DataDir was last used, or else the host name.
	Name string
	// HTTP is the address (host:port) of the HTTP API, such as DefaultHTTP. Port 0 picks a free port.
	// Default: "-", which opens no port.
	HTTP string
	// RESP is the address (host:port) at which the node serves Redis clients, with the users, TLS and
	// connection limit of HTTP. Port 0 picks a free port. Default: none.
	RESP string
	// RESPAdvertise is the address that clients of Redis Sentinel are told to dial instead of RESP, for
	// example behind NAT. Default: the address at which the client has reached the node. With TLS, it is
	// the host name in RESP, or for a wildcard that in Advertise or Route, if they have one.
	RESPAdvertise string
	// Route is the address on which the node accepts connections from other nodes. Port 0 picks a
	// free port. Default: 127.0.0.1:6222.
	Route string
	// Advertise is the address that other nodes are told to dial instead of Route, for example
	// behind NAT. Default: Route.
	Advertise string
	// Join lists route addresses of other nodes. One is enough, since the rest are found by gossip.
	// Default: none, and the node starts alone.
	Join []string
	// Dial maps the address of another node, whether from Join or advertised by that node, to the
	// address to dial instead, such as a proxy or a tunnel. Default: none.
	Dial map[string]string
	// Cluster is the name of the cluster. Nodes of other clusters are refused. Default: "kvnode".
	Cluster string
	// Site names the set of nodes that can fail together with this one, such as a region. Voters and
	// copies are spread over the sites, and a table with SiteScope waits for no other site.
	// Default: none, which is the site "default".
	Site string
	// DataDir holds the tables on disk, the cluster's metadata, the addresses of known members, and
	// compiled handlers. Default: none, and nothing is written to disk.
	DataDir string
	// Storage is the default storage for tables created at this node: InMemory, or OnDisk, which
	// needs a DataDir. Default: with a DataDir, OnDisk for all tables that do not evict; else InMemory.
	Storage Storage
	// CacheDir holds compiled handlers. This is executable code, so only nodes of the same system
	// user may share it. Default: the folder cache in DataDir, if there is one.
	CacheDir string
	// NATSURL names an external NATS cluster to use instead of the embedded server. Default: none.
	NATSURL string
	// OnTrap is OnTrapRestart or OnTrapExit. Default: OnTrapRestart.
	OnTrap string
	// BootstrapExpect is the number of empty nodes that start a new cluster together. With it, a node without data is not
	// ready until it has copied from a member, or has met that many empty nodes, counting itself. So a member that has lost
	// its disk cannot serve empty tables during a network split. With 1, an empty node that finds no member serves alone.
	// Default: with a DataDir and Join, the number of distinct nodes in Join, counting this one once, but at least 2. Otherwise none.
	BootstrapExpect int
	// ReadyWait is how long a joining node waits for its first peer before it serves alone. Peers
	// that it has already found get at least 3 s to answer. Default: 3 s.
	ReadyWait time.Duration
	// AwaitOthers makes a node without Join wait for ReadyWait too. Use it for a node that may have
	// been a member before, and that the others will reconnect to. It does not wait if its stored data
	// lists no other member, or with a BootstrapExpect of 1. Default: false, and a node that knows no
	// members serves at once, with empty tables.
	AwaitOthers bool
	// ForgetAfter is how long a member may be unreachable before the cluster stops waiting for it.
	// The default of 24 h applies only to members that are not expected back: those with ForgetOnLeave,
	// and those without a DataDir that have stopped gracefully or that a majority of their site misses.
	// Any other time applies to every member, so conflicts lose their bases in a longer network split.
	ForgetAfter time.Duration
	// ForgetAll makes the default of ForgetAfter apply to every member too. Default: false.
	ForgetAll bool
	// ForgetDevicesAfter is how long the cluster remembers the last writes of a device, at least an hour. If a device
	// repeats a write after that, because it never got the answer, a person must decide whether it has counted. Writes
	// that were never sent may be of any age. Give all members the same time. Default: 90 days.
	ForgetDevicesAfter time.Duration
	// MaxMemory is the memory in bytes within which the node stays, at least 256 MiB. Eventual tables
	// may take half of it, and then writes that add data fail with ErrMemoryFull. Below 8 GiB, caches
	// and queues shrink in proportion. The node never configures the garbage collector, so set
	// GOMEMLIMIT for the whole program too. Default: no limit.
	MaxMemory int64
	// LateBytes bounds the memory for overwritten values. They are kept so that a write based on an old
	// read can be merged with the value that was read as its base, for at most ten minutes unless their
	// table is three-way. The
	// idempotency keys of three-way tables may take as much again. Default:
	// 64 MiB, which shrinks to 1/128 of a MaxMemory below 8 GiB. Any other value applies as it is.
	LateBytes int64
	// FixLateBytes makes a LateBytes of 64 MiB apply as it is too. Default: false.
	FixLateBytes bool
	// HistoryBytes bounds the memory for the records of edits in three-way tables. Beyond it, conflicts
	// are settled if no member is absent, and then old edits are discarded, so that merges can fail.
	// Default: 256 MiB plus four times the size of those tables.
	HistoryBytes int64
	// JournalBytes bounds the files of the conflict journal in DataDir, and JournalAge the time for
	// which they keep a conflict. Defaults: 256 MiB and 30 days. With less, what lost a merge is gone
	// sooner.
	JournalBytes int64
	JournalAge   time.Duration
	// JournalSkipMemoryTables has no effect: the values of tables in memory never reach those files.
	JournalSkipMemoryTables bool
	// ForgetOnLeave makes Close remove the node from the cluster, so that quorums shrink at once
	// and nothing waits for it. Use it where nodes are replaced by others with new names. The node
	// first hands over its chunks and its vote for strong tables, and makes sure that a ready member
	// has all of its data. If it crashes instead, it is forgotten after ForgetAfter.
	//
	// A restart or an exit after a trap does not remove the node. Default: false, and the
	// node stays a member until it is forgotten.
	ForgetOnLeave bool
	// LeaveTimeout is how long a node with ForgetOnLeave may take to hand over its shards and chunks.
	// After that it stops, but stays a member. Default: no limit.
	LeaveTimeout time.Duration
	// StaleAfter is how long another node may be silent before the connections to it are closed and
	// dialled again. A node counts as down after three tenths of this time, but at least 1.2 s.
	// A node of another site gets fifteen round trips more.
	// Each 256 KiB part of a large message counts as a sign of life, so the default needs links of
	// 2 Mbit/s. A longer time allows slower links, but failures are noticed later. Default: 4 s.
	StaleAfter time.Duration
	// DisableCompression turns off the compression of this node's routes, since the sizes of compressed
	// packets can reveal their contents despite TLS. Otherwise a route is compressed if both nodes have a
	// Site, and its round-trip time exceeds 10 ms. Default: false.
	DisableCompression bool
	// Content configures the node's share of content tables.
	Content ContentConfig
	// PlainTable names an eventual table that is also served as plain GET, PUT and DELETE of /KEY.
	// If it is missing, the node creates it as a content table with three copies. Default: none.
	PlainTable string
	// ClusterSecretFile holds shared secrets, one on each line. With it routes use TLS, and connect
	// only nodes that have a secret in common. Default: none, and routes are open to anyone who can
	// reach them, unless there is a UsersFile.
	ClusterSecretFile string
	// RouteTLS protects routes with certificates instead of a secret. All three files are required.
	// Default: none.
	RouteTLS TLSFiles
	// NATSTLS has the CA of an external NATS, and the client certificate to present to it. Default:
	// the system's CAs, and no certificate.
	NATSTLS TLSFiles
	// NATSTLSFirst begins each connection to an external NATS with the TLS handshake, as a server
	// with handshake_first requires. Default: false.
	NATSTLSFirst bool
	// NATSCredentialsFile holds the JWT and the seed of a user of an external NATS, or only the seed
	// of an NKey. Default: none.
	NATSCredentialsFile string
	// TLS makes the HTTP API use HTTPS. Its CA verifies clients, and the peers to which requests
	// are forwarded. The files are reloaded when they change. Default: plain HTTP.
	TLS TLSFiles
	// RequireClientCert rejects requests without a certificate from TLS.CA with status 401, except
	// those for /healthz, /readyz, /ui/ and, with OpenMetrics, /metrics. Default: false.
	RequireClientCert bool
	// UsersFile defines the users of the HTTP API and their rights. It does not apply to the
	// methods of Node. With it, routes need ClusterSecretFile or RouteTLS. A node that has no Join and
	// knows no member makes a secret, and keeps it as cluster.secret in DataDir. Default: none, and
	// everyone may do everything.
	UsersFile string
	// Insecure lets a node without users listen beyond loopback, where whoever reaches it can read,
	// write and install code, or use a DataDir that has been served with users. Default: false, and Open refuses both.
	Insecure bool
	// OpenMetrics serves GET /metrics without a login even if there are users. Default: false.
	OpenMetrics bool
	// DisableConsole turns off the web console at /ui/. Default: false.
	DisableConsole bool
	// AllowOrigins lists web origins, such as https://app.example, whose pages may send any request
	// and read the response (CORS), at any address of the node. If there are users, such pages log
	// in like other clients. Default: none, and pages of other origins can neither write nor read.
	AllowOrigins []string
	// AllowHosts lists DNS names, such as kv.example, under which a node without users serves HTTP.
	// It always does under IP addresses, localhost, names without a dot and its own names. Default:
	// none, and it refuses all other names.
	AllowHosts []string
	// MaxConnections bounds the open connections of the HTTP API, each of which costs a file
	// descriptor. The node allows fewer if it lacks descriptors, and at most one for each 256 KiB of
	// MaxMemory. Default: 32768.
	MaxConnections int
	// Logger receives the node's log. It is called in order from a separate goroutine, so it may
	// block; Open and Close wait at most a second for it. Lines beyond a backlog of 4 MiB are
	// dropped and counted. Default: nothing is logged.
	Logger *slog.Logger
	// Events is called for each event, on the engine's goroutines. It must not block or call the
	// node. Default: none.
	Events func(Event)
	// Metrics is an additional registry for the node's metrics, which are always served at GET
	// /metrics. They are unregistered when the node stops. Each node of a process needs its own
	// Registerer, for example from prometheus.WrapRegistererWith. Default: none.
	Metrics prometheus.Registerer
	// WrapBus may change the configuration of the network before it opens. It is meant for tests
	// and demonstrations that cut links. Default: none.
	WrapBus func(bus.Config) bus.Config
	// Internal is set by the command line and by the tests of this module. Programs leave it zero.
	Internal tuning.Options
}

// ContentConfig configures how a node stores the chunks of content tables. A zero field means its
// default.
type ContentConfig struct {
	// Slots makes the node hold exactly the chunks of an inclusive range of slots from 0 to 255,
	// which may wrap around, as in "170-84". With "none" it holds nothing, and "from-name" takes the
	// range from the end of a name such as a-0-84. Default: hashing chooses the chunks.
	Slots string
	// Weight is the node's share of the chunks under hashing, relative to other nodes. Default: 1.
	Weight int
	// MaxBytes bounds the chunk store. Default: the free space in DataDir less a reserve, or 1 GiB
	// of memory without one.
	MaxBytes int64
	// KeyFile holds a line of text that makes content hashes HMACs. All nodes should have the same.
	// Default: none, and a content hash is the value's SHA-256.
	KeyFile string
	// Grace is the least time for which the chunks of a replaced value are kept, so that downloads
	// can finish. A longer one frees space later. Default: 10 min.
	Grace time.Duration
	// Rate limits repair, handoff and scrub together, in bytes per second. Default: 32 MiB.
	Rate int64
	// Interval is the pause between two garbage collections, and between two scans for missing
	// chunks. A node that has been down for two intervals is replaced as a holder. It is meant for
	// tests. Default: 5 min.
	Interval time.Duration
	// ScrubPeriod is the time in which the node verifies all its chunks. It is meant for tests.
	// Default: 30 days.
	ScrubPeriod time.Duration
}

func (c ContentConfig) withDefaults() ContentConfig {
	c.Weight, c.Rate, c.Grace = cmp.Or(c.Weight, 1), cmp.Or(c.Rate, 32<<20), cmp.Or(c.Grace, 10*time.Minute)
	c.Interval, c.ScrubPeriod = cmp.Or(c.Interval, 5*time.Minute), cmp.Or(c.ScrubPeriod, 30*24*time.Hour)
	return c
}

// TLSFiles names the PEM files of a TLS endpoint.
type TLSFiles struct {
	// Cert is the endpoint's certificate, followed by any intermediates, and Key is its private
	// key. A client may omit both.
	Cert, Key string
	// CA holds the trusted CAs. Without it, a client trusts the system's CAs and a server does not
	// ask for client certificates.
	CA string
}

// DefaultConfig returns the defaults, with the host name as Name.
func DefaultConfig() Config {
	name, err := os.Hostname()
	if err != nil {
		name = "node"
	}
	return Config{
		Name: name, HTTP: noHTTP, Route: DefaultRoute, Cluster: DefaultCluster, OnTrap: OnTrapRestart, ReadyWait: 3 * time.Second,
		ForgetAfter: 24 * time.Hour, LateBytes: engine.DefaultConfig().LateBytes, StaleAfter: bus.DefaultStaleAfter, MaxConnections: httpserver.DefaultConfig().MaxConnections,
		JournalBytes: journal.DefaultMaxBytes, JournalAge: journal.DefaultMaxAge, ForgetDevicesAfter: engine.DefaultConfig().ForgetDevicesAfter,
		Content: ContentConfig{}.withDefaults(),
		Logger:  slog.New(slog.DiscardHandler), Events: func(Event) {}, WrapBus: func(c bus.Config) bus.Config { return c },
	}
}

// withStoredName takes a missing name from the data directory.
func (c Config) withStoredName() Config {
	c.Name = cmp.Or(c.Name, datadir.NodeName(c.DataDir))
	return c
}

// withDefaults fills in the zero fields.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	c.Name = cmp.Or(c.Name, d.Name)
	c.HTTP = cmp.Or(c.HTTP, d.HTTP)
	c.Route = cmp.Or(c.Route, d.Route)
	c.Cluster = cmp.Or(c.Cluster, d.Cluster)
	c.OnTrap = cmp.Or(c.OnTrap, d.OnTrap)
	c.Storage = c.Storage.Canonical()
	c.MaxConnections = cmp.Or(c.MaxConnections, d.MaxConnections)
	c.ReadyWait = cmp.Or(c.ReadyWait, d.ReadyWait)
	c.ForgetAfter = cmp.Or(c.ForgetAfter, d.ForgetAfter)
	c.ForgetDevicesAfter = cmp.Or(c.ForgetDevicesAfter, d.ForgetDevicesAfter)
	c.LateBytes = cmp.Or(c.LateBytes, d.LateBytes)
	c.JournalBytes = cmp.Or(c.JournalBytes, d.JournalBytes)
	c.JournalAge = cmp.Or(c.JournalAge, d.JournalAge)
	c.StaleAfter = cmp.Or(c.StaleAfter, d.StaleAfter)
	c.Content = c.Content.withDefaults()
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

// noHTTP is the value of Config.HTTP that turns the HTTP API off.
const noHTTP = httpport.None

// changesNeedingRestart names the fields that differ in next and that Reload cannot change.
func (c Config) changesNeedingRestart(next Config) []string {
	return differingFields(map[string]bool{
		"Name":                c.Name == next.Name,
		"HTTP":                c.HTTP == next.HTTP,
		"RESP":                c.RESP == next.RESP,
		"RESPAdvertise":       c.RESPAdvertise == next.RESPAdvertise,
		"Route":               c.Route == next.Route,
		"Advertise":           c.Advertise == next.Advertise,
		"Join":                slices.Equal(c.Join, next.Join),
		"Dial":                maps.Equal(c.Dial, next.Dial),
		"Cluster":             c.Cluster == next.Cluster,
		"Site":                c.Site == next.Site,
		"DataDir":             c.DataDir == next.DataDir,
		"Storage":             c.Storage == next.Storage,
		"CacheDir":            c.CacheDir == next.CacheDir,
		"NATSURL":             c.NATSURL == next.NATSURL,
		"OnTrap":              c.OnTrap == next.OnTrap,
		"BootstrapExpect":     c.BootstrapExpect == next.BootstrapExpect,
		"ReadyWait":           c.ReadyWait == next.ReadyWait,
		"AwaitOthers":         c.AwaitOthers == next.AwaitOthers,
		"ForgetAfter":         c.ForgetAfter == next.ForgetAfter,
		"ForgetAll":           c.ForgetAll == next.ForgetAll,
		"ForgetDevicesAfter":  c.ForgetDevicesAfter == next.ForgetDevicesAfter,
		"LateBytes":           c.LateBytes == next.LateBytes,
		"FixLateBytes":        c.FixLateBytes == next.FixLateBytes,
		"HistoryBytes":        c.HistoryBytes == next.HistoryBytes,
		"JournalBytes":        c.JournalBytes == next.JournalBytes,
		"JournalAge":          c.JournalAge == next.JournalAge,
		"ForgetOnLeave":       c.ForgetOnLeave == next.ForgetOnLeave,
		"LeaveTimeout":        c.LeaveTimeout == next.LeaveTimeout,
		"StaleAfter":          c.StaleAfter == next.StaleAfter,
		"DisableCompression":  c.DisableCompression == next.DisableCompression,
		"Content.Slots":       c.Content.Slots == next.Content.Slots,
		"Content.Weight":      c.Content.Weight == next.Content.Weight,
		"Content.MaxBytes":    c.Content.MaxBytes == next.Content.MaxBytes,
		"Content.KeyFile":     c.Content.KeyFile == next.Content.KeyFile,
		"Content.Grace":       c.Content.Grace == next.Content.Grace,
		"Content.Rate":        c.Content.Rate == next.Content.Rate,
		"Content.Interval":    c.Content.Interval == next.Content.Interval,
		"Content.ScrubPeriod": c.Content.ScrubPeriod == next.Content.ScrubPeriod,
		"PlainTable":          c.PlainTable == next.PlainTable,
		"NATSTLS.Cert":        c.NATSTLS.Cert == next.NATSTLS.Cert,
		"NATSTLS.Key":         c.NATSTLS.Key == next.NATSTLS.Key,
		"NATSTLS.CA":          c.NATSTLS.CA == next.NATSTLS.CA,
		"NATSTLSFirst":        c.NATSTLSFirst == next.NATSTLSFirst,
		"NATSCredentialsFile": c.NATSCredentialsFile == next.NATSCredentialsFile,
		"TLS.Cert":            c.TLS.Cert == next.TLS.Cert,
		"TLS.Key":             c.TLS.Key == next.TLS.Key,
		"TLS.CA":              c.TLS.CA == next.TLS.CA,
		"RequireClientCert":   c.RequireClientCert == next.RequireClientCert,
		"UsersFile":           c.UsersFile == next.UsersFile,
		"Insecure":            c.Insecure == next.Insecure,
		"OpenMetrics":         c.OpenMetrics == next.OpenMetrics,
		"DisableConsole":      c.DisableConsole == next.DisableConsole,
		"AllowOrigins":        slices.Equal(c.AllowOrigins, next.AllowOrigins),
		"AllowHosts":          slices.Equal(c.AllowHosts, next.AllowHosts),
		"MaxConnections":      c.MaxConnections == next.MaxConnections,
	})
}

// differingFields returns the sorted names of the fields that are not the same.
func differingFields(same map[string]bool) []string {
	maps.DeleteFunc(same, func(_ string, is bool) bool { return is })
	return slices.Sorted(maps.Keys(same))
}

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
		{!c.NATSTLSFirst || !hasRoutes, "NATSTLSFirst", "true", external},
		{c.NATSCredentialsFile == "" || !hasRoutes, "NATSCredentialsFile", maskedSecret, external}, // masked, in case it is the seed itself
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
