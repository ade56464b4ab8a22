package rest

import (
	"context"
	"maps"
	"net/http"
	"sync"

	"github.com/kvnode/kvnode/rest/internal/plain"
)

// borrowAfter is after how many plain requests in a row a connection is borrowed from net/http. To
// borrow and return one costs about as much as a request.
const borrowAfter = 8

// serveAccepted answers a request on a connection of Serve. One that is busy with single keys goes on
// without net/http, which costs more than all else in such a request, but through the same serve.
func (s *Server) serveAccepted(w http.ResponseWriter, r *http.Request) {
	c := connectionOf(r)
	t := s.serve(w, r, c)
	if !plain.Resembles(r) || !s.isForOwnKey(r) || !t.isComplete() {
		c.numPlain = 0
		return
	}
	if c.numPlain++; c.numPlain >= borrowAfter {
		c.numPlain = 0
		s.borrow(w, r, &borrower{s, c})
	}
}

// isForOwnKey reports whether a request is about one key, and need not be passed on.
func (s *Server) isForOwnKey(r *http.Request) bool {
	_, _, isInPath := keyPathOf(r.URL)
	_, isInQuery := keyQueryPathOf(r.URL)
	return (isInPath || isInQuery) && s.gateway.Ready()
}

// borrow starts the goroutine that serves a borrowed connection. Close waits for it.
func (s *Server) borrow(w http.ResponseWriter, r *http.Request, b *borrower) {
	if !s.loans.add(b) {
		return
	}
	b.conn.isBorrowed = true
	loan, err := plain.Borrow(w, r, b)
	if err != nil { // the connection has broken, and net/http closes it
		s.loans.remove(b)
		return
	}
	go func() {
		defer s.loans.remove(b)
		if !loan.Serve(s.http.IdleTimeout) || !loan.Return(s.http) {
			loan.Close()
			s.connections.forget(b.conn)
		}
	}()
}

// borrower is the server as one borrowed connection sees it.
type borrower struct {
	server *Server
	conn   *connection
}

var _ plain.Host = (*borrower)(nil)

func (b *borrower) ServeHTTP(w http.ResponseWriter, r *http.Request) { b.server.serve(w, r, b.conn) }

func (b *borrower) Takes(r *http.Request) bool { return b.server.isForOwnKey(r) }
func (b *borrower) SetIdle(isIdle bool)        { b.conn.setIdle(isIdle) }
func (b *borrower) IsEnded() bool              { return b.conn.isEnded.Load() }

// loans are the borrowed connections, of which net/http's Shutdown knows nothing. Safe for concurrent use.
type loans struct {
	mu      sync.Mutex                  // guards what follows
	open    map[*borrower]chan struct{} // each is closed when its loan is over
	isEnded bool
}

// add reports false once the server closes.
func (l *loans) add(b *borrower) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isEnded {
		l.open[b] = make(chan struct{})
	}
	return !l.isEnded
}

func (l *loans) remove(b *borrower) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.open[b])
	delete(l.open, b)
}

// end lets each connection close as soon as no answer is under way. The function that it returns waits
// for that, and cuts those that are still busy when ctx ends.
func (l *loans) end() (await func(ctx context.Context) error) {
	l.mu.Lock()
	l.isEnded = true
	open := maps.Clone(l.open)
	l.mu.Unlock()
	for b := range open {
		b.conn.end()
	}
	return func(ctx context.Context) (err error) {
		for b, over := range open {
			select {
			case <-over:
			case <-ctx.Done():
				if wasOpen := b.conn.socket.Close() == nil; wasOpen {
					err = ctx.Err()
				}
			}
		}
		return err
	}
}
