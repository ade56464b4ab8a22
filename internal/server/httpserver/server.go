package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/feed/poll"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/rest"
)

// Config configures a Server. Zero fields mean the defaults.
type Config struct {
	// Store serves the requests. Required.
	Store gateway.Store
	// Metrics serves GET /metrics. Default: the route does not exist.
	Metrics http.Handler
	// Requests counts the requests. Only package kvnode can set it. Default: they are not counted.
	Requests *requeststats.Set
	// Logger receives internal errors and problems with connections. Default: discarded.
	Logger *slog.Logger
	// Heartbeat is the interval between heartbeats on an idle watch. Default 15 s. A longer one
	// saves traffic, but detects dead clients later.
	Heartbeat time.Duration
	// RequestTimeout limits reading a request's body, and each write of a response. Default 1 min.
	// A shorter one disconnects slow clients.
	RequestTimeout time.Duration
	// MaxRequests limits concurrent requests, and MaxStreams concurrent watches and scans. Any more
	// get kv.ErrOverloaded. Defaults 4096 and 16384; each takes about 50 KiB.
	MaxRequests, MaxStreams int
	// MaxBodyBytes limits the memory of all request bodies together. A request that does not fit
	// now gets kv.ErrOverloaded, and one that could never fit gets ErrRequestTooLarge. Default 256
	// MiB; the largest batch needs 128 MiB.
	MaxBodyBytes int64
	// MaxStreamBytes limits the memory of the entries that watches and scans are writing. Above it,
	// streams wait for each other. Default 256 MiB. A client that reads nothing for 15 s is
	// disconnected, which frees its share.
	MaxStreamBytes int64
	// MaxConnections limits the connections that Serve accepts. An excess one gets kv.ErrOverloaded
	// and is closed. Default 32768. Each takes a file descriptor, so the limit is lowered to what
	// RLIMIT_NOFILE leaves after a reserve for the store.
	MaxConnections int
	// Connections replaces MaxConnections with a limit that other servers share. Only kvnode.Open can
	// set it.
	Connections *gateway.Connections

	// Users authenticates and authorizes clients. Default: everyone may do everything.
	Users *access.Guard
	// Builtins names the handlers that the store installs on first use. Every user may choose them.
	// Default: none.
	Builtins []string
	// OpenMetrics lets anyone read the metrics, which name all tables. Default: they need
	// access.Metrics.
	OpenMetrics bool
	// TLS makes Serve use HTTPS, and offer HTTP/2. Its CAs verify the certificates of clients, and of peers to which
	// requests are forwarded. Clients are asked for a certificate only if it is required, or if some user logs in
	// with one. Default: plain HTTP.
	TLS *certs.Source
	// RequireClientCert refuses clients without a certificate from one of those CAs, on every route
	// that needs a login.
	RequireClientCert bool
	// AllowOrigins lists the origins of web pages that may read and write, such as
	// https://app.example.com. Default: none.
	AllowOrigins []string
	// OwnHosts and AllowHosts list host names, without ports, under which a server without Users
	// answers. It always answers under IP addresses, localhost, names without a dot, the names in its
	// certificate and the hosts of AllowOrigins. Under any other name it refuses browsers, which
	// defeats DNS rebinding. If AllowHosts is not empty, it refuses all clients there. Default: none.
	OwnHosts, AllowHosts []string
	// Feed serves read replicas. Only kvnode.Open can set it. Default: the
	// routes answer 404.
	Feed gateway.Feeds
	// PlainTable is served as the plain HTTP API. Only kvnode.Open can set it. Default: none.
	PlainTable valueio.PlainTable
	// Console serves GET requests under /ui/, without a login. Default: those paths do not exist.
	Console http.Handler
	// ReplayModule runs uploaded modules on recorded conflicts; see kvnode.ReplayOffline. Default: the
	// route answers 404.
	ReplayModule gateway.ModuleReplayer
	// Memory is the node's memory limit. Requests reserve from it, and a small one lowers MaxRequests,
	// MaxStreams and MaxConnections. It is for internal use. Default: none.
	Memory *memlimit.Limit
	// Erasures returns a number that changes when any key is erased. It is for internal use. Default: none.
	Erasures func() uint64
}

