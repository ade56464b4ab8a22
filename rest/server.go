package rest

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

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/certs"
	"github.com/kvnode/kvnode/internal/gateway"
)

// Config is what a server needs. Zero fields mean the defaults.
type Config struct {
	// Store answers the requests. Required.
	Store Store
	// Metrics answers GET /metrics. Default: there is no such resource.
	Metrics http.Handler
	// Logger hears of defects and of HTTP's own troubles. Default: discarded.
	Logger *slog.Logger
	// Heartbeat is how often a quiet watch says that it lives. Default 15 s; more saves bytes and finds dead clients later.
	Heartbeat time.Duration
	// RequestTimeout bounds the reading of a request's body, and every single write of an answer. Default 1 min; less cuts slow clients off.
	RequestTimeout time.Duration
	// MaxRequests bounds the requests under way, MaxStreams the watches and matches; what exceeds that is answered with kv.ErrOverloaded. Default
	// 4096 and 16384; each takes some 50 KiB.
	MaxRequests, MaxStreams int
	// MaxBodyBytes bounds the request bodies in memory, in bytes; a request that needs more is answered with kv.ErrOverloaded. Default 256 MiB. One
	// that needs more than all of it is ErrRequestTooLarge; the greatest batch needs 128 MiB.
	MaxBodyBytes int64
	// MaxStreamBytes bounds what watches and matches hold of entries that are being written, in bytes; beyond it they wait for each other. Default
	// 256 MiB. A client that takes nothing for 15 s is cut, and gives its part back.
	MaxStreamBytes int64
	// MaxConnections bounds the connections of Serve; one more is answered with kv.ErrOverloaded, and closed. Default 32768; each takes a file descriptor,
	// so it is lowered to what RLIMIT_NOFILE leaves after a reserve for the store.
	MaxConnections int

	// Users says who may do what. Default: everybody may do everything.
	Users *access.Guard
	// Builtins names the handlers that the store installs when they are first asked for; every user may choose them. Default: none.
	Builtins []string
	// OpenMetrics lets everybody read the metrics, which name all tables. Default: they take access.Metrics.
	OpenMetrics bool
	// TLS makes Serve speak HTTPS. Its authorities verify the certificates of clients, and of peers to which requests are passed on. Default: HTTP.
	TLS *certs.Source
	// RequireClientCert refuses clients without a certificate by one of these authorities, wherever users would have to log in.
	RequireClientCert bool
	// AllowOrigins are the web pages that may read and write, such as https://app.example.com. Default: none.
	AllowOrigins []string
}

// DefaultConfig returns the defaults; it lacks a Store.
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

// Server answers the HTTP requests of one node. It is safe for concurrent use. It is an http.Handler for embedding; Serve and Close run it as a
// server of its own.
type Server struct {
	config      Config
	gateway     *gateway.Gateway
	admission   *gateway.Admission
	log         *slog.Logger
	mux         *http.ServeMux
	paths       map[string]resource
	origins     origins
	http        *http.Server
	connections connections
	hijacked    hijackedSet
	// clientLog is the log of what clients do wrong.
	clientLog *slog.Logger
	// peers carries the requests that are passed on while this node is not ready.
	peers *http.Transport

	// closing is closed by Close: it ends what streams, which would otherwise keep it waiting.
	closing   chan struct{}
	closeOnce sync.Once
}

var _ http.Handler = (*Server)(nil)

// NewServer returns a server that has started nothing yet.
func NewServer(config Config) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	config = config.withDefaults()
	s := &Server{
		config: config, log: config.Logger, clientLog: newRateLimitedLogger(config.Logger),
		mux: http.NewServeMux(), paths: map[string]resource{}, origins: newOrigins(config), peers: newPeerTransport(config), closing: make(chan struct{}),
	}
	s.gateway = gateway.New(gateway.Config{Store: config.Store, Builtins: config.Builtins, Limits: gateway.Limits{
		MaxRequests: config.MaxRequests, MaxStreams: config.MaxStreams,
		MaxBodyBytes: config.MaxBodyBytes, MaxStreamBytes: config.MaxStreamBytes,
	}})
	s.admission = s.gateway.Admission()
	s.register()
	s.hijacked.open = map[*hijackHandler]chan struct{}{}
	files := maxOpenFiles()
	if s.connections.setLimit(config.MaxConnections, files); s.connections.limit < int64(config.MaxConnections) {
		s.log.Info("connections are limited by the limit on open files", "max_connections", s.connections.limit, "open_files", files)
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
	}
	return s, nil
}

