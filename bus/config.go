package bus

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// Defaults of [Config].
const (
	DefaultCluster = "kvnode"
	DefaultRoute   = "127.0.0.1:6222"

	DefaultStaleAfter = 4 * time.Second
)

// minStaleAfter is the lower bound of Config.StaleAfter. On a busy machine a shorter silence means
// nothing.
const minStaleAfter = time.Second

// maxNameLen is the limit, in bytes, of names that are part of every frame or subject.
const maxNameLen = 128

// Config configures a [NATS] bus.
type Config struct {
	// ID identifies this incarnation of the node. Peers see it as the sender, and a later
	// incarnation must never reuse it. Required; at most 128 bytes.
	ID string
	// Name is the node's human-readable name, used only in logs. Default: ID.
	Name string
	// Cluster is the cluster's name. Nodes of other clusters are refused. It must be printable and
	// without spaces. Default: "kvnode".
	Cluster string
	// Route is the host:port on which the embedded server listens for other nodes; port 0 takes a
	// free one (see NATS.RouteAddr). Default "127.0.0.1:6222".
	Route string
	// Advertise is the host:port at which other nodes reach Route, if that differs (behind NAT, in
	// containers). Default: Route, with 0.0.0.0 replaced by an address of this machine.
	Advertise string
	// Join lists route addresses (host:port) of other nodes. One is enough: the rest are discovered
	// through it. Default: none.
	Join []string
	// ClientAddr is the host:port on which the embedded server accepts ordinary NATS clients. They
	// need no password and get their own account, isolated from the nodes' traffic. Default: empty,
	// which admits no clients.
	ClientAddr string
	// Password, if set, is required of every node that opens a route to this one, and is sent on
	// every route that this node opens. Without TLS it is sent in the clear; with TLS it is
	// unnecessary.
	Password string
	// TLS encrypts and authenticates the routes; see also [NATS.SetTLS]. It cannot be combined with
	// URL. Default: no TLS.
	TLS RouteTLS
	// URL names an external NATS ("nats://user:password@host:4222"; several separated by commas).
	// When it is set no server is embedded, and Route, Advertise, Join, ClientAddr and Password are
	// not used.
	URL string
	// External holds certificates and credentials for the NATS that URL names. Default: none.
	External External
	// Persist lets Open succeed even if the external NATS is unreachable or refuses the node. The
	// bus keeps retrying, and [NATS.Health] reports the problem. It is meant for a node that has
	// run before, which must not fail because its server is down.
	Persist bool
	// StaleAfter is how long a peer may be silent before the routes to it are closed and dialled
	// again. Minimum 1 s, default 4 s. Any traffic from the peer counts, including fragments of
	// large payloads, and idle nodes send heartbeats.
	//
	// A lower value reconnects nodes sooner after a brief network split. On a link that needs
	// longer than StaleAfter for 256 KiB, it breaks working routes and loses the data in flight.
	StaleAfter time.Duration
	// LongRoutes lets a distant peer be silent for longer than StaleAfter, so that its routes outlast
	// the retransmissions of TCP. That begins at a round-trip time of 187 ms. The node also sends fewer
	// heartbeats. Default: false.
	LongRoutes bool
	// Compress compresses the routes whose round-trip time exceeds 10 ms, if the other node has this
	// setting too. It happens before encryption, so the sizes of packets can reveal something about
	// their contents. Default: false.
	Compress bool
	// RewriteRoute, if set, maps each address from Join or SetRoutes to the address to dial
	// instead. See [Links].
	RewriteRoute func(addr string) string
	// OnListen, when set, is called once while the bus opens, with the host:port that the embedded
	// server is bound to.
	OnListen func(addr string)
	// OnLoss, if set, is called after an event that may have lost payloads: a route or connection
	// closed or reopened, or the receiver was too slow. Several events may share one call. Calls
	// never overlap with each other or with OnError. Named ports report their losses through
	// [Port.Lost] instead.
	OnLoss func()
	// OnPart, if set, is called for each fragment of a large payload that is still incomplete. It
	// shows that the sender is alive even though its later payloads are held up. It is called on
	// the goroutines that call the receiver, and must not block. It is not called for named ports.
	OnPart func(from string, lane int)
	// OnTraffic, if set, is called a few times a second for each peer, with the bytes of the frames that
	// all ports have exchanged with it since the last call, before compression. It must not block. It is
	// not called with an external NATS.
	OnTraffic func(peer string, sent, received uint64)
	// OnError, if set, is called with run-time problems that an operator should see:
	// ErrClusterName, ErrPassword, ErrTLS. The same error is reported at most once a minute.
	OnError func(err error)
	// Logger receives the embedded server's log, nearly all at debug level. Default: no logging.
	Logger *slog.Logger
	// Memory is the node's memory limit, which scales the receive buffers and bounds what is queued
	// for each peer. It is for internal use. Default: none.
	Memory *memlimit.Limit
}