// DefaultConfig returns the defaults. The caller must set Store.
func DefaultConfig() Config { return Config{}.withDefaults() }

// Validate refuses a configuration that cannot work.
func (c Config) Validate() error {
	switch {
	case c.Store == nil:
		return errors.New("config: Store is missing")
	case c.Heartbeat < 0:
		return fmt.Errorf("config: Heartbeat is negative: %s", c.Heartbeat)
	case c.RequestTimeout < 0:
		return fmt.Errorf("config: RequestTimeout is negative: %s", c.RequestTimeout)
	case c.MaxRequests < 0 || c.MaxStreams < 0 || c.MaxBodyBytes < 0 || c.MaxStreamBytes < 0:
		return fmt.Errorf("config: MaxRequests, MaxStreams, MaxBodyBytes or MaxStreamBytes is negative: %d, %d, %d, %d",
			c.MaxRequests, c.MaxStreams, c.MaxBodyBytes, c.MaxStreamBytes)
	case c.MaxConnections < 0:
		return fmt.Errorf("config: MaxConnections is negative: %d", c.MaxConnections)
	case c.TLS != nil && c.TLS.Certificate() == nil:
		return errors.New("config: TLS has no certificate")
	case c.RequireClientCert && (c.TLS == nil || c.TLS.Authorities() == nil):
		return errors.New("config: RequireClientCert needs TLS with a CA")
	}
	for _, origin := range c.AllowOrigins {
		if err := CheckOrigin(origin); err != nil {
			return fmt.Errorf("config: AllowOrigins: %w", err)
		}
	}
	for _, host := range c.AllowHosts {
		if err := CheckHost(host); err != nil {
			return fmt.Errorf("config: AllowHosts: %w", err)
		}
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = 15 * time.Second
	}
	if c.RequestTimeout == 0 {
		c.RequestTimeout = time.Minute
	}
	if c.MaxRequests == 0 {
		c.MaxRequests = 4096
	}
	if c.MaxStreams == 0 {
		c.MaxStreams = 16_384
	}
	if c.MaxBodyBytes == 0 {
		c.MaxBodyBytes = 256 << 20
	}
	if c.MaxStreamBytes == 0 {
		c.MaxStreamBytes = 256 << 20
	}
	if c.MaxConnections == 0 {
		c.MaxConnections = 32_768
	}
	return c
}

// Server serves the HTTP API of one node. It is safe for concurrent use. Use it as an http.Handler
// in another server, or run it on its own with Serve and Close.
type Server struct {
	config      Config
	gateway     *gateway.Gateway
	admission   *gateway.Admission
	log         *slog.Logger
	mux         *http.ServeMux
	paths       map[string]resource
	origins     origins
	http        *http.Server
	http2       *http2Server
	connections connections
	hijacked    hijackedSet
	// packedModules has the modules that were last downloaded.
	packedModules packedModules
	// plainStats counts the requests of the plain API by method, and otherStats those without a route.
	plainStats map[string]*requeststats.Route
	otherStats *requeststats.Route
	// clientLog is the rate-limited log of errors that clients cause.
	clientLog *slog.Logger
	// peers carries forwarded requests and health checks to other members.
	peers *http.Transport
	// replica is nil unless the store is that of a read replica.
	replica *replicaServer
	// node is nil unless the store is a node, which may restart in place while the server runs.
	node gateway.Node
	// journalReads has an element for each request that holds values from the conflict journal.
	journalReads, endUserJournalReads chan struct{}
	journalTurns                      turns.ByName
	// uploads has what devices send in parts.
	uploads *parts.Store
	// polled has the feeds that devices poll.
	polled poll.Feeds

	isDraining atomic.Bool
	// closing is closed by Close. It ends the streams, which would otherwise block the shutdown.
	closing   chan struct{}
	closeOnce sync.Once
}

var _ http.Handler = (*Server)(nil)

