// Package redisserver serves Redis clients over TCP or TLS.
//
// Each connection has one goroutine. It parses the commands that have arrived, collects them into a
// batch, has the gateway run that, and writes all replies at once (conn.go, batch.go). Commands that
// concern the connection or a whole table end the batch, and are handled here (dispatch.go).
//
// A client resends its commands after a timeout or a closed connection, and a repeated INCR counts
// twice. So the server avoids both:
//
//   - Every command but a flush is answered within redis.Timeout (deadline.go). The first word of an
//     error says whether it may have been applied (errors.go).
//   - The server outlives the node's restarts in place, and Close lets it answer what it has read.
//   - It keeps reading while replies wait for a client that is still sending (outbox.go).
//
// Large requests and replies are reserved from the node's memory limit before they are allocated, and
// the other buffers of all connections share a budget (memory.go).
package redisserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/script"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// routeName stands for all commands in the request metrics.
	routeName   = "redis"
	acceptPause = 50 * time.Millisecond
)

// Config configures a Server.
type Config struct {
	Gateway *gateway.Gateway
	Scripts *script.Runner
	// LargeKeys may be nil.
	LargeKeys redis.LargeKeys
	// Users is nil if there is no login, and TLS for plain TCP.
	Users             *access.Guard
	TLS               *tls.Config
	RequireClientCert bool
	// Connections may be shared with other servers.
	Connections *gateway.Connections
	// Node and Cluster are names, for INFO and SENTINEL.
	Node, Cluster string
	// Address is the host:port under which SENTINEL names this node. Default: the one that the client has reached.
	Address string
	// Ready reports whether the node can run commands. Default: always.
	Ready  func() bool
	Logger *slog.Logger
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
}

// Stats is a snapshot of a server's counters.
type Stats struct {
	Connections   int
	BufferedBytes int64
	// Unavailable, InDoubt and OutOfMemory count the commands that got these errors.
	Commands, Unavailable, InDoubt, OutOfMemory uint64
	// Dropped counts the connections that were refused or closed because of a limit.
	Dropped uint64
}

// Server is safe for concurrent use.
type Server struct {
	cfg      Config
	handlers map[string]handler
	channels channels
	started  time.Time
	warnings rate.Sometimes
	requests *requeststats.Route

	usage    usage
	building *semaphore.Weighted
	stalls   stallCheck
	untrack  func()

	ctx       context.Context //nolint:containedctx // it ends when Close stops waiting
	cancel    context.CancelFunc
	deadline  atomic.Pointer[deadline]
	isClosing atomic.Bool
	tasks     sync.WaitGroup
	// isStarted and isDraining decide whether SENTINEL names this node.
	isStarted, isDraining atomic.Bool

	lastID                                               atomic.Int64
	commands, unavailable, inDoubt, outOfMemory, dropped atomic.Uint64

	mu       sync.Mutex // guards what follows
	listener net.Listener
	conns    map[*conn]struct{}
}

// New returns a server. It starts nothing.
func New(cfg Config) *Server {
	s := &Server{building: semaphore.NewWeighted(maxBuildingBytes), cfg: cfg, handlers: handlers(), started: time.Now(), conns: map[*conn]struct{}{}}
	s.warnings.Interval, s.usage.limit = time.Second, cfg.Memory
	s.untrack = cfg.Memory.Track(memlimit.Connections, s.usage.unreserved.Load)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Start accepts connections until Close, which also closes the listener. It counts the commands in
// requests, which may be nil.
func (s *Server) Start(listener net.Listener, requests *requeststats.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = requests.Route(routeName)
	if s.listener = listener; s.isClosing.Load() {
		_ = listener.Close()
		return
	}
	s.isStarted.Store(true)
	s.tasks.Go(func() {
		for {
			switch socket, err := listener.Accept(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				s.warn("cannot accept a Redis client", "error", err)
				<-time.After(acceptPause)
			default:
				s.accept(socket)
			}
		}
	})
}

// Close stops reading, and waits until the commands that were read are answered.
func (s *Server) Close() {
	s.mu.Lock()
	if s.isClosing.Store(true); s.listener != nil {
		_ = s.listener.Close()
	}
	s.mu.Unlock()
	s.eachConn(func(c *conn) { _ = c.socket.SetReadDeadline(time.Now()) })
	cutOff := time.AfterFunc(redis.Timeout+time.Second/2, func() {
		s.cancel()
		s.eachConn(func(c *conn) { c.outbox.close() })
	})
	s.tasks.Wait()
	cutOff.Stop()
	s.cancel()
	s.untrack()
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{
		Connections: len(s.conns), BufferedBytes: s.usage.buffered(), Commands: s.commands.Load(), Dropped: s.dropped.Load(),
		Unavailable: s.unavailable.Load(), InDoubt: s.inDoubt.Load(), OutOfMemory: s.outOfMemory.Load(),
	}
}

func (s *Server) accept(socket net.Conn) {
	isWithinLimit, mayAnswer := s.cfg.Connections.Add()
	if tcp, ok := socket.(*net.TCPConn); ok && s.usage.isLimited() {
		gateway.LimitSendBuffer(tcp)
	}
	c := newConn(s, socket)
	if !mayAnswer {
		c.outbox.close()
	}
	s.mu.Lock()
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	s.tasks.Go(func() {
		defer s.cfg.Connections.Remove()
		if isWithinLimit {
			c.serve()
		} else {
			c.refuse()
		}
		c.close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	})
}

func (s *Server) eachConn(do func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		do(c)
	}
}

// warn logs something that a client can cause at any rate.
func (s *Server) warn(message string, args ...any) {
	s.warnings.Do(func() { s.cfg.Logger.Warn(message, args...) }) //nolint:sloglint // the callers pass constants
}