// DefaultConfig returns the configuration of a node that listens on loopback and joins no other
// node. The caller must set ID.
func DefaultConfig() Config {
	return Config{Cluster: DefaultCluster, Route: DefaultRoute, StaleAfter: DefaultStaleAfter}
}

// Validate returns [ErrConfig], naming the first invalid field. A zero value is valid for every
// field that has a default.
func (c Config) Validate() error {
	if err := checkName(ErrConfig, "ID", c.ID, true); err != nil {
		return err
	}
	if err := checkName(ErrConfig, "Cluster", c.Cluster, false); err != nil {
		return err
	}
	if c.StaleAfter < 0 {
		return fmt.Errorf("%w: StaleAfter %v is negative", ErrConfig, c.StaleAfter)
	}
	if c.URL != "" {
		return c.validateExternal()
	}
	if c.External.wantsTLS() || c.External.CredentialsFile != "" {
		return fmt.Errorf("%w: certificates and credentials for an external NATS need its URL", ErrConfig)
	}
	if err := c.TLS.Validate(); err != nil {
		return err
	}
	return c.validateAddrs()
}

func (c Config) validateExternal() error {
	switch {
	case c.TLS.Enabled():
		return fmt.Errorf("%w: with an external NATS there are no routes for a cluster secret or certificates to protect", ErrConfig)
	case !wellFormed(c.URL):
		return fmt.Errorf("%w: the URL of the external NATS is not like nats://user:password@host:4222; "+
			"percent-encode special characters in the password, such as %%2F for / and %%2C for a comma", ErrConfig)
	case len(wordsOf(c.URL, isSeed)) > 0:
		return fmt.Errorf("%w: the URL of the external NATS has the seed of an NKey, which would be sent to the server: "+
			"put it into a file, and name that with --nats-creds", ErrConfig)
	case c.External.TLSFirst && hasScheme(c.URL, "ws", "wss"):
		return fmt.Errorf("%w: --nats-tls-first does not apply to a WebSocket, where wss:// always begins with TLS: omit it", ErrConfig)
	default:
		return nil
	}
}

func (c Config) validateAddrs() error {
	if err := checkOptionalAddr("Route", c.Route, false); err != nil {
		return err
	}
	if err := checkOptionalAddr("Advertise", c.Advertise, true); err != nil {
		return err
	}
	if err := checkOptionalAddr("ClientAddr", c.ClientAddr, false); err != nil {
		return err
	}
	for _, addr := range c.Join {
		if err := checkAddr("Join", addr, true); err != nil {
			return err
		}
	}
	return nil
}

// checkName returns an error wrapping kind if name is invalid.
func checkName(kind error, field, name string, required bool) error {
	switch {
	case name == "" && required:
		return fmt.Errorf("%w: %s is required", kind, field)
	case len(name) > maxNameLen:
		return fmt.Errorf("%w: %s has %d bytes, the limit is %d", kind, field, len(name), maxNameLen)
	case strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == 0x7f || r == 0xfffd }):
		return fmt.Errorf("%w: %s %q has spaces or control characters", kind, field, name)
	default:
		return nil
	}
}

func checkOptionalAddr(field, addr string, dialled bool) error {
	if addr == "" {
		return nil
	}
	return checkAddr(field, addr, dialled)
}

func checkAddr(field, addr string, dialled bool) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%w: %s %q is not host:port, like 127.0.0.1:6222", ErrConfig, field, addr)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %s %q: the port is a number from 0 to 65535", ErrConfig, field, addr)
	case dialled && (n == 0 || host == ""):
		return fmt.Errorf("%w: %s %q needs a host and a port that others can dial", ErrConfig, field, addr)
	default:
		return nil
	}
}

// withDefaults returns a copy of c with defaults filled in and its own copy of Join.
func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name = c.ID
	}
	if c.Cluster == "" {
		c.Cluster = DefaultCluster
	}
	if c.Route == "" {
		c.Route = DefaultRoute
	}
	if c.StaleAfter == 0 {
		c.StaleAfter = DefaultStaleAfter
	}
	c.StaleAfter = max(c.StaleAfter, minStaleAfter)
	if c.RewriteRoute == nil {
		c.RewriteRoute = func(addr string) string { return addr }
	}
	if c.OnListen == nil {
		c.OnListen = func(string) {}
	}
	if c.OnLoss == nil {
		c.OnLoss = func() {}
	}
	if c.OnPart == nil {
		c.OnPart = func(string, int) {}
	}
	if c.OnTraffic == nil {
		c.OnTraffic = func(string, uint64, uint64) {}
	}
	if c.OnError == nil {
		c.OnError = func(error) {}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Join = slices.Clone(c.Join)
	return c
}