// NewServer returns a server. It starts nothing until Serve is called.
func NewServer(config Config) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	config = config.withDefaults()
	s := &Server{
		config: config, log: config.Logger, clientLog: newRateLimitedLogger(config.Logger),
		mux: http.NewServeMux(), paths: map[string]resource{}, origins: newOrigins(config), peers: newPeerTransport(config), closing: make(chan struct{}),
		journalReads: make(chan struct{}, maxJournalReads), endUserJournalReads: make(chan struct{}, maxJournalReads),
		uploads: newUploads(config.Memory, config.Erasures),
	}
	s.gateway = gateway.New(gateway.Config{
		Spaces: config.Users.Spaces(),
		Store:  config.Store, Builtins: config.Builtins, Feed: config.Feed, ReplayModule: config.ReplayModule, Memory: config.Memory, Logger: config.Logger,
		Limits: gateway.Limits{
			MaxRequests: config.MaxRequests, MaxStreams: config.MaxStreams,
			MaxBodyBytes: config.MaxBodyBytes, MaxStreamBytes: config.MaxStreamBytes,
		},
	})
	s.admission, s.replica = s.gateway.Admission(), newReplicaServer(s)
	s.node, _ = config.Store.(gateway.Node)
	s.register()
	s.connections.users, s.connections.began = config.Users, time.Now()
	s.hijacked.open = map[*hijackHandler]chan struct{}{}
	if s.connections.limit = config.Connections; config.Connections == nil {
		s.connections.limit = gateway.NewConnections(config.MaxConnections, s.log).Within(config.Memory)
	}
	s.http = &http.Server{
		Handler:           http.HandlerFunc(s.serveAccepted),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       max(config.RequestTimeout, headerTimeout), // for requests that net/http answers itself
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       s.connections.accept,
		ConnState:         s.connections.change,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(s.clientLog.Handler(), slog.LevelWarn),
		TLSNextProto:      map[string]func(*http.Server, *tls.Conn, http.Handler){protocolHTTP2: s.serveNegotiated},
	}
	s.http2 = s.newHTTP2Server()
	return s, nil
}

