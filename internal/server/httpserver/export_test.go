package httpserver

import "context"

// HijackAfter tells tests how many requests it takes until a connection is borrowed.
const HijackAfter = hijackAfter

// NumHijacked counts the borrowed connections.
func (s *Server) NumHijacked() int {
	s.hijacked.mu.Lock()
	defer s.hijacked.mu.Unlock()
	return len(s.hijacked.open)
}

// StopHijacking leaves all requests to net/http.
func (s *Server) StopHijacking() { s.hijacked.end() }

// IsMultiplexed reports whether a request with this context has arrived on a multiplexed connection.
func IsMultiplexed(ctx context.Context) bool {
	c, _ := ctx.Value(connectionKey{}).(*connection)
	return c != nil && c.drain != nil
}

// BeginClose does what Close does before it closes the listener and the idle connections.
func (s *Server) BeginClose() {
	s.closeOnce.Do(func() { close(s.closing) })
	s.hijacked.end()
}
