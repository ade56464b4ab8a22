package rest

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