// Serve accepts connections until Close, and then returns nil. It owns the listener, and adds Config.TLS to it.
func (s *Server) Serve(listener net.Listener) error {
	if s.config.TLS != nil {
		listener = tls.NewListener(listener, s.config.TLS.Server())
	}
	if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Close ends watches, matches and backups, lets the other requests finish until ctx ends, and cuts what is left. It may be called more than once.
func (s *Server) Close(ctx context.Context) error {
	s.closeOnce.Do(func() { close(s.closing) })
	defer s.peers.CloseIdleConnections()
	defer s.gateway.Close()
	awaitHijacked := s.hijacked.end()
	err := cmp.Or(s.http.Shutdown(ctx), awaitHijacked(ctx))
	if err == nil {
		return nil
	}
	return errors.Join(fmt.Errorf("finish http requests: %w", err), s.http.Close())
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.serve(w, r, connectionOf(r)) }

func (s *Server) serve(w http.ResponseWriter, r *http.Request, conn *connection) *responseWriter {
	t := &responseWriter{ResponseWriter: w, server: s, conn: conn, controller: *http.NewResponseController(w), timeout: s.config.RequestTimeout}
	r = t.begin(r)
	s.respond(t, r)
	s.drainBody(r.Context(), t)
	return t
}

func (s *Server) respond(t *responseWriter, r *http.Request) {
	defer t.releaseReserved()
	defer s.recoverPanic(t, r)
	if t.conn.isOverLimit() {
		t.Header().Set("Connection", "close")
	}
	if err := s.origins.check(r); err != nil {
		s.fail(t, err)
		return
	}
	if s.origins.applyCORS(t, r) {
		return
	}
	if table, key, ok := keyPathOf(r.URL); ok {
		r.SetPathValue("table", table)
		r.SetPathValue("key", key)
		s.paths[keyPattern].ServeHTTP(t, r)
		return
	}
	if table, ok := keyQueryPathOf(r.URL); ok { // a borrowed connection reuses its request, which the mux would change
		r.SetPathValue("table", table)
		r.SetPathValue("key", "")
		s.paths[keyQueryPattern].ServeHTTP(t, r)
		return
	}
	s.mux.ServeHTTP(t, r)
}

// recoverPanic keeps a panic of one request away from the others.
func (s *Server) recoverPanic(t *responseWriter, r *http.Request) {
	cause := recover()
	switch cause {
	case nil:
		return
	case http.ErrAbortHandler:
		panic(cause)
	}
	s.log.Error("request panicked", "method", r.Method, "path", r.URL.Path, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
	if t.wrote {
		panic(http.ErrAbortHandler)
	}
	s.fail(t, ErrInternal)
}

const (
	// headerTimeout is how long a client may take for the handshake of TLS, and for the headers of a request.
	headerTimeout = 10 * time.Second
	// maxHeaderBytes bounds these, with path and query.
	maxHeaderBytes = 1 << 20
)

// Load is what a server is doing.
type Load struct {
	// Requests are under way, watches and matches included.
	Requests int
	// BodyBytes is how much of request bodies is held in memory, StreamBytes how much of what watches and matches answer.
	BodyBytes, StreamBytes int64
	// Refused counts the requests that were answered with kv.ErrOverloaded since the server was made.
	Refused uint64
	// Connections are open; only those count that Serve has accepted.
	Connections int
	// Unauthenticated, Forbidden and Throttled count the requests that were refused with the errors of package access.
	Unauthenticated, Forbidden, Throttled uint64
}

// Load returns what the server is doing now. It is safe for concurrent use.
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

// admit takes a slot for the request. Requests about the node itself need none, unless they stream,
// so that an overloaded node can still be inspected.
func (s *Server) admit(conn *connection, rt route) (gateway.Slot, error) {
	switch {
	case rt.local && !rt.stream:
		return gateway.Slot{}, nil
	case conn.isOverLimit():
		return gateway.Slot{}, s.admission.Refuse(fmt.Sprintf("%d connections are open", s.connections.limit))
	case rt.stream:
		return s.admission.AdmitStream()
	}
	return s.admission.AdmitRequest()
}

// logBurst lines about clients are logged at once, and then one a second.
const logBurst = 20

// rateLimitedHandler is the log of what any stranger can cause, and must not fill a disc with.
type rateLimitedHandler struct {
	slog.Handler

	lines   *rate.Limiter
	omitted atomic.Int64
}

func newRateLimitedLogger(log *slog.Logger) *slog.Logger {
	return slog.New(&rateLimitedHandler{Handler: log.Handler(), lines: rate.NewLimiter(1, logBurst)})
}

// Handle implements slog.Handler. A line says how many were left out before it.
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
