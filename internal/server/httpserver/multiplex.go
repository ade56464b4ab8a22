package httpserver

// A Go client with many concurrent writes sends them on one multiplexed connection; see package plain.
// Each write passes through the same serve method as any other request. It does so on a stream, which
// has the state of a connection, and counts as one towards the memory limit.

import (
	"context"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/users/access"
)

// multiplex accepts the upgrade, which serveAccepted then performs, or responds with 204. A read replica
// forwards writes, so it gains nothing.
func (s *Server) multiplex(w *responseWriter, r *http.Request) error {
	if w.conn == nil || w.conn.isOverLimit() || s.replica != nil || !plain.OffersMultiplexing(r) {
		return noContent(w, nil)
	}
	w.isUpgrade = true
	w.stats.End(http.StatusOK) // the metrics have no class 1xx
	return nil
}

// upgrade serves a connection as a multiplexed one, in a goroutine that Close waits for.
func (s *Server) upgrade(w http.ResponseWriter, r *http.Request, c *connection, user access.Session) {
	c.isHijacked = true
	multiplexed, err := plain.Multiplex(w, r)
	if err != nil { // the connection is broken, and net/http closes it
		return
	}
	drain := func() {
		select {
		case <-s.closing:
			multiplexed.Shutdown()
		default:
			multiplexed.Drain()
		}
	}
	tracked := &hijackHandler{s, &connection{socket: c.socket, drain: drain, release: func() {}}}
	if !s.hijacked.add(tracked) {
		_ = c.socket.Close()
		s.connections.remove(c)
		return
	}
	go func() {
		defer s.hijacked.remove(tracked)
		defer s.connections.remove(c)
		tracked.conn.bindToUser(user)
		defer tracked.conn.release()
		multiplexed.Serve(plain.MultiplexConfig{
			IdleTimeout: s.http.IdleTimeout, WriteTimeout: s.config.RequestTimeout,
			NewStream: func(ctx context.Context) (plain.Stream, context.Context) { return s.newStream(ctx, multiplexed) },
		})
	}()
}

// multiplexedStream is the plain.Stream of a server.
type multiplexedStream struct {
	server *Server
	conn   *connection
}

func (s *Server) newStream(ctx context.Context, of *plain.Multiplexed) (plain.Stream, context.Context) {
	if !s.connections.limit.AddStream() {
		return nil, ctx
	}
	c := &connection{drain: of.Drain, release: func() {}}
	return multiplexedStream{s, c}, c.within(ctx)
}

// Takes accepts the puts and deletes of one key that need no forwarding. It declines those that ask for
// the previous entry, because a large response would delay the others.
func (m multiplexedStream) Takes(r *http.Request) bool {
	return (r.Method == http.MethodPut || r.Method == http.MethodDelete) && m.server.isLocalKeyRequest(r) && !hasParam(r, "previous")
}

func (m multiplexedStream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.server.serve(w, r, m.conn)
}

func (m multiplexedStream) Close() {
	m.conn.release()
	m.server.connections.limit.RemoveStream()
}