// Serve accepts connections until Close is called, and then returns nil. It takes ownership of the
// listener, and wraps it with Config.TLS if that is set.
func (s *Server) Serve(listener net.Listener) error {
	if s.config.Memory != nil {
		listener = newMeteredListener(listener, s.config)
	}
	if s.config.TLS != nil {
		secured := s.config.TLS.ServerAskingIf(func() bool { return s.config.RequireClientCert || s.config.Users.HasCertificateUsers() })
		listener = tls.NewListener(listener, withHTTP2(secured))
	}
	if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Drain makes /readyz fail from now on, so that load balancers stop sending requests before Close. All
// other requests are served as before.
func (s *Server) Drain() { s.isDraining.Store(true) }

// Close shuts the server down. It ends watches, scans and backups at once, lets other requests
// finish until ctx is done, and then aborts the rest. It may be called more than once.
func (s *Server) Close(ctx context.Context) error {
	s.closeOnce.Do(func() { close(s.closing) })
	defer s.peers.CloseIdleConnections()
	defer s.gateway.Close()
	defer s.uploads.Clear()
	defer s.polled.Close()
	if s.replica != nil {
		defer s.replica.clients.close()
	}
	awaitHijacked := s.hijacked.end()
	var goAway sync.WaitGroup
	defer goAway.Wait()
	goAway.Go(func() { _ = s.http2.Shutdown(ctx) }) // the first server waits for the same connections
	err := cmp.Or(s.http.Shutdown(ctx), awaitHijacked(ctx))
	if err == nil {
		return nil
	}
	return errors.Join(fmt.Errorf("finish http requests: %w", err), s.http.Close())
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 2 {
		stream := newStreamWriter(w, nil)
		defer stream.end()
		w = stream
	}
	s.serve(w, r, connectionOf(r))
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, conn *connection) *responseWriter {
	t := &responseWriter{ResponseWriter: w, server: s, conn: conn, controller: *http.NewResponseController(w), timeout: s.config.RequestTimeout}
	t.memory = s.admission.NewReservation()
	r = t.begin(r)
	s.respond(t, r)
	s.drainBody(r.Context(), t)
	return t
}

func (s *Server) respond(w *responseWriter, r *http.Request) {
	defer w.releaseReserved()
	defer s.recoverPanic(w, r)
	w.isPlainAPI = s.isPlainAPI(r)
	if w.conn.isOverLimit() && !w.conn.isStream {
		w.Header().Set("Connection", "close")
	}
	if err := s.origins.check(r); err != nil {
		s.refuseOrigin(w, r, err)
		return
	}
	if s.origins.applyCORS(w, r) || s.explainOrigin(w, r) || s.serveConsole(w, r) {
		return
	}
	if w.isPlainAPI {
		s.servePlainAPI(w, r)
		return
	}
	if table, key, ok := keyPathOf(r.URL); ok {
		r.SetPathValue("table", table)
		r.SetPathValue("key", key)
		s.paths[keyPattern].ServeHTTP(w, r)
		return
	}
	if table, pattern, ok := fastPatternOf(r.URL); ok { // the fast path reuses its request, which the mux would modify
		r.SetPathValue("table", table)
		r.SetPathValue("key", "")
		s.paths[pattern].ServeHTTP(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// recoverPanic logs a panic of one request and turns it into an error response.
func (s *Server) recoverPanic(w *responseWriter, r *http.Request) {
	cause := recover()
	switch cause {
	case nil:
		return
	case http.ErrAbortHandler:
		panic(cause)
	}
	s.log.Error("request panicked", "method", r.Method, "path", r.URL.Path, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
	if w.wrote {
		panic(http.ErrAbortHandler)
	}
	s.fail(r.Context(), w, rest.ErrInternal)
}

const (
	// headerTimeout limits the TLS handshake, and reading the headers of a request.
	headerTimeout = 10 * time.Second
	// maxHeaderBytes limits the headers together with path and query.
	maxHeaderBytes = 1 << 20
)

// Load is a snapshot of a server's activity.
type Load struct {
	// Requests counts the requests in progress, including watches and scans.
	Requests int
	// BodyBytes is the memory held by request bodies, and StreamBytes that held by streamed
	// responses.
	BodyBytes, StreamBytes int64
	// Refused counts the requests that admission control has refused with kv.ErrOverloaded.
	Refused uint64
	// Connections counts the open connections that Serve has accepted.
	Connections int
	// Unauthenticated, Forbidden and Throttled count the requests that were refused with the errors
	// of package access.
	Unauthenticated, Forbidden, Throttled uint64
}

// Load returns the server's current activity. It is safe for concurrent use.
func (s *Server) Load() Load {
	stats := s.admission.Stats()
	return Load{
		Requests:    stats.Requests,
		BodyBytes:   stats.BodyBytes,
		StreamBytes: stats.StreamBytes,
		Refused:     stats.Overloaded,
		Connections: int(s.connections.count.Load()),

		Unauthenticated: stats.Unauthenticated,
		Forbidden:       stats.Forbidden,
		Throttled:       stats.Throttled,
	}
}

// admit takes an admission slot for the request. Requests about the node itself need no slot, so
// that an overloaded node can still be inspected. Streams always need one.
func (s *Server) admit(conn *connection, rt route) (gateway.Slot, error) {
	switch {
	case rt.local && !rt.stream:
		return gateway.Slot{}, nil
	case conn.isOverLimit():
		return gateway.Slot{}, s.admission.Refuse(fmt.Sprintf("%d connections are open", s.connections.limit.Limit()))
	case rt.stream:
		return s.admission.AdmitStream()
	}
	return s.admission.AdmitRequest()
}

// logBurst is the burst of the client log, which otherwise allows one line per second.
const logBurst = 20

// rateLimitedHandler is a log handler for events that anyone on the network can cause, and must not
// be able to fill the disk with.
type rateLimitedHandler struct {
	slog.Handler

	lines   *rate.Limiter
	omitted atomic.Int64
}

func newRateLimitedLogger(log *slog.Logger) *slog.Logger {
	return slog.New(&rateLimitedHandler{Handler: log.Handler(), lines: rate.NewLimiter(1, logBurst)})
}

// Handle implements slog.Handler. Each line reports how many were dropped before it.
func (s *rateLimitedHandler) Handle(ctx context.Context, line slog.Record) error {
	if !s.lines.AllowN(line.Time, 1) {
		s.omitted.Add(1)
		return nil
	}
	if n := s.omitted.Swap(0); n > 0 {
		line = line.Clone()
		line.AddAttrs(slog.Int64("omitted", n))
	}
	return s.Handler.Handle(ctx, line)
}
